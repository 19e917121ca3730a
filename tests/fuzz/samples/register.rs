//! Sample messages and stored data of `protocol register`.

use cmsl_runtime::protocol::ReplicaId;
use cmsl_runtime::protocol::register::{
    Answer, Base, Cell, Evaluation, Group, Member, Proposal, Response, State, Store, Tag,
};
use cmsl_runtime::wire::Wire;

pub(super) fn register() -> Vec<Vec<u8>> {
    let member = |id| Member {
        replica_id: ReplicaId(id),
        incarnation: 7,
    };
    let cell = Cell {
        name: "last[a]".into(),
        tag: Tag {
            count: 2,
            session: 3,
            write: 4,
        },
        value: b"delta".to_vec().into(),
    };
    let mut group = Group::new(1, (0..3).map(member).collect());
    let (delta, reply) = (b"base".to_vec(), vec![0]);
    group.base = Some(Base { delta, reply });
    group.next = Some((group.active.clone(), vec![member(1)]));
    let evaluation = Evaluation {
        cell: cell.clone(),
        is_write: false,
        is_usable: true,
    };
    let response = Response {
        epoch: group.active.clone(),
        tolerance: 1,
        base: 5,
        answer: Answer::Value {
            evaluation,
            is_complete: true,
            reply: vec![0, 2],
        },
    };
    let state = State::encode(b"base", [&cell].into_iter());
    let store = Store {
        base: 5,
        cell,
        is_complete: false,
    };
    vec![
        Proposal::Next(group.active.clone()).to_bytes(),
        Proposal::Merged(2, member(0)).to_bytes(),
        group.to_bytes(),
        response.to_bytes(),
        store.to_bytes(),
        state,
        // A pull, whose fields are all numbers.
        [&[0xd1][..], &[1; 32]].concat(),
    ]
}
