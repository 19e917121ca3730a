//! `kernel blob put` and `get`. Further threads let the work on the file overlap with the network.

use super::{CommandError, Store};
use crate::admin::progress::Progress;
use cmsl_base::thread;
use cmsl_base::wire::Part;
use cmsl_client::blob::{Command, Edit, Failure, Layout, Query, Reply, STREAM_READ_BYTES};
use cmsl_client::contact::Contact;
use cmsl_client::{BlobError, BlobId, CallError, Client, keep_freed_buffers};
use cmsl_object::blob_error_text;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

/// A transfer fails once the store has been unavailable for this long.
const PATIENCE: Duration = Duration::from_secs(45);

/// Number of chunks that `get` reads at once.
const READERS: usize = 2;

/// Returns the file or a standard stream, with its name for messages.
fn open<'a>(
    file: Option<&'a Path>,
    open: impl FnOnce(&Path) -> io::Result<File>,
    stream: impl AsFd,
    name: &'a str,
) -> Result<(File, &'a Path), CommandError> {
    let path = file.unwrap_or(Path::new(name));
    let opened = file.map_or_else(|| stream.as_fd().try_clone_to_owned().map(File::from), open);
    Ok((opened.map_err(in_file(path))?, path))
}

fn in_file(path: &Path) -> impl Fn(io::Error) -> CommandError {
    |error| CommandError::File(path.to_owned(), error)
}

/// Returns the name under which a file is written until it is complete, or `None` for a device, a pipe or a link.
fn partial_file(path: &Path) -> Option<PathBuf> {
    let is_plain = path.symlink_metadata().map_or(true, |it| it.is_file());
    is_plain.then(|| path.with_file_name(format!("cmsl-blob-{}.part", std::process::id())))
}

fn length_of(pieces: &[Part]) -> usize {
    pieces.iter().map(|piece| piece.len()).sum()
}

/// Reads a file in chunks that end at the boundaries of stripes. The last chunk is empty.
fn chunks_of(file: File, layout: Layout) -> io::Result<Receiver<io::Result<Vec<u8>>>> {
    let (sender, chunks) = sync_channel(0);
    let (length, mut is_over) = (layout.chunk_at(0), false);
    let mut next = move || {
        let mut chunk = Vec::with_capacity(length);
        // A terminal would wait for a second end of input.
        let count = (&file)
            .take(if is_over { 0 } else { length as u64 })
            .read_to_end(&mut chunk)?;
        is_over = count < length;
        Ok(chunk)
    };
    thread::spawn("read", move || while sender.send(next()).is_ok() {})?;
    Ok(chunks)
}

impl Store {
    /// Writes a draft, which disappears by itself if the command does not finish.
    pub(super) fn put(&self, name: &str, file: Option<&Path>) -> Result<(), CommandError> {
        let (file, path) = open(file, |path| File::open(path), io::stdin(), "standard input")?;
        let epoch = self.with(|client| client.open_epoch(self.id, false))?;
        let put = self.write_draft(file, path, epoch).and_then(|blob| {
            let name = name.to_owned();
            self.patiently(|client| {
                client.blob_command(
                    self.id,
                    &Command::Publish {
                        blob,
                        name: name.clone(),
                    },
                )
            })
        });
        let _ = self.command(&Command::CloseEpoch {
            epoch,
            is_pin: false,
        });
        put.map(drop)
    }

    /// Returns the number of the draft.
    fn write_draft(&self, file: File, path: &Path, epoch: u64) -> Result<u64, CommandError> {
        let abandoned = || {
            CommandError::Refused("the command was held up for too long, and the store has dropped its data; try again".to_owned())
        };
        let number = self
            .command(&Command::Draft(epoch))?
            .number()
            .ok_or_else(abandoned)?;
        let blob = BlobId {
            store: self.id,
            number,
        };
        let (mut size, layout) = self.with(|client| client.blob_shape(blob))?;
        let about = file.metadata().ok().filter(|about| about.is_file());
        let mut progress = Progress::new(about.map(|about| about.len()));
        let chunks = chunks_of(file, layout).map_err(in_file(path))?;
        let (interval, mut renewed) = (layout.epoch_timeout / 20, Instant::now());
        loop {
            let chunk = chunks.recv_timeout(interval);
            if renewed.elapsed() >= interval {
                if self
                    .patiently(|client| client.blob_command(self.id, &Command::RenewEpoch(epoch)))?
                    == Reply::Conflict
                {
                    return Err(abandoned());
                }
                renewed = Instant::now();
            }
            let chunk = match chunk {
                Ok(chunk) => chunk.map_err(in_file(path))?,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(in_file(path)(io::ErrorKind::Interrupted.into()));
                }
            };
            let length = chunk.len();
            if length == 0 {
                return Ok(number);
            }
            // Unlike an append, this write can be repeated after an unknown outcome.
            let edit = Edit::Write(size, chunk.into());
            self.patiently(|client| client.edit_blob(blob, &edit, self.coder))?;
            size += length as u64;
            progress.add(length);
        }
    }

    pub(super) fn get(
        &self,
        cluster: &Contact,
        name: &str,
        file: Option<&Path>,
    ) -> Result<(), CommandError> {
        let (store, number) = (
            self.id,
            self.query(&Query::Find(name.to_owned()), Reply::number)?,
        );
        let blob = BlobId { store, number };
        let size = self.with(|client| client.blob_size(blob))?;
        let Some((path, partial)) = file.and_then(|path| Some((path, partial_file(path)?))) else {
            let output = open(
                file,
                |path| File::create(path),
                io::stdout(),
                "standard output",
            )?;
            return self.copy(cluster, blob, size, &output.0, output.1);
        };
        let file = File::create_new(&partial).map_err(in_file(path))?;
        let kept = path
            .metadata()
            .map_or(Ok(()), |old| file.set_permissions(old.permissions()));
        let copied = (kept.map_err(in_file(path)))
            .and_then(|()| self.copy(cluster, blob, size, &file, path))
            .and_then(|()| {
                (file.sync_data().and_then(|()| fs::rename(&partial, path))).map_err(in_file(path))
            });
        copied.inspect_err(|_| drop(fs::remove_file(&partial)))
    }

    fn copy(
        &self,
        cluster: &Contact,
        blob: BlobId,
        size: u64,
        mut file: &File,
        path: &Path,
    ) -> Result<(), CommandError> {
        let mut progress = (!file.is_terminal()).then(|| Progress::new(Some(size)));
        keep_freed_buffers();
        let reader = |first| {
            Self {
                connector: cluster.connector(),
                ..*self
            }
            .read_chunks(blob, size, first)
        };
        let readers = (0..READERS)
            .map(reader)
            .collect::<io::Result<Vec<_>>>()
            .map_err(in_file(path))?;
        for (_, reader) in (0..size)
            .step_by(STREAM_READ_BYTES)
            .zip(readers.iter().cycle())
        {
            let chunk = reader
                .recv()
                .unwrap_or_else(|why| Err(why.to_string()))
                .map_err(CommandError::Refused)?;
            match chunk.iter().try_for_each(|piece| file.write_all(piece)) {
                // The reader of a pipe, such as `head`, has seen enough.
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => break,
                written => written.map_err(in_file(path))?,
            }
            progress.iter_mut().for_each(|it| it.add(length_of(&chunk)));
        }
        Ok(())
    }

    /// Starts a thread that reads the chunk with the number `first`, and then one in every `READERS`.
    fn read_chunks(
        self,
        blob: BlobId,
        size: u64,
        first: usize,
    ) -> io::Result<Receiver<Result<Vec<Part>, String>>> {
        let (sender, chunks) = sync_channel(1);
        let read = move |offset: u64| {
            let length = usize::try_from(size - offset)
                .map_or(STREAM_READ_BYTES, |it| it.min(STREAM_READ_BYTES));
            match self.patiently(|client| client.read_pieces(blob, offset, length, self.coder)) {
                Ok(chunk) if length_of(&chunk) < length => {
                    Err("the blob was cut off while it was read".to_owned())
                }
                chunk => chunk.map_err(|why| why.to_string()),
            }
        };
        let offsets = (0..size)
            .step_by(STREAM_READ_BYTES)
            .skip(first)
            .step_by(READERS);
        thread::spawn("read", move || {
            offsets.map(read).try_for_each(|it| sender.send(it)).is_ok()
        })?;
        Ok(chunks)
    }

    /// Repeats an idempotent operation while too few hosts are available.
    fn patiently<T>(
        &self,
        operation: impl Fn(&mut Client) -> Result<T, BlobError>,
    ) -> Result<T, CommandError> {
        let started = Instant::now();
        self.with(|client| {
            loop {
                let tried = Instant::now();
                match operation(client) {
                    // A failure that comes at once is final: the store was deleted, or the data is lost.
                    Err(
                        error @ (BlobError::Failed(Failure::Unavailable(_))
                        | BlobError::Call(
                            CallError::ServerFailed(_) | CallError::OutcomeUnknown { .. },
                        )),
                    ) if started.elapsed() < PATIENCE
                        && tried.elapsed() > Duration::from_secs(1) =>
                    {
                        let why = blob_error_text(error);
                        let _ = writeln!(io::stderr(), "kernel blob: {why}; trying again");
                    }
                    done => return done,
                }
            }
        })
    }
}
