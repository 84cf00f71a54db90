//! Backups of a cluster. [`take`] writes them, [`storage`] finds and opens them, and [`restore`] and [`restore_node`] put
//! them back. With [`tasks`] they have the nodes do that in parallel, each as a [`worker`]. These report through the errors and the observer of [`job`], and print nothing.
//!
//! The other modules define the format: a tar archive with the documents of a cluster at one timestamp.
//!
//! ```text
//! documents-00000001.ndjson.zst    documents of a container, one JSON object in each line
//! documents-00000002.ndjson.zst    the next ones
//! manifest.json                    cluster, timestamp, containers, and the SHA-256 of each file before
//! manifest.json.sha256             the SHA-256 of the manifest
//! ```
//!
//! An archive can be written to a pipe, and is read from a file, in memory that does not depend on the size of its
//! documents. Its files never become files on a disk, so their names
//! cannot lead anywhere. `tar`, `zstd`, `sha256sum` and `jq` read it too.
//!
//! | file | what |
//! |---|---|
//! | [`manifest`] | what an archive holds |
//! | [`document`] | a line of the documents |
//! | [`content`] | a document that is read, with its content in memory or as a stream |
//! | `long_line` | reads a line that is too long for memory |
//! | `part` | reads one file of documents |
//! | [`layers`] | reads the documents and the history of a container |
//! | [`mod@write`] | writes an archive |
//! | [`earlier`] | what a backup has already, so that only changes are added |
//! | `entries` | finds the files of an archive |
//! | `files` | ranges of a shared file, and temporary files |
//! | [`read`] | opens an archive |
//! | [`volume`] | the archives that hold the documents of a backup which the nodes have written |
//! | [`chain`] | joins a full backup and its incremental ones |
//! | `input` | where an archive is read from |
//! | [`encryption`] | whole archives in the `age` format |
//! | [`repository`] | dated archives, their chains and their retention |
//! | [`secrets`] | users, roles and keys, encrypted with a passphrase |
//! | [`error`] | why an archive is refused |
//! | `job` | what backups, restores, imports and exports share |
//! | `restore` | puts the documents of a backup into an empty cluster, or one container into a running one |
//! | `restore_node` | the steps that rebuild a node, or shards that have lost data, from a backup of the same cluster |
//! | `storage` | finds, opens and checks archives in directories, buckets and pipes |
//! | `take` | takes backups |
//! | `tasks` | runs one task for each volume of a backup |
//! | `worker` | the side of a node |

#![allow(missing_docs)] // In the modules of the format, most comments would only repeat a name.

pub mod chain;
pub mod content;
pub mod document;
pub mod earlier;
pub mod encryption;
mod entries;
pub mod error;
mod files;
mod input;
pub mod layers;
pub mod limits;
mod long_line;
pub mod manifest;
mod part;
pub mod read;
pub mod repository;
pub mod secrets;
pub mod volume;
pub mod write;

#[warn(missing_docs)]
pub mod job;
#[warn(missing_docs)]
pub mod restore;
#[warn(missing_docs)]
pub mod restore_node;
#[warn(missing_docs)]
pub mod storage;
#[warn(missing_docs)]
pub mod take;
#[warn(missing_docs)]
pub mod tasks;
#[warn(missing_docs)]
pub mod worker;

pub use content::{Content, Entry};
pub use document::Document;
pub use earlier::{Earlier, Version};
pub use error::{BackupError, EMPTY_FILE};
pub use input::Input;
pub use manifest::{Configuration, Container, Manifest, Since, Source};
pub use read::Archive;
pub use secrets::Secrets;
pub use write::Writer;

use sha2::{Digest, Sha256};
use std::io::{self, Read};

/// The SHA-256 of these bytes, as `sha256sum` prints it.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// The SHA-256 of everything that a reader returns, in hexadecimal.
pub fn sha256_of(mut reader: impl Read) -> io::Result<String> {
    let mut hash = Sha256::new();
    let mut buffer = Vec::new();
    while reader.by_ref().take(limits::CHUNK_BYTES).read_to_end(&mut buffer)? > 0 {
        hash.update(&buffer);
        buffer.clear();
    }
    Ok(hex::encode(hash.finalize()))
}

/// Measures what is written, because neither a pipe nor an upload can be read back.
pub struct Measured<W> {
    output: W,
    bytes: u64,
    hash: Sha256,
}

impl<W> Measured<W> {
    pub fn new(output: W) -> Self {
        Self { output, bytes: 0, hash: Sha256::new() }
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn sha256(&self) -> String {
        hex::encode(self.hash.clone().finalize())
    }
}

impl<W: io::Write> io::Write for Measured<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.output.write(bytes)?;
        self.bytes += written as u64;
        self.hash.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}
