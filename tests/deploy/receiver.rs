//! A fake radio receiver for the air-traffic-control example. It streams the example's sample data
//! to each of the example's sensors that connects, and withholds the last tenth until the test is
//! ready.

use crate::machines::Machines;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

/// The number of chunks in which the sample is sent, and the pause between them.
const PIECES: usize = 800;
const PAUSE: Duration = Duration::from_millis(50);

pub struct Receiver {
    /// The value of `--feed`.
    pub feed: String,
    finishes: Arc<OnceLock<()>>,
}

impl Receiver {
    pub fn start(program: &Path, machines: &Machines) -> Self {
        let IpAddr::V4(first) = machines.network.addresses(1)[0].ip() else {
            panic!("expected an IPv4 network");
        };
        // The test process has the address ending in 254 on the machines' network.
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
                    // Errors are ignored, because a sensor may disconnect at any time.
                    scope.spawn(|| play(&sample, sensor, &finishes));
                }
            });
        });
        receiver
    }

    /// Sends the rest of the sample at full speed.
    pub fn finish(&self) {
        self.finishes.set(()).unwrap();
    }
}

/// Returns the sample data, captured by running the program with `--replay`.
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
