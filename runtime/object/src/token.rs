//! `new_token ()`: unguessable strings.

use super::value::Text;
use super::{Context, Outcome, Predefined, Raised, raise_call_error};
use cmsl_client::world;
use ring::rand::{SecureRandom, SystemRandom};

/// Returns 128 random bits in hexadecimal. If the method runs again, or on several replicas, all of its
/// executions get the same token.
///
/// # Errors
/// `server_failed` if the operating system has no random numbers, and `precondition_failed` in a
/// Byzantine server.
#[track_caller]
pub fn new_token(cx: &mut Context) -> Outcome<Text> {
    let bits = match cx.next_block_token() {
        Some(bits) => bits,
        None => drawn_bits(cx)?,
    };
    Ok(Text::from(format!("{bits:032x}")))
}

#[track_caller]
pub(crate) fn drawn_bits(cx: &Context) -> Outcome<u128> {
    let own = random_bits()?;
    match cx.connector() {
        Ok(connector) if connector.is_voted() => {
            let why = "a server with model byzantine cannot use new_token: a faulty replica could choose the token";
            Err(Raised::predefined(Predefined::PreconditionFailed, why))
        }
        Ok(connector) => raise_call_error(connector.drawn(|| own)),
        Err(_) => Ok(own),
    }
}

pub(crate) fn random_bits() -> Outcome<u128> {
    if let Some(world) = world::here() {
        return Ok(u128::from(world.random_bits()) << 64 | u128::from(world.random_bits()));
    }
    let mut bytes = [0; 16];
    match SystemRandom::new().fill(&mut bytes) {
        Ok(()) => Ok(u128::from_le_bytes(bytes)),
        Err(_) => Err(Raised::server_failed(
            "the operating system provides no random numbers",
        )),
    }
}
