//! Values and messages at the limits of the encoder and of the decoder.

use crate::stored::program::client::PROGRAM;
use cmsl_runtime::object::{Environment, ServerClass, Service, Verdict, append_names};
use cmsl_runtime::wire::Writer;

struct Replicas {
    class: &'static ServerClass,
    leader: Box<dyn Service>,
    follower: Box<dyn Service>,
}

impl Replicas {
    fn of(class: &str) -> Self {
        let class = PROGRAM.class(class).unwrap();
        let (leader, follower) = ((class.blank)(), (class.blank)());
        let mut replicas = Self {
            class,
            leader,
            follower,
        };
        replicas.call(class.calls[0].0, &[]).unwrap();
        replicas
    }

    /// Commits a call on both replicas. Returns the reply as an error if it is an exception.
    fn call(&mut self, method: &str, arguments: &[u8]) -> Result<(), String> {
        let (_, number) = self.class.calls.iter().find(|it| it.0 == method).unwrap();
        let mut call = [&number.to_le_bytes(), arguments].concat();
        append_names(&mut call, None, *number);
        let execution = self.leader.execute(&call, &Environment::isolated(0, 0));
        self.follower.apply(&execution.delta).unwrap();
        self.leader.discard_undo();
        self.follower.discard_undo();
        match execution.verdict {
            Verdict::Completed => Ok(()),
            _ => Err(String::from_utf8_lossy(&execution.reply).into_owned()),
        }
    }
}

#[test]
fn string_that_has_outgrown_its_limit_reaches_the_follower() {
    let mut replicas = Replicas::of("notebook");
    for count in [8_i32 << 20; 7].into_iter().chain([(8 << 20) - 2]) {
        replicas.call("grow", &count.to_le_bytes()).unwrap();
    }
    replicas.call("shout", &[]).unwrap();
}

#[test]
fn result_of_many_shared_copies_is_not_encoded_to_its_end() {
    let mut replicas = Replicas::of("notebook");
    replicas.call("grow", &(1_i32 << 20).to_le_bytes()).unwrap();
    let result = replicas.call("copies", &200_i32.to_le_bytes());
    crate::assert_raises(result, "a message of more than");
}

#[test]
fn longest_list_of_handles_is_read_back_and_a_longer_one_is_refused() {
    let mut replicas = Replicas::of("cabinet");
    let mut fill = |count: i32| replicas.call("fill", &[&count.to_le_bytes()[..], &[0]].concat());
    fill(1 << 20).unwrap();
    crate::assert_raises(fill((1 << 20) + 1), "futures or extern objects");
}

/// Passes an object whose class has one attribute, `all`, with this type in the caller's program.
fn take(ty: &str, value: &[u8]) -> Result<(), String> {
    let mut replicas = Replicas::of("notebook");
    let mut definitions = replicas.leader.classes().into_iter();
    let own = definitions.find(|it| it.starts_with("labels")).unwrap();
    let (start, _) = own.split_once("map<int, receipt>").unwrap();
    let mut arguments = Writer::new();
    arguments.raw(&[1, 0, 0]);
    arguments.str(&format!("{start}{ty}"));
    arguments.raw(value);
    replicas.call("take", arguments.as_slice())
}

#[test]
fn deeply_nested_type_in_an_argument_is_refused() {
    assert_eq!(take("map<int, receipt>", &[0]), Ok(()));
    assert!(take(&format!("int{}", "[1]".repeat(200_000)), &[0]).is_err());
}

#[test]
fn deeply_nested_reference_in_an_argument_is_refused() {
    let entry = |reference: &[u8]| take("map<short, receipt>", &[&[1, 0, 0], reference].concat());
    assert_eq!(entry(&[3, 2, 0, 0]), Ok(()));
    assert!(entry(&[3, 1].repeat(400_000)).is_err());
}
