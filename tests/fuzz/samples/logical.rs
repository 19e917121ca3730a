//! Sample messages and stored records of `protocol logical`.

use std::sync::Arc;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::logical::{
    Ack, Batch, Epoch, Fragment, Group, Install, Mark, Member, Message, Nak, Record, Rules, Stamp,
    Traffic,
};
use cmsl_runtime::protocol::{LogIndex, ReplicaId, Request};
use cmsl_runtime::wire::Wire;

fn batch() -> Arc<Batch> {
    let request = Request {
        id: super::request().id,
        acknowledged: 1,
        call: b"call".to_vec().into(),
    };
    Arc::new(Batch {
        stamp: Stamp {
            time: 2,
            replica_id: ReplicaId(1),
        },
        build: 3,
        rules: Rules::FIRST_VERSION,
        now: Time::from_nanos(4),
        seed: 5,
        requests: vec![request],
        recorded_value: None,
        declines: Vec::new(),
    })
}

fn group() -> Group {
    let member = |replica_id| Member {
        replica_id: ReplicaId(replica_id),
        incarnation: 7,
    };
    let epoch = |number, replica_ids: [u16; 2]| Epoch {
        number,
        members: replica_ids.map(member).to_vec(),
    };
    Group {
        active: epoch(1, [0, 1]),
        next: Some(epoch(2, [1, 2])),
    }
}

pub(super) fn logical() -> Vec<Vec<u8>> {
    let traffic = [
        Traffic::Data(Fragment {
            source: 1,
            number: 1,
            is_last: true,
            bytes: batch().to_bytes().into(),
        }),
        Traffic::Ack {
            fragments: vec![0, 1],
            ack: Ack {
                sent: 1,
                holds: vec![0, 1],
                asked: vec![2, 0],
            },
            mark: Mark::default(),
        },
        Traffic::Nak(Nak {
            source: 0,
            numbers: vec![1, 300],
        }),
    ];
    let joined = traffic.map(|one| Message::InEpoch(1, one).to_bytes());
    let others = [
        Message::Install(Install {
            epoch: 2,
            after: LogIndex(3),
            count: 1,
            first: 0,
            batches: vec![batch()],
        }),
        Message::MoreCut(2, 1),
        Message::Installed(2),
        Message::CatchUp(LogIndex(3)),
        Message::Commands(LogIndex(3), vec![batch()]),
    ];
    let mut all = vec![
        joined.concat(),
        Record::Held(batch()).to_bytes(),
        group().to_bytes(),
    ];
    all.extend(others.iter().map(Wire::to_bytes));
    all
}
