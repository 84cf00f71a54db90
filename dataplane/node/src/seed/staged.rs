//! The blocks of a backup's documents, in a temporary database from which they are looked up by digest.

use super::outline::digest;
use bytes::Bytes;
use phoenixmldb_engine::RocksEngine;
use phoenixmldb_store::{Batch, Cf, EncodedDocument, Kv, KvError};
use phoenixmldb_types::MediaType;
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::pieces::PieceParser;
use std::path::Path;
use tempfile::TempDir;

/// Dropping it removes the database.
pub(crate) struct StagedBlocks {
    // Declared first, so that it is closed before its directory is removed.
    kv: RocksEngine,
    _directory: TempDir,
}

impl StagedBlocks {
    /// Creates an empty database below `parent`.
    pub(super) fn create(parent: &Path) -> Result<Self, KvError> {
        let directory = std::fs::create_dir_all(parent).and_then(|()| tempfile::tempdir_in(parent));
        let directory = directory.map_err(|error| KvError::Database {
            what: "creating a staging directory",
            reason: format!("{}: {error}", parent.display()),
        })?;
        Ok(Self { kv: RocksEngine::open(directory.path())?, _directory: directory })
    }

    /// Encodes a document as a put does, and stores its blocks. Of a document that does not parse, some blocks may be
    /// stored; the leader sends whatever is missing.
    pub(crate) fn add_document(
        &self,
        media_type: Option<MediaType>,
        pieces: &mut dyn FnMut() -> Option<Vec<u8>>,
    ) -> Result<(), KvError> {
        let mut stored = Ok(());
        let mut store = |block: Vec<u8>| {
            if stored.is_ok() {
                let mut batch = Batch::default();
                batch.put(Cf::Block, digest(&block).to_be_bytes().to_vec(), block);
                stored = self.kv.write(batch);
            }
        };
        if let Some(media_type) = media_type {
            EncodedDocument::from_binary_pieces(std::iter::from_fn(pieces), media_type, &mut store);
            return stored;
        }
        let options = ParseOptions { has_stored_doctype: true, ..ParseOptions::default() };
        let parsed =
            PieceParser::open(pieces, &options).and_then(|parser| EncodedDocument::from_pieces(parser, &mut store));
        if parsed.is_err() {
            // The error would quote the document.
            tracing::debug!("a document of the backup cannot be staged");
        }
        stored
    }

    /// The block for each digest, if it is staged.
    pub(super) fn get(&self, digests: &[u64]) -> Result<Vec<Option<Bytes>>, KvError> {
        let view = self.kv.snapshot();
        digests.iter().map(|digest| view.get(Cf::Block, &digest.to_be_bytes())).collect()
    }
}
