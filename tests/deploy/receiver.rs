//! A receiver that plays the sample to each sensor, and keeps its end back until the test is ready.

use crate::machines::Machines;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

/// The sample goes in so many pieces, with this pause between two.
const PIECES: usize = 800;
const PAUSE: Duration = Duration::from_millis(50);

pub struct Receiver {
    /// For `--feed`.
    pub feed: String,
    finishes: Arc<OnceLock<()>>,
}

impl Receiver {
    pub fn start(program: &Path, machines: &Machines) -> Self {
        let IpAddr::V4(first) = machines.network.addresses(1)[0].ip() else {
            panic!("the network has short addresses");
        };
        // This machine is the last one on their network.
        let [a, b, c, _] = first.octets();
        let listener = TcpListener::bind((IpAddr::from([a, b, c, 254]), 0)).unwrap();
        let (sample, finishes) = (sample(program), Arc::default());
        let receiver = Self {
            feed: format!("tcp://{}", listener.local_addr().unwrap()),
            finishes: Arc::clone(&finishes),
        };
        thread::spawn(move || {
            thread::scope(|scope| {
                for sensor in listener.incoming().flatten() {
                    // A sensor may be lost at any time.
                    scope.spawn(|| play(&sample, sensor, &finishes));
                }
            });
        });
        receiver
    }

    /// From now on it plays at full speed, and to the end.
    pub fn finish(&self) {
        self.finishes.set(()).unwrap();
    }
}

/// The sample as the program replays it.
fn sample(program: &Path) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let to = format!("tcp://{}", listener.local_addr().unwrap());
    let heard = thread::spawn(move || {
        let mut bytes = Vec::new();
        listener
            .accept()
            .unwrap()
            .0
            .read_to_end(&mut bytes)
            .unwrap();
        bytes
    });
    let mut command = Command::new(program);
    command.args(["--", "--replay", &to, "--speed", "max"]);
    let _ = cmsl_tests::run(command).expect_status(0);
    heard.join().unwrap()
}

fn play(sample: &[u8], mut sensor: TcpStream, finishes: &OnceLock<()>) -> io::Result<()> {
    let (most, end) = sample.split_at(sample.len() / 10 * 9);
    for piece in most.chunks(sample.len() / PIECES) {
        sensor.write_all(piece)?;
        if finishes.get().is_none() {
            thread::sleep(PAUSE);
        }
    }
    finishes.wait();
    sensor.write_all(end)
}
