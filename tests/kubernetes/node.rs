//! A Kubernetes cluster of one node, which `cluster/cluster.sh` runs in namespaces of its own.

use cmsl_harness::until_within;
use cmsl_tests::{Outcome, run};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Dropping it ends the cluster. If the test is failing, the pods and their logs are printed first.
pub struct Node {
    pub folder: TempDir,
}

impl Node {
    pub fn start() -> Self {
        let node = Self {
            folder: TempDir::new().unwrap(),
        };
        let _ = run(node.script("up")).expect_status(0);
        node
    }

    fn script(&self, action: &str) -> Command {
        let mut script = Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/kubernetes/cluster/cluster.sh"
        ));
        script
            .arg(action)
            .arg(self.folder.path().join("state"))
            .stdin(Stdio::null());
        script
    }

    /// Imports an image that has only this executable.
    pub fn import(&self, image: &str, executable: &Path) {
        let mut import = self.script("image");
        import.arg(image).arg(executable);
        let _ = run(import).expect_status(0);
    }

    /// Stops the host of a pod with SIGSTOP.
    pub fn freeze(&self, pod: &str) {
        let mut freeze = self.script("freeze");
        freeze.arg(pod);
        let _ = run(freeze).expect_status(0);
    }

    fn outcome(&self, words: &str, input: Stdio) -> Outcome {
        let mut kubectl = self.script("kubectl");
        kubectl.args(words.split(' ')).stdin(input);
        run(kubectl)
    }

    /// Runs `kubectl WORDS`, which must succeed, and returns its output.
    pub fn kubectl(&self, words: &str) -> String {
        println!("kubectl {words}");
        self.outcome(words, Stdio::null()).expect_status(0).stdout
    }

    /// Like `kubectl`, but returns `None` if the command fails.
    pub fn attempt(&self, words: &str) -> Option<String> {
        let outcome = self.outcome(words, Stdio::null());
        (outcome.status == Some(0)).then_some(outcome.stdout)
    }

    /// Like `kubectl`, with `text` as its input.
    pub fn feed(&self, words: &str, text: &str) {
        let file = self.folder.path().join("input");
        fs::write(&file, text).unwrap();
        let _ = self
            .outcome(words, File::open(file).unwrap().into())
            .expect_status(0);
    }
}

/// Polls once a second, because `kubectl` takes much processor time.
pub fn until<T>(what: &str, patience: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    until_within(patience, what, || {
        std::thread::sleep(Duration::from_secs(1));
        poll()
    })
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for words in [
                "get pods,pvc -o wide",
                "logs --selector app --prefix --tail 30 --ignore-errors",
                "events",
            ] {
                eprintln!("{}", self.outcome(words, Stdio::null()).stdout);
            }
        }
        let _ = run(self.script("down"));
    }
}
