//! Finds the patterns of tokens that match nothing, which are usually misspelt.

use crate::api::Api;
use crate::model::Model;
use crate::routes::blobs::STORE_CLASS;
use cmsl_runtime::call::directory::matches_part;

/// Returns the reason why a pattern matches nothing. `servers` has the class and the name of each named server.
pub fn mismatch(api: &Api, pattern: &str, servers: &[(&str, &str)]) -> Option<String> {
    if ["*", "status"].contains(&pattern) {
        return None;
    }
    if let Some(function) = pattern.strip_prefix('/') {
        let is_exposed = api.functions.iter().any(|it| it.0.name == function);
        return (!is_exposed).then(|| format!("no atomic function `{function}` is exposed"));
    }
    let mut parts = pattern.splitn(3, '/');
    let [first, name, last] = [(); 3].map(|()| parts.next().unwrap_or("*"));
    let model = Model::new(api);
    // A token must also cover the servers and blobs in arguments, whose classes need not be exposed.
    let classes = model.classes.iter().filter(|it| it.about.is_server);
    let mut classes = Vec::from_iter(classes.map(|it| (it.about.name, it)));
    classes.extend(
        model
            .index(STORE_CLASS)
            .map(|it| ("blobs", &model.classes[it])),
    );
    let known = Vec::from_iter(classes.iter().map(|it| it.0));
    classes.retain(|it| matches_part(first, it.0));
    if classes.is_empty() {
        return Some(format!(
            "the gateway has no class `{first}`, only {known:?}"
        ));
    }
    classes.retain(|it| {
        model
            .methods_of(it.0)
            .is_none_or(|all| all.keys().any(|method| matches_part(last, method)))
    });
    if classes.is_empty() {
        let hint = if last.contains('/') {
            "; only `*` matches a `/` in the name of a server"
        } else {
            ""
        };
        return Some(format!("no exposed method matches `{last}`{hint}"));
    }
    let family = classes
        .iter()
        .flat_map(|it| &it.1.family)
        .map(|&it| model.classes[it].info);
    let stored = Vec::from_iter(family.flat_map(|it| it.was.iter().chain([&it.name]).copied()));
    let exists = servers
        .iter()
        .any(|it| stored.contains(&it.0) && matches_part(name, it.1));
    let kind = if first == "blobs" {
        "blob store"
    } else {
        "server of that class"
    };
    (!exists && !name.ends_with('*')).then(|| format!("no {kind} is named `{name}`"))
}
