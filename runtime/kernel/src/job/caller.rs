//! Executes the calls of a round of `protocol backoff`, in the process of a client.

use super::convert;
use crate::host::build_of;
use cmsl_base::mutex::Mutex;
use cmsl_base::random::Random;
use cmsl_base::thread;
use cmsl_client::call::{Call, NEVER, REFUSE, ROLL_BACK, SETTLE};
use cmsl_client::world::Clock;
use cmsl_client::{Batch, Executed, Methods, world};
use cmsl_object::limits::CallLimits;
use cmsl_object::{
    Environment, Execution, Executors, Program, ServerClass, Service, Timing, Verdict, exhausted,
    raised,
};
use cmsl_protocol::backoff::BYTES_MAX;
use std::time::Duration;

/// Maximum total size of the replies that a server keeps for request ids.
const REQUEST_IDS_BYTES_MAX: usize = 64 << 10;
/// Maximum running time of a method. Every caller would otherwise hang in one that never ends.
const METHOD_TIME_MAX: Duration = Duration::from_secs(1);
/// Time after which a round leaves the remaining calls to the next one.
const ROUND_TIME_MAX: Duration = Duration::from_millis(20);

/// Lets all clients in this process execute the program's methods.
pub fn offer_methods(program: &'static Program) {
    static OFFERED: Mutex<Vec<&Program>> = Mutex::new(Vec::new());
    let mut offered = OFFERED.lock();
    if !offered.iter().any(|it| std::ptr::eq(*it, program)) {
        offered.push(program);
        cmsl_client::offer_methods(Box::leak(Box::new(Offered(program))));
    }
}

struct Offered(&'static Program);

impl Methods for Offered {
    fn build(&self) -> u64 {
        build_of(self.0.fingerprint, self.0.classes)
    }

    fn execute(&self, batch: Batch) -> Result<Executed, String> {
        let class = self.0.class(&batch.class);
        let class = class.ok_or_else(|| format!("this program has no class `{}`", batch.class))?;
        if world::is_simulated() {
            return execute(class, &batch);
        }
        // The caller's stack may be small, or already in use.
        let running = thread::spawn_for_others("round", move || execute(class, &batch));
        let running = running.map_err(|why| format!("cannot start a thread: {why}"))?;
        running.join().map_err(|_| "a method has panicked")?
    }
}

/// Executes the first calls of the batch, until their replies are large or the time is up.
fn execute(class: &'static ServerClass, batch: &Batch) -> Result<Executed, String> {
    let open = |state: &[u8]| {
        let mut service = (class.blank)();
        service.skip_surplus();
        let opened = service.restore(state).and_then(|()| service.review());
        opened
            .map(|()| service)
            .map_err(|why| format!("this program cannot read its state: {why}"))
    };
    let mut service = open(&batch.state)?;
    let mut state = batch.state.to_vec();
    let mut size = match service.surplus() {
        Some(_) => state.len(),
        None => service.commit_copy(REQUEST_IDS_BYTES_MAX).1,
    };
    let (mut replies, mut reply_bytes, mut seeds) = (Vec::new(), 0, Random::new(batch.seed));
    let clock = Clock::here();
    let deadline = clock.now() + ROUND_TIME_MAX;
    for call in &batch.calls {
        if reply_bytes >= BYTES_MAX || (!replies.is_empty() && clock.now() > deadline) {
            break;
        }
        let call = Call::decode(call).map_err(|why| why.to_string())?;
        if call.method() == SETTLE {
            replies.push([NEVER].as_slice().into());
            continue;
        }
        let mut execution = run(service.as_mut(), &call, class, batch, seeds.bits());
        let after =
            (!execution.delta.is_empty()).then(|| service.commit_copy(REQUEST_IDS_BYTES_MAX));
        let grown = after.as_ref().map_or(size, |(_, size)| *size);
        match excess(execution.reply.len(), size, grown) {
            None => (state, size) = after.unwrap_or((state, size)),
            Some(why) => {
                service = open(&state)?;
                (execution.reply, execution.verdict) = (exhausted(&why), Verdict::Raised);
            }
        }
        reply_bytes += execution.reply.len();
        replies.push(convert(execution).reply);
    }
    let state = state.into();
    Ok(Executed { state, replies })
}

fn run(
    service: &mut dyn Service,
    call: &Call<'_>,
    class: &'static ServerClass,
    batch: &Batch,
    seed: u64,
) -> Execution {
    // A snapshot would lose the attributes that a later version of the program has stored.
    if let Some(surplus) = service.surplus().filter(|_| call.method() != ROLL_BACK) {
        return Execution::raised(raised(&surplus.reason));
    }
    if call.method() == REFUSE {
        return cmsl_object::refused(service, call);
    }
    let environment = Environment {
        timing: Timing {
            executors: Executors::All { is_origin: false },
            ..Timing::default()
        },
        server: batch.server,
        limits: CallLimits {
            time: Some(METHOD_TIME_MAX),
            limits_sleep: true,
            ..CallLimits::default()
        },
        calls: class.calls,
        request_id: call.request_id,
        ..Environment::isolated(batch.now.nanos(), seed)
    };
    service.execute(call.body, &environment)
}

/// Returns the reason why a call exceeds a limit, given the size of its reply and that of the objects
/// before and after it. A state that is too large after an upgrade may still shrink.
pub(super) fn excess(reply: usize, before: usize, after: usize) -> Option<String> {
    let (what, bytes) = if reply > BYTES_MAX {
        ("the reply", reply)
    } else if after > BYTES_MAX.max(before) {
        ("the state", after)
    } else {
        return None;
    };
    Some(format!(
        "{what} would have {bytes} bytes, but protocol backoff allows only {} KiB",
        BYTES_MAX >> 10
    ))
}
