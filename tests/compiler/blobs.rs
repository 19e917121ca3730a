//! The rules of `blob_store`. A snapshot case cannot use it, because only the loader adds predefined classes.

/// Returns the codes that the compiler reports for a program.
fn codes(source: &str) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("main.cmsl");
    std::fs::write(&path, source).unwrap();
    let found = crate::load(&path).into_iter();
    found.map(|it| it.code.as_str().to_owned()).collect()
}

#[test]
fn const_method_can_only_read_blobs() {
    let method = |body| {
        codes(&format!(
            "class c {{ public: void f (blob_store s, blob b) const {{ {body} }} }} void main () {{}}"
        ))
    };
    assert_eq!(method("s->find (\"a\")->read (0, b->size ());"), [""; 0]);
    for body in ["b->resize (0);", "s->remove (\"a\");", "s->open (\"a\");"] {
        assert_eq!(method(body), ["E0405"], "{body}");
    }
}

#[test]
fn store_must_be_a_durable_server_with_a_valid_layout() {
    for creation in [
        "new blob_store ()",
        "server blob_store (9)",
        "server blob_store durable (false)",
        "server blob_store tolerance (1) model crash reads any",
        "server blob_store tolerance (1) model byzantine",
    ] {
        let found = codes(&format!(
            "void main () {{ blob_store s = {creation}; s->open (\"a\"); }}"
        ));
        assert_eq!(found, ["E0521"], "{creation}");
    }
}
