//! Attacks that the random adversary does not find.

use super::*;
use cmsl_runtime::protocol::bft::{
    Body, Content, Entry, Item, Notary, Payload, Position, Proof, Proposal, Subject, View, Witness,
};

/// Returns a run in which the adversary leads the first view.
fn world() -> World {
    (0..)
        .map(World::new)
        .find(|it| it.adversary.id == ReplicaId(0))
        .unwrap()
}

fn encoded(payload: Payload) -> Bytes {
    Message { epoch: 1, payload }.to_bytes().into()
}

impl World {
    fn tell_all(&mut self, input: impl Fn() -> Input<'static>) {
        (0..self.replicas.len()).for_each(|at| self.give(at, input()).unwrap());
    }

    fn lie_to_all(&mut self, message: &Bytes) {
        (1..REPLICAS).for_each(|to| {
            self.deliver((ReplicaId(0), ReplicaId(to), message.clone()))
                .unwrap()
        });
    }

    /// Commits a request, certifies a checkpoint, and drops the log before it.
    fn checkpoint(&mut self) {
        self.recover().unwrap();
        self.tell_all(|| Input::WantSnapshot);
        (0..20).for_each(|_| self.round(None).unwrap());
        self.tell_all(|| Input::TrimHistory);
        self.requests.clear();
    }
}

#[test]
fn statement_with_surplus_witnesses_does_not_block_the_log() {
    let mut world = world();
    let (content, notary) = (
        Content::Checkpoint(LogIndex(0)),
        Notary::new(world.cluster, SERVER),
    );
    let witness = |id| Witness {
        replica_id: ReplicaId(id),
        acknowledged: 0,
        signature: notary.sign(&signer(id), Subject::Statement(content.hash())),
    };
    let mut witnesses = vec![witness(1)];
    witnesses.resize(180_000, witness(0));
    let item = Item {
        content,
        proof: Proof::Hosts(witnesses),
    };
    world
        .deliver((
            ReplicaId(0),
            ReplicaId(1),
            encoded(Payload::Forward(vec![item])),
        ))
        .unwrap();
    assert_eq!(world.replicas[0].waiting(), 0, "the item must be dropped");
    world.recover().unwrap();
    assert_eq!(
        world.replicas[0].view_changes(),
        1,
        "the first correct leader must succeed"
    );
}

#[test]
fn invented_ancestors_of_a_first_entry_are_not_fetched() {
    let mut world = world();
    let parent = Position {
        index: LogIndex(1 << 40),
        hash: Hash::of(&[]),
    };
    let entry = Entry::new(Body {
        parent,
        time: world.now,
        items: Vec::new(),
        next: None,
    });
    world.lie_to_all(&encoded(Payload::Propose(
        View(0),
        Proposal::First(Vec::new(), entry),
    )));
    assert_eq!(world.adversary.wanted, None);
}

#[test]
fn stale_manifest_does_not_keep_a_replica_from_catching_up() {
    let mut world = world();
    // The faulty replica behaves correctly while another one is away.
    let lagging = world.replicas.pop().unwrap();
    world
        .replicas
        .push(lagging.with_key(ReplicaId(0), signer(0), world.now));
    world.adversary.id = ReplicaId(REPLICAS);
    world.checkpoint();
    world
        .deliver((ReplicaId(0), ReplicaId(1), encoded(Payload::WantManifest)))
        .unwrap();
    let (.., stale) = world.network.pop().unwrap();
    assert!(matches!(
        Message::from_bytes(&stale).unwrap().payload,
        Payload::Manifest(..)
    ));
    // The replicas keep a snapshot for as long as a peer may be fetching it.
    (0..400).for_each(|_| world.round(None).unwrap());
    world.checkpoint();

    world.replicas[2] = lagging;
    (0..400).for_each(|_| {
        world
            .round(Some((ReplicaId(0), ReplicaId(3), stale.clone())))
            .unwrap()
    });
    assert_eq!(world.replicas[2].tip(), world.replicas[0].tip());
}

#[test]
fn busy_leader_that_ignores_one_request_is_replaced() {
    let mut world = world();
    world.adversary.id = ReplicaId(REPLICAS);
    world.request().unwrap();
    let ignored = world.requests[0].0.id;
    // The faulty leader is correct, except that it never sees the first request.
    let leader = world.replicas[0].with_key(ReplicaId(0), signer(0), world.now);
    world.replicas.push(leader);
    let is_forward = |message: &Bytes| {
        let payload = Message::from_bytes(message).unwrap().payload;
        matches!(payload, Payload::Forward(_))
    };
    for _ in 0..200 {
        world.request().unwrap();
        world.tell_all(|| Input::WantSnapshot);
        world.network.retain(|(.., message)| !is_forward(message));
        world.round(None).unwrap();
        let mut committed = world.replicas[0].history().flat_map(|it| it.requests());
        if committed.any(|request| request.id == ignored) {
            return assert!(world.committed.len() > 2, "the leader must have been busy");
        }
    }
    panic!("the request was never committed");
}
