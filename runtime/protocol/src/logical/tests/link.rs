//! Tests of fragmentation, retransmission and flow control.

use super::at;
use crate::logical::link::{Fragment, Link, Nak};
use crate::logical::{Message, PACKET_BYTES_MAX, Traffic};
use cmsl_base::clock::Time;
use cmsl_base::random::Random;
use cmsl_base::wire::{FRAME_BYTES_MAX, Wire};

fn leaving(link: &mut Link) -> Vec<Fragment> {
    std::iter::from_fn(|| link.poll()).collect()
}

fn nak(numbers: &[u64]) -> Nak {
    let numbers = numbers.to_vec();
    Nak { source: 0, numbers }
}

#[test]
fn messages_arrive_complete_once_and_in_order_over_lossy_network() {
    let mut random = Random::new(1);
    let sizes = [1, 1367, 1368, 1369, 2736, FRAME_BYTES_MAX, 5];
    let sent = sizes.map(|size| {
        (0..size)
            .map(|place| (place % 251) as u8)
            .collect::<Vec<_>>()
    });
    let (mut source, mut receiver) = (Link::new(0, 2, 1000), Link::new(1, 2, 1000));
    sent.iter().for_each(|message| source.send(message));
    let (mut flying, mut came) = (Vec::new(), Vec::new());
    for now in (0..100_000).map(at) {
        flying.extend(leaving(&mut source));
        for (_, nak) in receiver.naks(now) {
            flying.extend(source.repair(&nak));
        }
        while !flying.is_empty() {
            let fragment: Fragment = flying.swap_remove(random.below(flying.len() as u64) as usize);
            flying.extend(random.one_in(10).then(|| fragment.clone()));
            if !random.one_in(10) {
                came.extend(receiver.receive(fragment, now));
            }
        }
        receiver.reported(0, &source.report(), now);
        source.reported(1, &receiver.report(), now);
    }
    assert!(
        came == sent,
        "{} of {} messages arrived",
        came.len(),
        sent.len()
    );
    assert_eq!(receiver.due(), Time::NEVER);
}

#[test]
fn the_largest_fragment_fits_a_packet() {
    let mut link = Link::new(63, 64, 1000);
    link.send(&[0; 5000]);
    let fragment = Fragment {
        number: u64::MAX,
        ..link.poll().unwrap()
    };
    assert!(
        Message::InEpoch(u64::MAX, Traffic::Data(fragment))
            .to_bytes()
            .len()
            <= PACKET_BYTES_MAX
    );
}

#[test]
fn lost_tail_is_requested_with_backoff_from_source_and_holder() {
    let mut link = Link::new(2, 3, 1000);
    link.reported(0, &[2, 0, 0], at(0));
    link.reported(1, &[2, 0, 0], at(0));
    let mut asked = Vec::new();
    for millis in 0..330 {
        for (whom, what) in link.naks(at(millis)) {
            assert_eq!(what, nak(&[1, 2]));
            asked.push((millis, whom));
        }
    }
    assert_eq!(
        asked,
        [
            (2, 0),
            (6, 1),
            (14, 0),
            (30, 1),
            (62, 0),
            (126, 1),
            (226, 0),
            (326, 1)
        ]
    );
}

#[test]
fn fragment_overtaken_by_three_is_requested_immediately_and_once() {
    let (mut source, mut link) = (Link::new(0, 2, 1000), Link::new(1, 2, 1000));
    (0..5).for_each(|_| source.send(b"a"));
    let asked = leaving(&mut source).into_iter().skip(1).map(|fragment| {
        link.receive(fragment, at(0));
        link.overtaken()
    });
    assert!(asked.eq([vec![], vec![], vec![nak(&[1])], vec![]]));
}

#[test]
fn any_holder_retransmits_until_all_have_the_fragment() {
    let (mut source, mut holder) = (Link::new(0, 3, 1000), Link::new(1, 3, 1000));
    source.send(b"a");
    let fragment = source.poll().unwrap();
    holder.receive(fragment.clone(), at(0));
    holder.reported(0, &[1, 0, 0], at(0));
    assert_eq!(holder.repair(&nak(&[0, 1, 2, u64::MAX])), [fragment]);
    holder.reported(2, &[1, 0, 0], at(0));
    assert_eq!(holder.repair(&nak(&[1])), []);
}

#[test]
fn window_follows_slowest_member_grows_to_buffer_share_and_halves_on_burst_loss() {
    let mut link = Link::new(0, 3, 3 * 66);
    link.send(&vec![0; 1 << 20]);
    let mut sent = 0;
    for (window, loses) in [
        (64, false),
        (65, false),
        (66, false),
        (66, true),
        (34, false),
    ] {
        assert_eq!(leaving(&mut link).len() as u64, window);
        sent += window;
        if loses {
            let four = nak(&[3, 2, 1, 0].map(|back| sent - back));
            link.repair(&four);
            link.repair(&four);
        }
        link.repair(&nak(&[7, 2, 1, 0].map(|back| sent - back)));
        link.reported(1, &[sent, 0, 0], at(0));
        assert_eq!(link.poll(), None);
        link.reported(2, &[sent, 0, 0], at(0));
    }
}
