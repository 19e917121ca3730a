//! Sample calls, replies and state of a blob store, and messages of its keepers.

use cmsl_runtime::blob::{
    Answer, Change, Command, Commit, Condition, Entry, Fragment, Id, Layout, Map, Name, Query,
    Request, SizeChange, Start, StripeKey, Tags,
};
use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::message::{ToClient, ToKernel};
use cmsl_runtime::wire::Wire;

const EPOCH: u64 = 7;
const NAME: Name = Name {
    store: ServerId(3),
    key: StripeKey { blob: 1, stripe: 0 },
    index: 0,
    id: Id {
        epoch: EPOCH,
        count: 1,
    },
};

fn commit(count: u32, expected: Id, size: SizeChange) -> Command {
    let id = Id {
        epoch: EPOCH,
        count,
    };
    let fragments = vec![
        Fragment::At(HostId(0), NAME.id),
        Fragment::Lost,
        Fragment::At(HostId(2), id),
    ];
    let entry = Some(Entry {
        stamp: id,
        fragments,
    });
    let changes = vec![Change {
        stripe: 0,
        expected,
        entry,
    }];
    Command::Commit(Commit {
        blob: 1,
        id,
        changes,
        size,
    })
}

/// Returns a map with an open epoch, a blob of one stripe, and a draft.
pub(in super::super) fn map() -> Map {
    let mut map = Map::new(Layout::new(2, 1));
    for command in [
        Command::Create("a".to_owned()),
        Command::OpenEpoch { is_pin: false },
        Command::Draft(EPOCH),
        commit(1, Id::default(), SizeChange::AtLeast(2 << 20)),
    ] {
        let (updates, _) = map.decide(&command, Time::ZERO, EPOCH, 3);
        updates.into_iter().for_each(|update| map.apply(update));
    }
    map
}

pub(super) fn blobs() -> Vec<Vec<u8>> {
    let (from, to) = ("a".to_owned(), "b".to_owned());
    let commands = [
        commit(
            2,
            NAME.id,
            SizeChange::Exactly {
                from: 2 << 20,
                to: 100,
            },
        ),
        commit(2, NAME.id, SizeChange::None),
        Command::Publish {
            blob: 2,
            name: from.clone(),
        },
        Command::Rename { from, to },
        Command::CloseEpoch {
            epoch: EPOCH,
            is_pin: false,
        },
        Command::Damaged(HostId(0), vec![NAME]),
    ];
    let queries = [
        Query::List {
            after: String::new(),
            count: 5,
        },
        Query::Look {
            blob: 1,
            start: Start::At(9),
            length: 3 << 20,
            epoch: EPOCH,
        },
        Query::Page {
            host: Some(HostId(2)),
            from: StripeKey::default(),
        },
        Query::Census,
    ];
    let (name, offset) = (NAME, 64);
    let requests = [
        Request::Put {
            name,
            base: Some(NAME.id),
            offset,
            delta: vec![1, 2, 3].into(),
        },
        Request::Get {
            name,
            offset,
            length: 128,
        },
        Request::Free(vec![name]),
    ];
    let answer = Answer::Bytes(vec![4, 5].into());
    let mut all = vec![
        map().to_bytes(),
        ToClient::Fragment { tag: 1, answer }.to_bytes(),
    ];
    all.extend(commands.iter().map(Wire::to_bytes));
    all.extend(queries.iter().map(Wire::to_bytes));
    all.extend(
        queries
            .iter()
            .map(|it| map().answer(it, Time::ZERO).to_bytes()),
    );
    all.extend(requests.map(|request| {
        ToKernel::Fragment {
            to: HostId(1),
            tag: 1,
            request,
        }
        .to_bytes()
    }));
    // The messages and the map of cluster version 4.
    let condition = Condition {
        among: Some(Tags::Listed(vec![7])),
        not_among: Some(Tags::Any),
    };
    let mut tagged = map();
    let write = Command::Commit(Commit {
        blob: 1,
        id: NAME.id,
        changes: Vec::new(),
        size: SizeChange::AtLeast(1),
    });
    let (updates, _) = tagged.decide(&write, Time::ZERO, EPOCH, 4);
    updates.into_iter().for_each(|update| tagged.apply(update));
    all.extend([
        Command::Conditional {
            name: "a".to_owned(),
            condition,
            draft: Some(2),
        }
        .to_bytes(),
        Query::Tag(1).to_bytes(),
        tagged.answer(&Query::Tag(1), Time::ZERO).to_bytes(),
        tagged.to_bytes(),
    ]);
    all
}
