//! Rebuilds the content of a blob store from the fragment files that remain.
//!
//! A blob with an unreadable stripe is removed from the map, because a hole would read as valid zeros.

use crate::backup::blobs::{content_bytes, content_of, decode, unreadable};
use crate::backup::{Failed, Sink};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Part;
use cmsl_client::blob::{Answer, Code, Coder, Fetch, Request, Stripe, Update};
use cmsl_object::with_map;
use cmsl_storage::FragmentFiles;
use std::collections::BTreeSet;

/// Writes both parts of a store, and returns the names of the blobs that are left out.
pub(super) fn write_store(
    store: ServerId,
    part: &Part,
    coder: &'static Coder,
    folders: &[FragmentFiles],
    sink: &mut impl Sink,
) -> Result<Vec<String>, Failed> {
    let (backup, Some(mut map)) = decode(store, part)? else {
        return sink.put(store, part).map(|()| Vec::new());
    };
    let (layout, before, mut lost) = (map.layout(), map.clone(), BTreeSet::new());
    let read = |stripe| read_stripe(store, Code { layout, coder }, stripe, folders);
    // The map precedes the content in the file, so every stripe is read twice.
    for stripe in before.named_stripes() {
        let blob = stripe.key.blob;
        if !lost.contains(&blob) && read(stripe).is_none() {
            lost.insert(blob);
            map.apply(Update::Blob(blob, None));
        }
    }
    let state = with_map(backup.state(), map.clone()).map_err(|why| unreadable(store, why))?;
    sink.put(store, &backup.with_state(state.into()).to_bytes())?;
    sink.begin(content_of(store), content_bytes(&map))?;
    for stripe in map.named_stripes() {
        sink.append(
            &read(stripe)
                .ok_or_else(|| unreadable(store, "a fragment has become unreadable; try again"))?,
        )?;
    }
    let kept = BTreeSet::from_iter(map.list(""));
    Ok(before
        .list("")
        .filter(|it| !kept.contains(it))
        .map(|(name, _)| name.to_owned())
        .collect())
}

fn read_stripe(
    store: ServerId,
    code: Code,
    stripe: Stripe,
    folders: &[FragmentFiles],
) -> Option<Vec<u8>> {
    let wanted = code.layout.split(&(0..stripe.length));
    let hosts = stripe.stored(store).map(|(host, _)| host).collect();
    // A name always means the same bytes, so any folder will do.
    let answer = |(_, request)| {
        let Request::Get {
            name,
            offset,
            length,
        } = request
        else {
            return Answer::Gone;
        };
        let read =
            |files: &FragmentFiles| files.read(&name.to_string(), offset..offset + length).ok();
        folders
            .iter()
            .find_map(read)
            .map_or(Answer::Gone, Answer::Bytes)
    };
    let mut fetch = Fetch::new(store, code, stripe, wanted.clone());
    while let Some(requests) = Some(fetch.requests(&hosts)).filter(|it| !it.is_empty()) {
        fetch.accept(&mut requests.into_iter().map(answer));
    }
    let mut bytes = Vec::new();
    for ((_, range), part) in wanted.iter().zip(fetch.finish()?) {
        let end = bytes.len() + range.len();
        bytes.extend_from_slice(&part);
        bytes.resize(end, 0);
    }
    Some(bytes)
}
