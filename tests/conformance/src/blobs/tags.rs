//! Clients that update one blob by tag, as HTTP clients do with `If-Match`, while others append to it.
//!
//! Each update adds a unique token. A tag must always stand for the same content, an acknowledged token must never be
//! lost, and a refused one must never appear.

use super::{Run, Step};
use cmsl_runtime::blob::{Command, Condition, Edit, Query, REED_SOLOMON, Reply, Tag, Tags};
use cmsl_runtime::client::{BlobError, BlobId, Client};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::random::Random;
use cmsl_runtime::world;
use std::collections::BTreeMap;
use std::time::Duration;

const NAME: &str = "tagged";

type Token = [u8; 4];

#[derive(Default)]
pub(super) struct Ledger {
    tokens: u32,
    contents: BTreeMap<Tag, Vec<u8>>,
    acknowledged: Vec<Token>,
    refused: Vec<Token>,
}

/// Starts a client on each of the machines, which runs for as long as that machine's ordinary client.
pub(super) fn start(run: &Run, machines: impl Iterator<Item = HostId>) {
    for machine in machines {
        let (run, mut random) = (run.clone(), Random::new(world::random_bits()));
        let number = run.board().clients[&machine];
        run.cluster.clone().spawn(machine, move || {
            let connector = run.connector();
            while run.board().clients.get(&machine) == Some(&number) {
                let update = if random.one_in(3) { append } else { replace };
                // After a failure, the token may or may not have been added.
                let _ = connector.with_blobs(|client| update(&run, client));
                world::sleep(random.between(Duration::ZERO, Duration::from_millis(200)));
            }
        });
    }
}

/// Reads the blob once more, to check the last updates.
pub(super) fn check(run: &Run) -> Step {
    run.ask("read by tag", |client| read(run, client).map(drop))
}

fn new_token(run: &Run) -> Token {
    let ledger = &mut run.board().tags;
    ledger.tokens += 1;
    ledger.tokens.to_le_bytes()
}

fn blob(run: &Run, reply: Reply) -> Result<BlobId, BlobError> {
    let number = reply.number().ok_or_else(BlobError::unexpected)?;
    Ok(BlobId {
        store: run.store,
        number,
    })
}

fn open(run: &Run, client: &mut Client) -> Result<BlobId, BlobError> {
    blob(
        run,
        client.blob_command(run.store, &Command::FindOrCreate(NAME.to_owned()))?,
    )
}

fn tag(blob: BlobId, client: &mut Client) -> Result<Tag, BlobError> {
    match client.blob_query(blob.store, &Query::Tag(blob.number))? {
        Reply::Tagged { tag, .. } => Ok(tag),
        _ => Err(BlobError::unexpected()),
    }
}

/// Returns a tag with its content, and checks both against the ledger.
fn read(run: &Run, client: &mut Client) -> Result<(Tag, Vec<u8>), BlobError> {
    let acknowledged = run.board().tags.acknowledged.clone();
    let blob = open(run, client)?;
    let (tag, content) = loop {
        let before = tag(blob, client)?;
        let content = client.read_blob(blob, 0, 1 << 20, &REED_SOLOMON)?;
        if tag(blob, client)? == before {
            break (before, content);
        }
    };
    let count = |token: &Token| content.chunks(token.len()).filter(|it| it == token).count();
    if let Some(token) = acknowledged.iter().find(|it| count(it) != 1) {
        run.fail(format!(
            "the acknowledged token {token:?} occurs {} times",
            count(token)
        ));
    }
    let refused = run
        .board()
        .tags
        .refused
        .iter()
        .copied()
        .find(|it| count(it) > 0);
    if let Some(token) = refused {
        run.fail(format!("the refused token {token:?} was written"));
    }
    let earlier = run.board().tags.contents.insert(tag, content.clone());
    if earlier.is_some_and(|it| it != content) {
        run.fail(format!("the tag {tag:016x} stands for two contents"));
    }
    Ok((tag, content))
}

fn append(run: &Run, client: &mut Client) -> Result<(), BlobError> {
    let (blob, token) = (open(run, client)?, new_token(run));
    client.edit_blob(
        blob,
        &Edit::Append(None, token.to_vec().into()),
        &REED_SOLOMON,
    )?;
    run.board().tags.acknowledged.push(token);
    Ok(())
}

fn replace(run: &Run, client: &mut Client) -> Result<(), BlobError> {
    let ((tag, mut content), token) = (read(run, client)?, new_token(run));
    content.extend(token);
    let epoch = client.open_epoch(run.store, false)?;
    let draft = blob(run, client.blob_command(run.store, &Command::Draft(epoch))?)?;
    client.edit_blob(draft, &Edit::Write(0, content.into()), &REED_SOLOMON)?;
    let publish = Command::Conditional {
        name: NAME.to_owned(),
        condition: Condition {
            among: Some(Tags::Listed(vec![tag])),
            not_among: None,
        },
        draft: Some(draft.number),
    };
    if client.blob_command(run.store, &publish)? == Reply::Conflict {
        run.count("refused conditional writes");
        run.board().tags.refused.push(token);
    } else {
        run.count("conditional writes");
        run.board().tags.acknowledged.push(token);
    }
    let is_pin = false;
    client
        .blob_command(run.store, &Command::CloseEpoch { epoch, is_pin })
        .map(drop)
}
