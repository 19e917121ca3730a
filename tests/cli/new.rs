//! Tests of `cmsl new`: the files that it creates, and the folders and names that it rejects.

use cmsl_tests::Cmsl;

#[test]
fn a_new_folder_holds_settings_and_a_program() {
    let folder = tempfile::tempdir().unwrap();
    let _ = Cmsl::new(["new", "auction"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    let auction = folder.path().join("auction");
    for file in ["cmsl.toml", "src/main.cmsl", "src/counter.cmsl"] {
        assert!(auction.join(file).exists(), "{file}");
    }
    let settings = std::fs::read_to_string(auction.join("cmsl.toml")).unwrap();
    assert!(settings.contains("name = \"auction\""), "{settings}");
}

#[test]
fn a_folder_that_exists_is_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("auction")).unwrap();
    std::fs::write(folder.path().join("auction/notes"), "mine").unwrap();
    let outcome = Cmsl::new(["new", "auction"])
        .current_dir(&folder)
        .run()
        .expect_status(2);
    assert!(
        outcome.stderr.contains("`auction` already exists"),
        "{}",
        outcome.stderr
    );
    assert!(!folder.path().join("auction/cmsl.toml").exists());
}

#[test]
fn invalid_name_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["8bit", "a b", "..", "/"] {
        let outcome = Cmsl::new(["new", name])
            .current_dir(&folder)
            .run()
            .expect_status(2);
        assert!(
            outcome
                .stderr
                .contains("does not end in a valid program name"),
            "{name}: {}",
            outcome.stderr
        );
    }
}

#[test]
fn the_new_program_runs() {
    let folder = tempfile::tempdir().unwrap();
    let _ = Cmsl::new(["new", "auction"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    let auction = folder.path().join("auction");
    let run = |program: &str| {
        let command = Cmsl::new(["run", program]).current_dir(&auction);
        command.run().expect_status(0).stdout
    };
    assert_eq!(
        run("."),
        "refused: the amount must not be negative\napples: 30\n"
    );
}
