//! The `main` of the executable that contains all versions. It opens the data stored by one version
//! with the next version.
//!
//! Each input line names a storage mode and a sequence of versions. For each version, the output
//! line contains either the state that its server finds and the state after `edit`, or the reason
//! why the version refuses the data. It has a further part if a dump does not preserve a state.

use cmsl_runtime::call::load::{INSTALL, LOAD, LoadStep, begin_call};
use cmsl_runtime::client::{BlobId, ServerSpec};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::object::dump::{self, Destination, DumpWriter, Listed, Origin, Portable, Timers};
use cmsl_runtime::object::{Damaged, Environment, Service};
use cmsl_runtime::object::{Program, ServerClass};
use cmsl_runtime::wire::Wire;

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

/// A cluster whose servers all have this class and no names.
struct Cluster(&'static str);

impl Origin for Cluster {
    fn server(&self, id: ServerId) -> Option<Listed> {
        Some(Listed::new(id, self.0, None, None))
    }

    fn blob_name(&mut self, _: BlobId) -> Result<Option<String>, String> {
        Ok(None)
    }
}

impl Destination for Cluster {
    fn cluster(&self) -> u128 {
        0
    }

    fn is_byzantine(&self) -> bool {
        false
    }

    fn server(&self, id: ServerId) -> Option<Listed> {
        Origin::server(self, id)
    }

    fn named(&self, _: &str, _: &str) -> Option<Listed> {
        None
    }

    fn host(&self, _: &str) -> Option<HostId> {
        None
    }

    fn blob(&mut self, _: &str, _: &str) -> Result<BlobId, String> {
        Err("there are no blobs".to_owned())
    }
}

fn dumped(program: &Program, service: &dyn Service) -> Result<String, String> {
    let class = &program.classes[0];
    let (mut text, mut cluster) = (Vec::new(), Cluster(class.name));
    let mut writer = DumpWriter::begin(&mut text, &mut cluster, program, 0);
    let spec = ServerSpec {
        class: class.name.to_owned(),
        ..ServerSpec::default()
    };
    writer.declare(ServerId(1), &spec, None);
    let state = Portable::restore(class, &service.snapshot())?;
    writer.state(ServerId(1), state, &mut |_| ())?;
    writer.finish()?;
    Ok(String::from_utf8(text).unwrap())
}

/// Loads a dump on a leader. Returns a follower, which has been restored from a snapshot before each command.
fn loaded(program: &Program, text: &str) -> Result<Box<dyn Service>, String> {
    let class = &program.classes[0];
    let (input, cluster) = (&mut text.as_bytes(), &mut Cluster(class.name));
    let mut contents = dump::read(program, input, cluster, Timers::Start, &mut |_| ())?;
    contents.check(&mut || ())?;
    contents.bind(vec![ServerId(1)]);
    let (delta, mut calls) = (contents.delta(0, 0), vec![begin_call()]);
    for (piece, index) in delta.chunks(delta.len().div_ceil(3)).zip(0..) {
        let step = LoadStep::Append(index, piece.to_vec());
        calls.push([&LOAD.to_le_bytes()[..], &step.to_bytes()].concat());
    }
    calls.push(INSTALL.to_le_bytes().to_vec());
    let (mut leader, mut follower) = ((class.blank)(), (class.blank)());
    for call in calls {
        // A change of the leader can roll any command back.
        leader.execute(&call, &Environment::isolated(0, 0));
        leader.undo();
        let execution = leader.execute(&call, &Environment::isolated(0, 0));
        follower
            .restore(&leader.snapshot())
            .map_err(|why| why.what)?;
        follower.apply(&execution.delta).map_err(|why| why.what)?;
        leader.discard_undo();
        follower.discard_undo();
        if leader.hash() != follower.hash() {
            return Err("the replicas differ".to_owned());
        }
    }
    Ok(follower)
}

/// Replaces the ids of objects with the positions of their first mentions.
fn without_ids(state: &str) -> String {
    let mut ids = Vec::new();
    let mut parts = state.split('#');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let id = &part[..part.len() - rest.len()];
        ids.push(id);
        text += &format!("#{}{rest}", ids.iter().position(|it| *it == id).unwrap());
    }
    text
}

/// Rounds all fractions to `float`. A dump has the digits of a `float`, which mean a more exact `double`.
fn rounded(state: &str) -> String {
    let round = |part: &str| {
        let word = part.trim_end_matches(SEPARATORS);
        match word.parse::<f64>() {
            Ok(value) if word.contains('.') => format!("{}{}", value as f32, &part[word.len()..]),
            Ok(_) | Err(_) => part.to_owned(),
        }
    };
    const SEPARATORS: [char; 6] = [' ', ',', '[', ']', '{', '}'];
    state.split_inclusive(SEPARATORS).map(round).collect()
}

/// Checks that loading a dump gives the state of `service`. Returns the loaded copy.
fn check_load(
    program: &Program,
    text: &str,
    service: &dyn Service,
    normalise: fn(&str) -> String,
) -> Result<Box<dyn Service>, String> {
    let copy = loaded(program, text)?;
    let states = [service, copy.as_ref()].map(|it| normalise(&without_ids(&it.describe())));
    match states[0] == states[1] {
        true => Ok(copy),
        false => Err(format!("{text}is loaded as\n{}", states[1])),
    }
}

fn check_round_trip(program: &Program, text: &str, service: &dyn Service) -> Result<(), String> {
    let copy = check_load(program, text, service, str::to_owned)?;
    match dumped(program, copy.as_ref())? {
        again if again == text => Ok(()),
        again => Err(format!("{text}is dumped again as\n{again}")),
    }
}

fn tell(way: &str, versions: &[&Program]) -> Vec<String> {
    let mut history = History::default();
    let mut told = Vec::new();
    let mut latest_dump: Option<(&str, String)> = None;
    for (place, program) in versions.iter().enumerate() {
        let class = &program.classes[0];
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
        if let Some((name, text)) = latest_dump.take() {
            let text = text.replacen(name, program.name, 1);
            let checked = check_load(program, &text, service.as_ref(), rounded);
            told.extend(
                checked
                    .err()
                    .map(|why| format!("the dump of the previous version: {why}")),
            );
        }
        let [delta, _] = call(service.as_mut(), class, "edit", other, 1);
        history.deltas.push(delta);
        told.push(service.describe());
        match history.opened(class) {
            Ok(replica) if replica.hash() == service.hash() => {}
            Ok(_) => told.push("a second replica restores a different state".to_owned()),
            Err(why) => told.push(format!("a second replica refuses the data: {why}")),
        }
        let text = dumped(program, service.as_ref()).unwrap();
        let checked = check_round_trip(program, &text, service.as_ref());
        told.extend(checked.err().map(|why| format!("the dump: {why}")));
        if way == "snapshot" {
            // A dump has all attributes of this version. So has a snapshot, once this version has changed the state.
            latest_dump = service.has_same_classes().then_some((program.name, text));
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
            *program
        });
        let versions: Vec<&Program> = versions.collect();
        println!("{}", tell(way, &versions).join("\u{1}").replace('\n', "\t"));
    }
}
