//! Compares the collections and strings with those of the standard library under random operations, and
//! checks that edits reproduce every change.

use super::*;
use crate::definition::{Classes, Definitions, Type, convert_edit, skip_value};
use crate::heap::Heap;
use cmsl_base::random::Random;
use cmsl_base::wire::Writer;
use std::collections::BTreeMap;

fn encoder() -> Encoder {
    Encoder::state(0, Definitions::none(&Classes::of(&[])))
}

fn encoded(value: &impl Value) -> Vec<u8> {
    let mut out = encoder();
    value.write(&mut out);
    out.out().as_slice().to_vec()
}

fn decoding<R>(bytes: &[u8], read: impl FnOnce(&mut Decoder<'_>) -> Result<R, Damaged>) -> R {
    let mut heap = Heap::<()>::new(Classes::of(&[]));
    let mut from = Decoder::state(bytes, true, &mut heap);
    let result = read(&mut from).unwrap();
    from.finish().unwrap();
    result
}

/// Changes a value in one command, and returns the edit.
pub(super) fn edit_of<T: Value>(value: &mut T, change: impl FnOnce(&mut T)) -> Vec<u8> {
    let (old, _command, mut out) = (value.clone(), Command::start(), encoder());
    change(value);
    let differs = value.write_edit(&old, &mut out);
    assert_eq!(differs, !out.out().is_empty());
    out.out().as_slice().to_vec()
}

/// Runs random commands on a leader. A replica that has just restored a snapshot must produce the same
/// edit, and followers must reach the same value, also if they convert the edit.
fn replicate<T: Value>(ty: &str, commands: u64, change: impl Fn(&mut T, &mut Random)) {
    let ty = Type::parse(ty).unwrap();
    let (mut leader, mut follower, mut converter) = (T::default(), T::default(), T::default());
    for seed in 0..commands {
        let command = |value: &mut T| {
            let mut random = Random::new(seed);
            let most = [1, 3, 20, 400][random.below(4) as usize];
            (0..=random.below(most)).for_each(|_| change(value, &mut random));
        };
        let mut restored = decoding(&encoded(&leader), T::read);
        let edit = edit_of(&mut leader, command);
        assert!(edit == edit_of(&mut restored, command), "command {seed}");
        if !edit.is_empty() {
            let _undo = follower.clone();
            decoding(&edit, |from| follower.perform_logged(from));
            decoding(&edit, |from| skip_value(&ty, true, from));
            let mut converted = Writer::new();
            decoding(&edit, |from| convert_edit(&ty, &ty, from, &mut converted));
            decoding(converted.as_slice(), |from| converter.perform_logged(from));
        }
        let expected = encoded(&leader);
        assert!(encoded(&follower) == expected, "command {seed}");
        assert!(encoded(&converter) == expected, "command {seed}");
    }
}

/// Returns an index below `length`, often at either end.
fn index(length: usize, random: &mut Random) -> usize {
    match random.below(4) {
        0 => 0,
        1 => length.saturating_sub(1),
        _ => random.below(length.max(1) as u64) as usize,
    }
}

/// Changes a list and its model in the same way.
fn change_list<T: Value>(list: &mut List<T>, model: &mut Vec<T>, item: T, random: &mut Random) {
    let at = index(model.len(), random);
    match random.below(1000) {
        0 if model.len() > 3000 => {
            list.clear();
            model.clear();
        }
        1..4 => {
            for _ in 0..random.below(1500) {
                list.append(item.clone());
                model.push(item.clone());
            }
        }
        4..7 => {
            for _ in 0..random.below(900).min((model.len() - at) as u64) {
                list.remove(at as i64).unwrap();
                model.remove(at);
            }
        }
        7..12 => {
            let (from, dropped) = (
                at.min(random.below(200) as usize),
                index(model.len() / 8, random),
            );
            let count = (model.len() - from).saturating_sub(dropped);
            *list = list.slice(from as i64, count as i64).unwrap();
            *model = model[from..from + count].to_vec();
        }
        12..200 => {
            list.append(item.clone());
            model.push(item);
        }
        200..450 => {
            list.insert(at as i64, item.clone()).unwrap();
            model.insert(at, item);
        }
        _ if model.is_empty() => {}
        450..750 => {
            list.remove(at as i64).unwrap();
            model.remove(at);
        }
        _ => {
            list.put(at as i64, item.clone()).unwrap();
            model[at] = item;
        }
    }
}

/// Like `change_list`, without a model. An index may be out of range.
fn change_alone<T: Value>(list: &mut List<T>, item: T, random: &mut Random) {
    let (length, at) = (list.length(), index(list.length() as usize, random) as i64);
    match random.below(1000) {
        0 if length > 2000 => list.clear(),
        1..3 => (0..random.below(700)).for_each(|_| list.append(item.clone())),
        3..6 => drop((0..random.below(300)).try_for_each(|_| list.remove(at))),
        6..12 => *list = list.slice_from(at.min(random.below(99) as i64)).unwrap(),
        12..15 => *list = list.take(at.max(i64::from(length) - 70)).unwrap(),
        15..200 => list.append(item),
        200..450 => drop(list.insert(at, item)),
        450..750 => drop(list.remove(at)),
        _ => drop(list.put(at, item)),
    }
}

fn lists_behave_like_vectors<T: Value + fmt::Debug>(make: impl Fn(u64) -> T) {
    let mut random = Random::new(1);
    let (mut list, mut model, mut copies) = (List::new(), Vec::new(), Vec::new());
    for round in 0..20_000 {
        change_list(&mut list, &mut model, make(round), &mut random);
        assert_eq!(list.length() as usize, model.len());
        let at = index(model.len() + 1, &mut random);
        assert_eq!(list.at(at as i64).ok().as_ref(), model.get(at));
        assert_eq!(list.last().ok().as_ref(), model.last());
        if random.below(150) == 0 {
            assert!(list.iter().eq(&model), "round {round}");
            copies.push((list.clone(), model.clone()));
        }
    }
    for (list, model) in copies {
        assert!(
            list.clone()
                .into_iter()
                .rev()
                .eq(model.iter().rev().cloned())
        );
        assert!(list.into_iter().eq(model));
    }
}

#[test]
fn lists_and_their_copies_behave_like_vectors() {
    lists_behave_like_vectors(|number| number as i64);
    lists_behave_like_vectors(|number| Text::from(number.to_string()));
}

#[test]
fn maps_and_their_copies_behave_like_sorted_maps() {
    let mut random = Random::new(2);
    let (mut map, mut model, mut copies) = (Map::new(), BTreeMap::new(), Vec::new());
    for round in 0..40_000_u64 {
        let key = match round / 5000 % 4 {
            0 => round,
            1 => model.keys().next().copied().unwrap_or(0),
            _ => random.below(6000),
        };
        if round / 5000 % 4 == 1 || random.below(4) == 0 {
            map.remove(&key);
            model.remove(&key);
        } else {
            map.set(key, round);
            model.insert(key, round);
        }
        let key = random.below(6000);
        assert_eq!(
            (map.value(&key), map.length() as usize),
            (model.get(&key), model.len())
        );
        if random.below(1000) == 0 {
            copies.push((map.clone(), model.clone()));
        }
    }
    for (map, model) in copies {
        assert!(map.iter().eq(&model));
        assert!(model.keys().all(|key| map.contains(key)));
        for _ in 0..20 {
            let [from, before] = [0; 2].map(|_| random.below(7000));
            let mut range = map.range(&from, &before);
            let mut expected = BTreeMap::from_iter(model.range(from..before.max(from)));
            assert_eq!(range.length() as usize, expected.len());
            assert!(range.iter().eq(expected.clone()));
            for key in (from..before).step_by(3) {
                range.remove(&key);
                expected.remove(&key);
            }
            assert!(range.range_from(&from).iter().eq(expected));
            assert_eq!(
                map.range_before(&before).length() as usize,
                model.range(..before).count()
            );
            assert!(map.range_from(&from).iter().eq(model.range(from..)));
            let keys = model.range(from..before.max(from)).map(|(key, _)| *key);
            assert!(each(map.view_range(&from, &before)).eq(keys));
            let entries = model.range(from..).map(|(key, value)| (*key, *value));
            assert!(map.view_range_from(&from).into_entries().eq(entries));
        }
        assert!(each(map).eq(model.into_keys()));
    }
}

fn some_text(random: &mut Random) -> String {
    let most = [2, 5, 30, 700][random.below(4) as usize];
    let piece = ["a", "xy", "é", "b€", "𝄞"][random.below(5) as usize];
    piece.repeat(random.below(most) as usize)
}

#[test]
fn strings_and_their_copies_behave_like_vectors_of_chars() {
    let mut random = Random::new(3);
    let (mut text, mut model, mut copies) = (Text::default(), Vec::<char>::new(), Vec::new());
    for _ in 0..3000 {
        let part = some_text(&mut random);
        match random.below(100) {
            0 => (text, model) = (Text::default(), Vec::new()),
            1..10 => text = text.join(&Text::default()).unwrap(),
            10..13 => assert!(text.chars().eq(model.iter().copied())),
            13..50 => copies.push((text.clone(), model.iter().collect::<String>())),
            _ => {}
        }
        text.push(&Text::from(&*part)).unwrap();
        model.extend(part.chars());
        assert!(text.finishes_with(&Text::from(&*part)));
        assert_eq!(text.length() as usize, model.len());
        let at = index(model.len() + 1, &mut random);
        assert_eq!(text.at(at as i64).ok(), model.get(at).copied());
        let count = random.below((model.len() - at).min(3000) as u64 + 1) as usize;
        let slice = text.substring(at as i64, count as i64).unwrap();
        assert!(slice.chars().eq(model[at..at + count].iter().copied()));
    }
    for (text, model) in copies {
        assert!(text == Text::from(&*model) && text.to_string() == model && *text == model);
    }
}

#[test]
fn strings_are_ordered_like_their_bytes() {
    let mut random = Random::new(4);
    let mut text = || {
        String::from_iter(
            (0..random.below(20)).map(|_| ["a", "é"][usize::from(random.below(12) == 0)]),
        )
    };
    for _ in 0..5000 {
        let (one, other) = (text(), text());
        assert_eq!(Text::from(&*one).cmp(&Text::from(&*other)), one.cmp(&other));
    }
}

#[test]
fn bytes_and_their_copies_behave_like_vectors() {
    let mut random = Random::new(5);
    let (mut bytes, mut model, mut copies) = (Bytes::default(), Vec::new(), Vec::new());
    for _ in 0..3000 {
        let part = some_text(&mut random).into_bytes();
        match random.below(100) {
            0 => (bytes, model) = (Bytes::default(), Vec::new()),
            1..4 => assert!(*bytes == model),
            4..50 => copies.push((bytes.clone(), model.clone())),
            _ => {}
        }
        bytes.push(&Bytes::from(&*part)).unwrap();
        model.extend(part);
        assert_eq!(bytes.length() as usize, model.len());
        let at = index(model.len() + 1, &mut random);
        assert_eq!(bytes.at(at as i64).ok(), model.get(at).copied());
        let count = random.below((model.len() - at).min(3000) as u64 + 1) as usize;
        assert!(*bytes.slice(at as i64, count as i64).unwrap() == model[at..at + count]);
    }
    for (bytes, model) in copies {
        assert!(bytes == Bytes::from(&*model) && *bytes == model);
    }
}

/// Uses a list or its view as a queue and as a stack, and returns what it has read.
macro_rules! use_as_queue {
    ($queue:expr, $make:expr, $seed:expr) => {{
        let (mut random, mut read) = (Random::new($seed), Vec::new());
        let appends = [300, 480, 700][random.below(3) as usize];
        for round in 0..random.below(3000) {
            let length = i64::from($queue.length());
            read.extend([$queue.first(), $queue.last(), $queue.at(length / 2)].map(Result::ok));
            let removed = match random.below(1000) {
                0 => Some(length / 2),
                1 => Some(length),
                2..100 => Some(length - 1),
                number => (number > appends + 100).then_some(0),
            };
            match removed {
                Some(at) => assert_eq!($queue.remove(at).is_ok(), (0..length).contains(&at)),
                None => $queue.append($make(round)),
            }
        }
        read
    }};
}

fn queue_views_behave_like_lists<T: Value>(make: impl Fn(u64) -> T) {
    let (mut plain, mut viewed) = (List::new(), List::new());
    for seed in 0..60 {
        let (mut expected, mut read) = (Vec::new(), Vec::new());
        let edit = edit_of(&mut plain, |list| {
            list.insert(0, make(seed)).unwrap();
            expected = use_as_queue!(list, make, seed);
        });
        let viewed_edit = edit_of(&mut viewed, |list| {
            list.insert(0, make(seed)).unwrap();
            let mut view = list.queue_view();
            read = use_as_queue!(view, make, seed);
        });
        assert!(read == expected && viewed == plain, "seed {seed}");
        assert!(viewed_edit == edit, "seed {seed}");
    }
}

#[test]
fn queue_view_gives_the_values_and_the_edit_of_its_list() {
    queue_views_behave_like_lists(|number| number as i64);
    queue_views_behave_like_lists(|_| ());
    queue_views_behave_like_lists(|number| Text::from(number.to_string()));
}

#[test]
fn searches_of_references_find_the_first_occurrence() {
    let object = |id| {
        let (slot, table) = (0, 0);
        crate::Ref::<crate::Exception>::local(crate::Handle { id, slot, table })
    };
    let mut random = Random::new(6);
    let mut model = Vec::from_iter((0..700).map(object));
    let (mut list, mut copies) = (List::from_iter(model.clone()), Vec::new());
    for round in 0..12_000 {
        let (at, item) = (index(model.len(), &mut random), object(random.below(1500)));
        let expected = model.iter().position(|other| *other == item);
        assert_eq!(list.index_of(&item), expected.map_or(-1, |at| at as i32));
        match random.below(1000) {
            0 => change_list(&mut list, &mut model, crate::Ref::null(), &mut random),
            1..5 => change_list(&mut list, &mut model, item, &mut random),
            5..20 => copies.push(list.clone()),
            // Repeated insertions at one position use up its labels.
            _ if round % 2 == 0 || model.len() < 600 => {
                let at = if round % 1000 < 100 { 5 } else { at };
                list.insert(at as i64, item.clone()).unwrap();
                model.insert(at, item);
            }
            _ => {
                list.remove(at as i64).unwrap();
                model.remove(at);
            }
        }
        list.expect_searches();
    }
}

#[test]
fn sliding_window_reuses_its_memory() {
    let limits = crate::limits::CallLimits {
        memory_bytes: 200_000,
        ..Default::default()
    };
    let outcome = crate::limits::within(limits, || {
        let mut window: List<i64> = (0..2000).collect();
        for round in 0..100_000 {
            window.append(round);
            window = window.slice_from(1).unwrap();
        }
        window.first().unwrap()
    });
    assert_eq!(outcome, Ok(98_000));
}

#[test]
fn edits_reproduce_bytes() {
    replicate("::bytes", 150, |bytes: &mut Bytes, random| {
        let part = Bytes::from(some_text(random).into_bytes());
        match random.below(500) {
            0 => *bytes = part,
            1 => _ = bytes.find(&part),
            _ => bytes.push(&part).unwrap(),
        }
    });
}

#[test]
fn edits_reproduce_lists() {
    replicate("list<long>", 150, |list: &mut List<i64>, random| {
        change_alone(list, random.below(5) as i64, random);
    });
    replicate("list<double>", 60, |list: &mut List<f64>, random| {
        change_alone(
            list,
            [0.0, -0.0, f64::NAN, -f64::NAN][random.below(4) as usize],
            random,
        );
    });
    replicate("list<string>", 100, |list: &mut List<Text>, random| {
        let text = Text::from(random.below(50).to_string());
        match list.at_mut(random.below(2000) as i64) {
            Ok(known) => known.push(&text).unwrap(),
            Err(_) => change_alone(list, text, random),
        }
    });
}

#[test]
fn edits_reproduce_nested_collections() {
    replicate(
        "map<int, list<int>>",
        100,
        |map: &mut Map<i32, List<i32>>, random| {
            let (key, other) = (random.below(70) as i32, random.below(70) as i32);
            match (random.below(40), map.at_mut(&key)) {
                (0, _) => map.remove(&key),
                (1, _) | (_, Err(_)) => map.set(key, map.get(&other).unwrap_or_default()),
                (_, Ok(list)) => change_alone(list, other, random),
            }
        },
    );
    replicate(
        "list<map<int, string>>",
        100,
        |list: &mut List<Map<i32, Text>>, random| {
            let (key, at) = (random.below(5) as i32, random.below(40) as i64);
            match list.at_mut(at).ok().filter(|_| random.below(3) > 0) {
                Some(map) if random.below(4) == 0 => map.remove(&key),
                Some(map) => map.set(key, Text::from(at.to_string())),
                None => change_alone(list, list.at(at).unwrap_or_default(), random),
            }
        },
    );
}

#[test]
fn edits_reproduce_sets_and_bags() {
    replicate("set<int>", 100, |set: &mut Set<i32>, random| {
        match random.below(2000) {
            0 => set.clear(),
            1..700 => set.remove(&(random.below(3000) as i32)),
            _ => set.insert(random.below(3000) as i32),
        }
    });
    let number = |random: &mut Random| match random.below(60) {
        0 => f64::NAN,
        1 => -0.0,
        other => (other - 2) as f64,
    };
    replicate(
        "bag<double>",
        100,
        |bag: &mut Bag<f64>, random| match random.below(200) {
            0 => bag.clear(),
            1..100 => bag.remove(&number(random)),
            _ => bag.insert(number(random)),
        },
    );
    // These elements are visited in insertion order.
    replicate(
        "bag<list<double>>",
        100,
        |bag: &mut Bag<List<f64>>, random| {
            let item = List::from_iter([number(random)]);
            match random.below(400) {
                0 => bag.clear(),
                1..230 => bag.remove(&item),
                _ => bag.insert(item),
            }
        },
    );
}

#[test]
fn edits_reproduce_strings() {
    replicate("string", 150, |text: &mut Text, random| {
        match random.below(500) {
            0 => *text = Text::from(some_text(random)),
            1 => _ = text.contains(&Text::literal("q")),
            _ => text.push(&Text::from(some_text(random))).unwrap(),
        }
    });
}

#[test]
fn repeated_and_undone_changes_are_logged_once_or_not_at_all() {
    let mut list: List<i64> = (0..100_000).collect();
    let edit = edit_of(&mut list, |list| {
        (0..100_000).for_each(|round| list.put(500, -round).unwrap())
    });
    assert!(edit.len() < 20, "{}", edit.len());
    let edit = edit_of(&mut list, |list| {
        for round in 0..5000 {
            list.insert(round * 7, 1).unwrap();
        }
        for round in (0..5000).rev() {
            list.remove(round * 7).unwrap();
        }
    });
    assert_eq!(edit, [0_u8; 0]);
}

#[test]
fn slice_is_logged_by_its_change_whichever_list_it_replaces() {
    let mut whole: List<i64> = (0..100_000).collect();
    let mut rest = whole.slice_from(1).unwrap();
    whole.append_all((0..100).collect());
    let other = edit_of(&mut rest, |rest| *rest = whole.slice_from(1).unwrap());
    let own = edit_of(&mut whole, |whole| {
        whole.append_all((0..100).collect());
        *whole = whole.slice_from(1).unwrap();
    });
    assert!(
        other.len().max(own.len()) < 820,
        "{} {}",
        other.len(),
        own.len()
    );
}

#[test]
fn small_replacement_of_a_large_collection_is_logged_whole() {
    let mut set: Set<i32> = (0..100_000).collect();
    let edit = edit_of(&mut set, |set| *set = Set::from_iter([7]));
    assert_eq!(edit, [SET, 1, 7, 0, 0, 0]);
}

#[test]
fn maps_with_unusual_keys_are_replicated() {
    let keys = [0.0, -0.0, f64::NAN];
    let mut old: Map<List<f64>, i32> = Map::new();
    (1..100).for_each(|key| old.set([f64::from(key)].into_iter().collect(), key));
    let with = |key: f64, value| {
        let mut map = old.clone();
        map.set([key].into_iter().collect(), value);
        map
    };
    let versions = keys
        .into_iter()
        .flat_map(|key| [with(key, 1), with(key, 2)]);
    let versions: Vec<_> = versions.chain([old.clone()]).collect();
    for (before, after) in versions
        .iter()
        .flat_map(|a| versions.iter().map(move |b| (a, b)))
    {
        let edit = edit_of(&mut before.clone(), |map| *map = after.clone());
        let mut follower = before.clone();
        if !edit.is_empty() {
            decoding(&edit, |from| follower.perform_logged(from));
        }
        assert!(encoded(&follower) == encoded(after));
    }
}

/// Logs of earlier releases rely on this.
#[test]
fn map_replaces_an_equal_key_and_set_keeps_it() {
    let (mut map, mut set) = (Map::new(), Set::new());
    for key in [0.0_f64, -0.0] {
        map.set(key, 1);
        set.insert(key);
    }
    assert!(map.keys().first().unwrap().is_sign_negative());
    assert!(set.elements().first().unwrap().is_sign_positive());
}

#[test]
fn edit_at_the_size_limit_does_not_depend_on_sharing() {
    let shared: List<Text> = (0..300).map(|n| Text::from(n.to_string())).collect();
    let unshared = decoding(&encoded(&shared), List::<Text>::read);
    let mut new = shared.clone();
    new.put(0, Text::from("changed")).unwrap();
    for limit in 0..40 {
        let [one, other] = [&shared, &unshared].map(|old| {
            let mut out = encoder();
            out.stop_at(limit);
            new.write_edit(old, &mut out);
            out.out().as_slice().to_vec()
        });
        assert_eq!(one, other, "{limit}");
    }
}

#[test]
fn edits_of_optionals_and_tuples_reproduce_every_change() {
    type Row = (i32, Option<List<i64>>, (Text, Option<f64>));
    let ty = "tuple<int, optional<list<long>>!, tuple<string, optional<double>!>!>!";
    replicate(ty, 300, |row: &mut Row, random| match random.below(40) {
        0 => row.1 = None,
        1 => row.2 = Default::default(),
        2..6 => row.0 += 1,
        6..10 => row.2.1 = [None, Some(0.0), Some(-0.0), Some(f64::NAN)][index(4, random)],
        10..15 => row.2.0.push(&Text::from("é")).unwrap(),
        _ => row.1.get_or_insert_default().append(random.below(9) as i64),
    });
}

#[test]
fn edit_of_a_tuple_has_only_the_changed_part() {
    let mut value = (7, Some(List::from_iter(0..1000_i64)));
    let edit = edit_of(&mut value, |it| it.1.as_mut().unwrap().append(5));
    assert!(edit.len() < 24, "{edit:?}");
    assert!(edit_of(&mut value, |it| it.0 = 7).is_empty());
}

#[test]
fn edits_of_optionals_and_tuples_are_widened() {
    let [was, is] = ["short", "long"]
        .map(|it| Type::parse(&format!("tuple<optional<{it}>!, optional<list<{it}>>!>!")).unwrap());
    let mut narrow: (Option<i16>, Option<List<i16>>) = Default::default();
    let mut wide: (Option<i64>, Option<List<i64>>) = Default::default();
    let first = edit_of(&mut narrow, |it| it.1 = Some(List::from_iter(0..100)));
    let second = edit_of(&mut narrow, |it| {
        it.0 = Some(-2);
        it.1.as_mut().unwrap().append(100);
    });
    for edit in [first, second] {
        let mut converted = Writer::new();
        decoding(&edit, |from| convert_edit(&was, &is, from, &mut converted));
        decoding(converted.as_slice(), |from| wide.perform_logged(from));
    }
    assert!(wide == (Some(-2), Some(List::from_iter(0..=100))));
}
