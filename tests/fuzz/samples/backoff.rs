//! Sample messages and stored data of `protocol backoff` and `turns`.

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::backoff::{Acceptor, Answer, Question, Rank, State, TIMING};
use cmsl_runtime::protocol::turns::{Group, Verdict};
use cmsl_runtime::protocol::{ReplicaId, Request, RequestId};
use cmsl_runtime::wire::Wire;

pub(super) fn backoff() -> Vec<Vec<u8>> {
    let (session, sequence) = (7, 1);
    let pending = vec![Request {
        id: RequestId { session, sequence },
        acknowledged: 0,
        call: b"call".as_slice().into(),
    }];
    let first = State::first(3, Default::default(), b"first".to_vec().into());
    let next = first.after(&pending, vec![[0, 2].into()], b"next".to_vec().into());
    let rank = |number| Rank { number, client: 7 };
    let questions = [
        Question::Get(1, rank(1)),
        Question::Propose(0, rank(1), next.clone()),
        Question::Commit(0, rank(1), next),
        Question::Get(1, rank(2)),
    ];
    let group = Group {
        epoch: 1,
        replica_ids: (0..7).map(ReplicaId).collect(),
        timing: TIMING,
    };
    let is_free = true;
    let mut samples = vec![
        Verdict { group, is_free }.to_bytes(),
        Answer::Outranked(rank(3)).to_bytes(),
    ];
    let mut acceptor = Acceptor::default();
    for question in questions {
        samples.push(question.to_bytes());
        let answer = acceptor.answer(question, &first, Time::ZERO, || pending.clone());
        samples.extend([answer.to_bytes(), acceptor.to_bytes()]);
    }
    samples
}
