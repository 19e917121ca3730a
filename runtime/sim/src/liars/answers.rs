//! False answers to the questions of `turns` and `protocol backoff`.

use super::altered;
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;
use cmsl_protocol::backoff::{Answer, Rank, State};
use cmsl_protocol::turns::Verdict;

/// Returns a well-formed lie in place of an answer.
pub(super) fn false_answer_to_question(answer: &[u8], choice: u8) -> Vec<u8> {
    if let Ok(mut verdict) = Verdict::from_bytes(answer) {
        verdict.is_free = !choice.is_multiple_of(3);
        return verdict.to_bytes();
    }
    let highest = Rank {
        number: u64::MAX,
        client: 0,
    };
    match (Answer::from_bytes(answer), choice % 4) {
        (Err(_), _) => return altered(answer),
        (Ok(_), 0) if choice < 128 => Answer::Outranked(Rank::default()),
        (Ok(_), 0) => Answer::Outranked(highest),
        (
            Ok(Answer::Got {
                term,
                mut holdings,
                states,
                mut pending,
                ..
            }),
            choice,
        ) => {
            // The forged state claims that the pending calls have had a reply.
            let replies = vec![[0, 2].as_slice().into(); pending.len()];
            let forge = |it: &State| it.after(&pending, replies, it.service().clone());
            let forged = states.first().map(forge).filter(|_| choice != 1);
            if let Some(forged) = &forged {
                (holdings.proposed, holdings.proposer) = (forged.stamp(), highest);
                holdings.committed = if choice == 2 {
                    forged.stamp()
                } else {
                    holdings.committed
                };
            }
            for request in &mut pending {
                request.call = altered(&request.call).into();
            }
            Answer::Got {
                term,
                holdings,
                states: states.into_iter().chain(forged).collect(),
                pending,
                time: Time::NEVER,
            }
        }
        (Ok(Answer::Accepted), _) => Answer::Unavailable,
        (Ok(_), _) => Answer::Accepted,
    }
    .to_bytes()
}
