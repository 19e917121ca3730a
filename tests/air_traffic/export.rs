//! The permissions of what `--write-json` creates.

use crate::harness::{program, turn};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

#[test]
fn other_users_can_read_the_json_files_whatever_the_umask() {
    let (_turn, base) = (turn(), tempfile::tempdir().unwrap());
    fs::set_permissions(&base, Permissions::from_mode(0o710)).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "umask 077 && exec \"$@\"", "sh"]);
    command.arg(program()).args(["--", "--unreplicated"]);
    command.args([
        "--speed",
        "max",
        "--feed",
        "air_traffic/recordings/base.beast",
    ]);
    command
        .arg("--write-json")
        .arg(base.path().join("run/json"));
    let _ = cmsl_tests::run(command).expect_status(0);
    for (path, expected) in [
        ("run/json/aircraft.json", "644"),
        ("run/json/receiver.json", "644"),
        ("run/json", "755"),
        ("run", "755"),
        // The program did not create this folder.
        ("", "710"),
    ] {
        let mode = fs::metadata(base.path().join(path))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(format!("{:o}", mode & 0o777), expected, "{path}");
    }
}
