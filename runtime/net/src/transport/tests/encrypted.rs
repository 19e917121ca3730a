//! Tests of encrypted connections: which peers are accepted, and which errors the others get.

use super::{Event, Recorder, closed, connected, frames_come_back, identity, runtime, wait};
use crate::transport::tcp::Tcp;
use crate::transport::{
    Access, Closed, Identity, Introduction, Invited, Listed, Peer, Rights, Role,
};
use cmsl_base::identity::{HostId, PublicKey, Secret};
use cmsl_base::wire::frame;
use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// Returns the handshake settings for an end with this key and these authorized keys.
fn end(identity: Identity, own: &Secret, listed: Listed) -> Introduction {
    let access = Access::new(Some(own.clone()), listed, None);
    Introduction::new(identity, Arc::default(), Arc::new(access))
}

fn hosts(keys: &[PublicKey]) -> Listed {
    Listed {
        hosts: keys.iter().copied().collect(),
        ..Listed::default()
    }
}

fn program() -> Identity {
    Identity {
        cluster: 7,
        ..Identity::outside(Role::Client, "program")
    }
}

/// Dials a listener, and returns the peer that it accepted or the reason for the refusal.
fn met(accepts: Introduction, dials: impl Fn(&str) -> Introduction) -> Result<Peer, String> {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, accepted) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let listening = tcp.listen("127.0.0.1:0", accepts, server).unwrap();
    let address = listening.address();
    let _dialing = tcp.dial(address, None, dials(address), client);
    wait(&events, |event| match event {
        Event::Connected(_) => Some(Ok(())),
        Event::Unreachable(why) => Some(Err(why.to_string())),
        _ => None,
    })?;
    Ok(wait(&accepted, connected).peer().clone())
}

#[test]
fn encrypted_frames_come_back_in_order_even_when_the_socket_is_full() {
    let (a, b) = (Secret::generate().unwrap(), Secret::generate().unwrap());
    let all = hosts(&[a.public(), b.public()]);
    for role in [Role::Kernel, Role::Client] {
        let dials = Identity {
            role,
            ..identity(7, "a")
        };
        let accepts = end(identity(7, "b"), &b, all.clone());
        frames_come_back(accepts, end(dials, &a, all.clone()));
    }
}

/// Starts a TCP proxy to the address. Returns the proxy's address and a recording of its traffic.
fn relay(to: String) -> (String, Arc<Mutex<Vec<u8>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let seen: Arc<Mutex<Vec<u8>>> = Arc::default();
    let kept = Arc::clone(&seen);
    std::thread::spawn(move || {
        let near = listener.accept().unwrap().0;
        let far = TcpStream::connect(to).unwrap();
        let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
        for (mut from, mut to) in [(near, far), back] {
            let kept = Arc::clone(&kept);
            std::thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(count @ 1..) = from.read(&mut buffer) {
                    kept.lock().unwrap().extend_from_slice(&buffer[..count]);
                    let _ = to.write_all(&buffer[..count]);
                }
            });
        }
    });
    (address, seen)
}

#[test]
fn proxy_cannot_read_encrypted_traffic() {
    let (a, b) = (Secret::generate().unwrap(), Secret::generate().unwrap());
    let all = hosts(&[a.public(), b.public()]);
    let text = b"flight LH 400 is at 31000 feet";
    let reads = |accepts: Introduction, dials: Introduction| {
        let runtime = runtime();
        let tcp = Tcp::new(runtime.handle().clone());
        let (server, _accepted) = Recorder::new(true);
        let (client, events) = Recorder::new(false);
        let listening = tcp.listen("127.0.0.1:0", accepts, server).unwrap();
        let (address, seen) = relay(listening.address().to_owned());
        let _dialing = tcp.dial(&address, Some("b"), dials, client);
        let connection = wait(&events, connected);
        connection.send(&frame(20, text).unwrap()).unwrap();
        wait(&events, |event| {
            matches!(event, Event::Received(_)).then_some(())
        });
        let seen = seen.lock().unwrap();
        seen.windows(text.len()).any(|part| part == text)
    };
    let plain = |host| Introduction::from(identity(7, host));
    assert!(
        reads(plain("b"), plain("a")),
        "the proxy did not record the plaintext"
    );
    let accepts = end(identity(7, "b"), &b, all.clone());
    assert!(!reads(accepts, end(identity(7, "a"), &a, all)));
}

#[test]
fn key_grants_its_listed_rights() {
    let keys: Vec<Secret> = (0..4).map(|_| Secret::generate().unwrap()).collect();
    let [host, other, scope, unknown] = keys.as_slice() else {
        panic!("expected four keys");
    };
    let invitation = Secret::generate().unwrap();
    let until = |until| Listed {
        programs: BTreeSet::from([scope.public()]),
        invited: [(invitation.digest(), (3, until))]
            .map(|(digest, (host, until))| {
                let host = HostId(host);
                (digest, Invited { host, until })
            })
            .into(),
        ..hosts(&[host.public(), other.public()])
    };
    let dial = |own: &Secret, invitation: Option<&Secret>, listed| {
        let access = Access::new(
            Some(own.clone()),
            hosts(&[host.public()]),
            invitation.cloned(),
        );
        let access = Arc::new(access);
        let accepts = end(identity(7, "b"), host, listed);
        let dials = |_: &str| Introduction::new(program(), Arc::default(), Arc::clone(&access));
        let peer = met(accepts, dials)?;
        assert_eq!(peer.key, Some(own.public()));
        Ok::<Rights, String>(peer.rights)
    };
    let open = || until(u64::MAX);
    assert_eq!(dial(other, None, open()), Ok(Rights::All));
    assert_eq!(dial(scope, None, open()), Ok(Rights::Calls));
    let joins = dial(unknown, Some(&invitation), open());
    assert_eq!(joins, Ok(Rights::Joins(HostId(3))));
    let refused = |dialed: Result<Rights, String>, why: &str| {
        let said = dialed.unwrap_err();
        assert!(said.contains(why), "{said}");
    };
    refused(dial(unknown, None, open()), "the key is not authorized");
    refused(
        dial(unknown, Some(&invitation), until(1)),
        "expired after 24 hours",
    );
    refused(
        dial(unknown, Some(unknown), open()),
        "this invitation is not valid",
    );
}

/// An impostor at a host's address must not receive the invitation.
#[test]
fn invitation_is_sent_only_to_listed_hosts() {
    let (own, host, stranger) = (
        Secret::generate().unwrap(),
        Secret::generate().unwrap(),
        Secret::generate().unwrap(),
    );
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, accepted) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let accepts = end(identity(7, "b"), &stranger, hosts(&[own.public()]));
    let listening = tcp.listen("127.0.0.1:0", accepts, server).unwrap();
    let access = Access::new(Some(own), hosts(&[host.public()]), Some(host));
    let dials = Introduction::new(program(), Arc::default(), Arc::new(access));
    let _dialing = tcp.dial(listening.address(), None, dials, client);
    let why = wait(&events, |event| match event {
        Event::Unreachable(why) => Some(why),
        _ => None,
    });
    assert!(
        matches!(&why, Closed::Refused(why) if why.contains("key is not authorized")),
        "{why}"
    );
    // The impostor did not even receive the dialer's identity.
    assert!(accepted.try_recv().is_err());
}

#[test]
fn plain_connections_are_refused_if_keys_are_required() {
    let host = Secret::generate().unwrap();
    let plain = |_: &str| Introduction::from(program());
    let strict = end(identity(7, "b"), &host, hosts(&[host.public()]));
    let why = met(strict, plain).unwrap_err();
    assert!(why.contains("invite --client"), "{why}");
    let listed = Listed {
        open: true,
        ..hosts(&[host.public()])
    };
    let peer = met(end(identity(7, "b"), &host, listed), plain).unwrap();
    assert_eq!((peer.key, peer.rights), (None, Rights::All));
}

#[test]
fn host_without_a_key_reports_that() {
    let own = Secret::generate().unwrap();
    let accepts = Introduction::from(identity(7, "b"));
    let why = met(accepts, |_| end(program(), &own, Listed::default())).unwrap_err();
    assert!(why.contains("the host has no key"), "{why}");
}

/// The dialer is a host that was down while the other hosts got keys, so it still lists them as
/// having none.
#[test]
fn dialer_switches_to_tls_when_a_host_has_gained_a_key() {
    let (own, host) = (Secret::generate().unwrap(), Secret::generate().unwrap());
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, accepted) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let accepts = end(
        identity(7, "b"),
        &host,
        hosts(&[own.public(), host.public()]),
    );
    let listening = tcp.listen("127.0.0.1:0", accepts, server).unwrap();
    let listed = Listed {
        plain: BTreeSet::from([listening.address().to_owned()]),
        ..Listed::default()
    };
    let dials = end(identity(7, "a"), &own, listed);
    let dialing = tcp.dial(listening.address(), Some("b"), dials, client);
    assert_eq!(wait(&events, connected).peer().key, Some(host.public()));
    assert_eq!(wait(&accepted, connected).peer().key, Some(own.public()));
    drop(dialing);
    wait(&accepted, closed);
}

/// If a host had no key when the invitation was created, an impostor at its address must not obtain
/// the secret by refusing an unencrypted connection.
#[test]
fn invitation_is_not_sent_to_a_host_without_a_listed_key() {
    let [own, stranger, secret] = [1, 2, 3].map(|byte| Secret::of([byte; 32]));
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, accepted) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let accepts = end(identity(7, "b"), &stranger, hosts(&[own.public()]));
    let listening = tcp.listen("127.0.0.1:0", accepts, server).unwrap();
    let listed = Listed {
        plain: BTreeSet::from([listening.address().to_owned()]),
        ..Listed::default()
    };
    let access = Access::new(Some(own), listed, Some(secret));
    let dials = Introduction::new(program(), Arc::default(), Arc::new(access));
    let _dialing = tcp.dial(listening.address(), None, dials, client);
    for _ in 0..4 {
        let why = wait(&events, |event| match event {
            Event::Unreachable(why) => Some(why.to_string()),
            Event::Connected(_) => Some("connected".to_owned()),
            _ => None,
        });
        assert!(why.contains("invite --client"), "{why}");
    }
    assert!(
        !accepted
            .try_iter()
            .any(|event| matches!(event, Event::Connected(_)))
    );
}
