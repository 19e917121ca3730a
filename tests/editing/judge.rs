//! The `main` of the executable that contains all versions. It opens the data stored by one version
//! with the next version.
//!
//! Each input line names a storage mode and a sequence of versions. For each version, the output
//! line contains either the state that its server finds and the state after `edit`, or the reason
//! why the version refuses the data.

use cmsl_runtime::identity::ServerId;
use cmsl_runtime::object::{Damaged, Environment, Service};
use cmsl_runtime::object::{Program, ServerClass};

/// The stored data of a server.
#[derive(Default)]
struct History {
    snapshot: Option<Vec<u8>>,
    deltas: Vec<Vec<u8>>,
}

impl History {
    fn opened(&self, class: &ServerClass) -> Result<Box<dyn Service>, Damaged> {
        let mut service = (class.blank)();
        if let Some(snapshot) = &self.snapshot {
            service.restore(snapshot)?;
        }
        for delta in &self.deltas {
            service.apply(delta)?;
            service.discard_undo();
        }
        Ok(service)
    }

    fn shorten(&mut self, service: &dyn Service) {
        self.snapshot = Some(service.snapshot());
        self.deltas.clear();
    }
}

/// Calls a method or constructor, and returns the delta and the reply.
fn call(
    service: &mut dyn Service,
    class: &ServerClass,
    method: &str,
    arguments: &[u8],
    server: u64,
) -> [Vec<u8>; 2] {
    let (_, number) = class
        .calls
        .iter()
        .find(|(name, _)| *name == method)
        .unwrap();
    let mut call = number.to_le_bytes().to_vec();
    call.extend(arguments);
    let environment = Environment {
        server: ServerId(server),
        ..Environment::isolated(0, 0)
    };
    let execution = service.execute(&call, &environment);
    service.discard_undo();
    let verdict = format!("{:?}", execution.verdict);
    assert_eq!(
        verdict,
        "Completed",
        "{method}: {}",
        String::from_utf8_lossy(&execution.reply)
    );
    [execution.delta, execution.reply]
}

fn tell(way: &str, versions: &[&ServerClass]) -> Vec<String> {
    let mut history = History::default();
    let mut told = Vec::new();
    for (place, class) in versions.iter().enumerate() {
        let mut service = match history.opened(class) {
            Ok(service) => service,
            Err(why) => {
                told.push(format!("refused: {why}"));
                return told;
            }
        };
        // Obtain an encoded reference to another server of the same class, to pass as an argument.
        let mut other = (class.blank)();
        call(other.as_mut(), class, class.name, &[], 77);
        let [_, reply] = call(other.as_mut(), class, "myself", &[], 77);
        let other = &reply[1..];
        if place == 0 {
            let [delta, _] = call(service.as_mut(), class, class.name, &[], 1);
            history.deltas.push(delta);
            let [delta, _] = call(service.as_mut(), class, "fill", other, 1);
            history.deltas.push(delta);
            if way == "both" {
                history.shorten(service.as_ref());
            }
        }
        told.push(service.describe());
        let [delta, _] = call(service.as_mut(), class, "edit", other, 1);
        history.deltas.push(delta);
        told.push(service.describe());
        match history.opened(class) {
            Ok(replica) if replica.hash() == service.hash() => {}
            Ok(_) => told.push("a second replica restores a different state".to_owned()),
            Err(why) => told.push(format!("a second replica refuses the data: {why}")),
        }
        if way == "snapshot" {
            history.shorten(service.as_ref());
        }
    }
    told
}

/// Runs the test cases from standard input.
pub fn main(programs: &[(&str, &'static Program)]) {
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (way, names) = line.split_once(' ').unwrap();
        let versions = names.split(' ').map(|name| {
            let (_, program) = programs.iter().find(|(known, _)| *known == name).unwrap();
            &program.classes[0]
        });
        let versions: Vec<&ServerClass> = versions.collect();
        println!("{}", tell(way, &versions).join("\u{1}").replace('\n', "\t"));
    }
}
