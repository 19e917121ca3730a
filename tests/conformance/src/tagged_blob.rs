//! A blob that clients update by tag, as HTTP clients do with `If-Match`, while others append to it.
//!
//! Each update adds a unique token. A tag must always stand for the same content, an acknowledged token must never be
//! lost, and a refused one must never appear.

use cmsl_runtime::blob::{Command, Condition, Edit, Query, REED_SOLOMON, Reply, Tag, Tags};
use cmsl_runtime::client::{BlobError, BlobId, Client};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::Cluster;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const NAME: &str = "tagged";

type Token = [u8; 4];

struct Read {
    start: Duration,
    tag: Tag,
    content: Vec<u8>,
}

#[derive(Default)]
struct History {
    tokens: u32,
    reads: Vec<Read>,
    acknowledged: Vec<(Duration, Token)>,
    refused: Vec<Token>,
}

#[derive(Clone)]
pub(crate) struct TaggedBlob {
    cluster: Cluster,
    store: ServerId,
    history: Arc<Mutex<History>>,
}

impl TaggedBlob {
    pub fn new(cluster: &Cluster, store: ServerId) -> Self {
        Self {
            cluster: cluster.clone(),
            store,
            history: Arc::default(),
        }
    }

    /// Adds a token, and returns the name of the outcome. After a failure, the token may or may not have been added.
    pub fn update(
        &self,
        client: &mut Client,
        random: &mut Random,
    ) -> Result<&'static str, BlobError> {
        match random.one_in(3) {
            true => self.append(client),
            false => self.replace(client),
        }
    }

    /// Returns a tag with its content, and records both.
    pub fn read(&self, client: &mut Client) -> Result<(Tag, Vec<u8>), BlobError> {
        let start = self.cluster.elapsed();
        let blob = self.open(client)?;
        let (tag, content) = loop {
            let before = tag(blob, client)?;
            let content = client.read_blob(blob, 0, 1 << 20, &REED_SOLOMON)?;
            if tag(blob, client)? == before {
                break (before, content);
            }
        };
        self.history().reads.push(Read {
            start,
            tag,
            content: content.clone(),
        });
        Ok((tag, content))
    }

    /// Checks all reads so far. A restore may have undone the updates that were acknowledged during `undone`.
    pub fn check(&self, undone: &Range<Duration>) -> Result<(), String> {
        let (history, mut contents) = (self.history(), BTreeMap::new());
        for Read {
            start,
            tag,
            content,
        } in &history.reads
        {
            let tokens = BTreeSet::from_iter(content.chunks(size_of::<Token>()));
            if tokens.len() * size_of::<Token>() != content.len() {
                return Err(format!(
                    "tags: a token is repeated or cut off in {content:?}"
                ));
            }
            let is_due = |time| time < start && !undone.contains(time);
            let mut due = history.acknowledged.iter().filter(|it| is_due(&it.0));
            if let Some((time, token)) = due.find(|it| !tokens.contains(&it.1[..])) {
                return Err(format!(
                    "tags: the token {token:?} of {time:?} is missing at {start:?}"
                ));
            }
            if let Some(token) = history.refused.iter().find(|it| tokens.contains(&it[..])) {
                return Err(format!("tags: the refused token {token:?} was written"));
            }
            if contents
                .insert(tag, content)
                .is_some_and(|it| it != content)
            {
                return Err(format!("tags: the tag {tag:016x} stands for two contents"));
            }
        }
        Ok(())
    }

    /// Locks the history. A simulated thread must release it before it waits.
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn new_token(&self) -> Token {
        let mut history = self.history();
        history.tokens += 1;
        history.tokens.to_le_bytes()
    }

    fn acknowledge(&self, token: Token) {
        let now = self.cluster.elapsed();
        self.history().acknowledged.push((now, token));
    }

    fn blob(&self, client: &mut Client, command: &Command) -> Result<BlobId, BlobError> {
        let number = client.blob_command(self.store, command)?.number();
        Ok(BlobId {
            store: self.store,
            number: number.ok_or_else(BlobError::unexpected)?,
        })
    }

    fn open(&self, client: &mut Client) -> Result<BlobId, BlobError> {
        self.blob(client, &Command::FindOrCreate(NAME.to_owned()))
    }

    fn append(&self, client: &mut Client) -> Result<&'static str, BlobError> {
        let (blob, token) = (self.open(client)?, self.new_token());
        let append = Edit::Append(None, token.to_vec().into());
        client.edit_blob(blob, &append, &REED_SOLOMON)?;
        self.acknowledge(token);
        Ok("appends beside conditional writes")
    }

    fn replace(&self, client: &mut Client) -> Result<&'static str, BlobError> {
        let ((tag, mut content), token) = (self.read(client)?, self.new_token());
        content.extend(token);
        let epoch = client.open_epoch(self.store, false)?;
        let draft = self.blob(client, &Command::Draft(epoch))?;
        client.edit_blob(draft, &Edit::Write(0, content.into()), &REED_SOLOMON)?;
        let publish = Command::Conditional {
            name: NAME.to_owned(),
            condition: Condition {
                among: Some(Tags::Listed(vec![tag])),
                not_among: None,
            },
            draft: Some(draft.number),
        };
        let outcome = if client.blob_command(self.store, &publish)? == Reply::Conflict {
            self.history().refused.push(token);
            "refused conditional writes"
        } else {
            self.acknowledge(token);
            "conditional writes"
        };
        let is_pin = false;
        client.blob_command(self.store, &Command::CloseEpoch { epoch, is_pin })?;
        Ok(outcome)
    }
}

fn tag(blob: BlobId, client: &mut Client) -> Result<Tag, BlobError> {
    match client.blob_query(blob.store, &Query::Tag(blob.number))? {
        Reply::Tagged { tag, .. } => Ok(tag),
        _ => Err(BlobError::unexpected()),
    }
}
