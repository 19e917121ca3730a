//! Attacks that the random adversary does not find.

use super::*;
use cmsl_runtime::protocol::bft::{
    Body, Certificate, Content, Entry, Item, Notary, Payload, Position, Proof, Proposal, Rank,
    Subject, View, Witness,
};
use cmsl_runtime::protocol::{Output, Ticket};

/// Returns a run in which the adversary leads the first view.
fn world() -> World {
    (0..)
        .map(World::new)
        .find(|it| it.adversary.id == ReplicaId(0))
        .unwrap()
}

/// Returns a run in which the fourth replica, which leads the first view, behaves correctly.
fn world_of_four() -> World {
    let mut world = world();
    world.adversary.id = ReplicaId(REPLICAS);
    let leader = world.replicas[0].with_key(ReplicaId(0), signer(0), world.now);
    world.replicas.push(leader);
    world
}

fn decoded(message: &Bytes) -> Payload {
    Message::from_bytes(message).unwrap().payload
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

    /// Lets the adversary propose an entry in the first view, and returns the votes for it.
    fn propose(&mut self, high: Option<Certificate>, items: Vec<Item>) -> Certificate {
        let parent = high.as_ref().map(|high| high.rank.position);
        let entry = Entry::new(Body {
            parent: parent.unwrap_or(self.replicas[0].tip()),
            time: self.now,
            items,
            next: None,
        });
        let (view, position) = (View(0), entry.position());
        let proposal = match high {
            Some(high) => Proposal::Next(high, entry),
            None => Proposal::First(Vec::new(), entry),
        };
        let proposal = Payload::Propose(view, proposal);
        self.adversary
            .overhear(ReplicaId(0), proposal.clone())
            .unwrap();
        self.lie_to_all(&encoded(proposal));
        (0..3).for_each(|at| self.sync(at).unwrap());
        let rank = Rank { view, position };
        let vote = |(from, _, message): &Packet| match decoded(message) {
            Payload::Vote(voted, signature) if voted == rank => Some((*from, signature)),
            _ => None,
        };
        let votes: BTreeMap<_, _> = self.network.iter().filter_map(vote).collect();
        let votes = votes.into_iter().collect();
        Certificate { rank, votes }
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
    assert_eq!(
        world.replicas[0].status().waiting,
        0,
        "the item must be dropped"
    );
    world.recover().unwrap();
    assert_eq!(
        world.replicas[0].status().leadership.unwrap().changes,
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
fn replica_that_asks_alone_gets_a_checkpoint() {
    let mut world = world_of_four();
    world.checkpoint();
    world.recover().unwrap();
    let wanted = world.replicas[0].tip().index;
    world.give(0, Input::WantSnapshot).unwrap();
    (0..200).for_each(|_| world.round(None).unwrap());
    assert!(world.replicas[0].snapshot_index() >= Some(wanted));
}

#[test]
fn one_replica_cannot_keep_the_others_busy_with_checkpoints() {
    let mut world = world_of_four();
    let (start, mut taken) = (world.now, std::collections::BTreeSet::new());
    while world.now.since(start).as_secs() < 12 {
        world.recover().unwrap();
        world.requests.clear();
        world.give(0, Input::WantSnapshot).unwrap();
        (0..20).for_each(|_| world.round(None).unwrap());
        taken.extend(world.replicas[1].snapshot_index().filter(|it| it.0 > 0));
    }
    assert!((2..=3).contains(&taken.len()), "checkpoints at {taken:?}");
}

#[test]
fn busy_leader_that_ignores_one_request_is_replaced() {
    let mut world = world_of_four();
    // The leader never sees the first request.
    let leader = world.replicas.pop().unwrap();
    world.request().unwrap();
    world.replicas.push(leader);
    let ignored = world.requests[0].0.id;
    let is_forward = |message: &Bytes| matches!(decoded(message), Payload::Forward(_));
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

#[test]
fn leader_cannot_fill_the_log_while_a_method_blocks_it() {
    let mut world = world();
    for replica in &mut world.replicas {
        replica.config.settings.waiting_bytes_max = 4 << 10;
        replica.restart(world.now);
        replica.is_blocked = true;
    }
    world.request().unwrap();
    let (request, endorsement) = world.requests[0].clone();
    let (content, proof) = (Content::Request(request), Proof::Client(endorsement));
    let mut items = vec![Item { content, proof }];
    let mut high = None;
    for _ in 0..100 {
        high = Some(world.propose(high, std::mem::take(&mut items)));
        (0..2).for_each(|_| world.round(None).unwrap());
    }
    let committed = world.committed.len();
    assert!((5..50).contains(&committed), "{committed} entries");
}

/// An upgrade waits until no replica has work.
#[test]
fn leader_cannot_invent_work_with_empty_entries_or_old_requests() {
    let mut world = world();
    world.request().unwrap();
    let (request, endorsement) = world.requests[0].clone();
    let (content, proof) = (Content::Request(request), Proof::Client(endorsement));
    let item = Item { content, proof };
    // The request leaves the pool, but the votes for it remain.
    let mut high = world.propose(None, vec![item.clone()]);
    let now = world.now;
    world.replicas.iter_mut().for_each(|it| it.restart(now));
    assert!(world.replicas.iter().all(|it| it.status().has_work));
    for items in [vec![], vec![item]] {
        (0..3).for_each(|_| world.round(None).unwrap());
        high = world.propose(Some(high), items);
        assert_eq!(high.votes.len(), 3);
        assert!(world.replicas.iter().all(|it| !it.status().has_work));
    }
}

#[test]
fn request_that_only_the_leader_has_is_executed_once_it_is_shown() {
    let mut world = world();
    world.request().unwrap();
    let now = world.now;
    world.replicas.iter_mut().for_each(|it| it.restart(now));
    let (request, endorsement) = world.requests.remove(0);
    let id = request.id;
    let (content, proof) = (Content::Request(request), Proof::Client(endorsement));
    let entry = Entry::new(Body {
        parent: world.replicas[0].tip(),
        time: now,
        items: vec![Item { content, proof }],
        next: None,
    });
    let proposal = Payload::Propose(View(0), Proposal::First(Vec::new(), entry));
    let overheard = world.adversary.overhear(ReplicaId(0), proposal.clone());
    overheard.unwrap();
    world
        .deliver((ReplicaId(0), ReplicaId(1), encoded(proposal)))
        .unwrap();
    assert!(world.replicas[0].status().has_work);
    (0..200).for_each(|_| world.round(None).unwrap());
    let mut committed = world.replicas[0].history().flat_map(|it| it.requests());
    assert!(committed.any(|request| request.id == id));
}

#[test]
fn leader_cannot_fill_the_pool_with_requests_that_would_not_run() {
    let mut world = world();
    world.request().unwrap();
    let now = world.now;
    world.replicas.iter_mut().for_each(|it| it.restart(now));
    // The session's first request is missing.
    let (mut request, _) = world.requests.remove(0);
    request.id.sequence = 2;
    let endorsement = Endorsement::new(&world.client, world.cluster, SERVER, &request);
    let (content, proof) = (Content::Request(request), Proof::Client(endorsement));
    let certificate = world.propose(None, vec![Item { content, proof }]);
    assert_eq!(certificate.votes.len(), 3);
    assert!(world.replicas.iter().all(|it| it.status().waiting == 0));
}

#[test]
fn request_for_another_build_is_no_work() {
    let mut world = world();
    world.replicas[0].config.build = 1;
    world.replicas[0].restart(world.now);
    world.request().unwrap();
    let [other, same] = [0, 1].map(|at| world.replicas[at].status());
    assert_eq!((other.waiting, other.has_work), (1, false));
    assert_eq!((same.waiting, same.has_work), (1, true));
}

#[test]
fn repair_is_noticed_despite_lost_and_replayed_messages() {
    let mut world = world_of_four();
    let wrong = world.replicas[2].id;
    world.replicas[2].state = 2;
    world.recover().unwrap();
    world.tell_all(|| Input::WantSnapshot);
    let finding = |replica: &Replica| {
        let mut findings = replica.status().audit.unwrap().findings.into_iter();
        findings.find_map(|(id, it)| (id == wrong).then_some(it.is_repaired))
    };
    let is_claim =
        |(from, _, it): &&Packet| *from == wrong && matches!(decoded(it), Payload::Checkpoint(_));
    let mut claim = None;
    for _ in 0..100 {
        world.round(None).unwrap();
        claim = claim.or(world.network.iter().find(is_claim).map(|it| it.2.clone()));
        if finding(&world.replicas[2]) == Some(true) {
            break;
        }
    }
    world.network.clear();
    assert_eq!(finding(&world.replicas[0]), Some(false));
    (0..100).for_each(|_| world.round(None).unwrap());
    assert_eq!(finding(&world.replicas[0]), Some(true));
    world.lie_to_all(&claim.unwrap());
    assert_eq!(finding(&world.replicas[0]), Some(true));
}

#[test]
fn invented_signatures_do_not_displace_those_of_a_certificate() {
    let mut world = world_of_four();
    let lagging = world.replicas.remove(2);
    world.checkpoint();
    let manifest_of = |world: &mut World, id| {
        let question = (ReplicaId(0), id, encoded(Payload::WantManifest));
        world.deliver(question).unwrap();
        match decoded(&world.network.pop().unwrap().2) {
            Payload::Manifest(checkpoint, manifest) => (checkpoint, manifest),
            other => panic!("{other:?}"),
        }
    };
    let older = Payload::Checkpoint(manifest_of(&mut world, ReplicaId(1)).0);
    world.checkpoint();
    let (mut padded, manifest) = manifest_of(&mut world, ReplicaId(1));
    let signature = padded.signatures[0].1;
    let invented = (10..13).map(|id| (ReplicaId(id), signature));
    padded.signatures.splice(..0, invented);
    let padded = encoded(Payload::Manifest(padded, manifest));

    let id = lagging.id;
    world.replicas.push(lagging);
    world.lie_to_all(&encoded(older));
    for _ in 0..400 {
        // The lagging replica learns of the newer certificate only from the liar.
        let is_claim =
            |it: &Bytes| matches!(decoded(it), Payload::Checkpoint(_) | Payload::Manifest(..));
        world.network.retain(|(.., it)| !is_claim(it));
        let lie = (ReplicaId(0), id, padded.clone());
        world.round(Some(lie)).unwrap();
    }
    let signatures = manifest_of(&mut world, id).0.signatures;
    let are_real = signatures.iter().all(|(id, _)| id.0 < REPLICAS);
    assert!(are_real && signatures.len() > 2, "{signatures:?}");
}

#[test]
fn request_is_declined_by_two_hosts_and_each_repeated_order_gets_the_reply() {
    let mut world = world_of_four();
    (world.replicas.iter_mut()).for_each(|it| it.is_blocked = true);
    world.request().unwrap();
    let id = RequestId {
        sequence: 5,
        ..world.requests[0].0.id
    };
    let mut order = |at: usize| {
        (0..20).for_each(|_| world.round(None).unwrap());
        world.replicas[at].answers.clear();
        let (reply, awaited) = ([7].into(), Some((Ticket(1), 0)));
        let order = Input::Decline {
            ids: vec![id],
            reply,
            awaited,
        };
        world.give(at, order).unwrap();
        world.replicas[at].answers.clone()
    };
    assert_eq!([order(0), order(0), order(1)], [[], [], []]);
    let reply = [7].into();
    assert_eq!(order(2), [Output::Reply { id, reply }]);
}

/// A copy with a wrong signature is refused only if it is verified.
#[test]
fn surplus_copies_of_pipelined_calls_are_not_verified() {
    let mut world = world();
    let mut is_refused = |sequence, host, is_signed: bool| {
        let session = Caller::Server.session(0, 1);
        let mut request = Request {
            id: RequestId { session, sequence },
            acknowledged: 0,
            call: [u8::from(is_signed)].into(),
        };
        let endorsement = Endorsement::new(&signer(host), world.cluster, SERVER, &request);
        request.call = [1].into();
        let input = Input::Signed {
            grant: None,
            request,
            endorsement,
            is_direct: true,
        };
        world.give(0, input).unwrap();
        world.replicas[0].answers.pop().is_some()
    };
    for (sequence, host) in [(1, 1), (1, 2), (2, 1), (2, 2), (4, 1), (4, 2)] {
        assert!(!is_refused(sequence, host, true));
    }
    assert!(!is_refused(2, 3, false));
    // This copy might acknowledge the missing predecessor.
    assert!(is_refused(4, 3, false));
}
