//! Completes a document whose entities are declared in a DTD that is stored beside it.
//!
//! A document must not be able to include other documents, or whoever passes on its text would disclose them. So only the files
//! of DTDs are read, and only from the document's own container.

use crate::coordinator::Coordinator;
use crate::engine::run_engine;
use crate::rules::sources::{Sources, canonical_uri};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::uris::document_uri;
use phoenixmldb_schema::limits::{BUNDLE_BYTES_MAX, BUNDLE_DOCUMENTS_MAX};
use phoenixmldb_types::{Code, boxed};
use phoenixmldb_xdm::catalog::{Catalogs, Identifier};
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::parse::{DtdFiles, parse_with_files};
use phoenixmldb_xdm::reference::join;
use phoenixmldb_xdm::self_contained::self_contained;
use phoenixmldb_xdm::{Node, ParseOptions, TreeBuilder};
use std::cell::RefCell;
use std::collections::BTreeMap;
use tokio::time::Instant;

const DTD_EXTENSIONS: [&str; 3] = ["dtd", "ent", "mod"];

/// The reads for one document, within the limits of a schema.
struct Files {
    sources: Sources,
    /// What the URIs in the container begin with.
    prefix: String,
    read: BTreeMap<String, Option<Vec<u8>>>,
    /// Counts every use of a file, because each is expanded.
    bytes: usize,
}

impl Files {
    fn read(&mut self, uri: &str) -> Option<Vec<u8>> {
        let uri = Some(uri).filter(|uri| uri.contains("://")).and_then(|uri| canonical_uri(uri).ok())?;
        if !uri.starts_with(&self.prefix) || self.read.len() >= BUNDLE_DOCUMENTS_MAX || self.bytes > BUNDLE_BYTES_MAX {
            return None;
        }
        let content = self.read.entry(uri).or_insert_with_key(|uri| self.sources.load(uri).ok()).clone()?;
        self.bytes += content.len();
        Some(content)
    }

    fn read_part_of_dtd(&mut self, uri: &str) -> Option<Vec<u8>> {
        let (_, extension) = uri.rsplit_once('.')?;
        DTD_EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known)).then(|| self.read(uri))?
    }
}

/// `None` if the stored files do not make it well-formed.
fn complete(text: &[u8], uri: &str, files: &RefCell<Files>) -> Option<Vec<u8>> {
    let catalogs = RefCell::new(Catalogs::default());
    let load = |system: &str| {
        let content = files.borrow_mut().read_part_of_dtd(&join(uri, system)).ok_or_else(String::new)?;
        decode_text(&content, None).map_err(|error| error.message)
    };
    let locate = |wanted: Identifier<'_>| {
        let mut files = files.borrow_mut();
        if files.read_part_of_dtd(&join(uri, wanted.uri)).is_some() {
            return None;
        }
        catalogs.borrow_mut().resolve(wanted, &[uri], &mut |catalog| files.read(catalog)).ok().flatten()
    };
    let mut builder = TreeBuilder::new(None);
    parse_with_files(text, &ParseOptions::default(), &mut builder, DtdFiles { load: &load, locate: &locate }).ok()?;
    Some(self_contained(&Node::root_of(&builder.finish())))
}

impl Coordinator {
    /// The text of a document with the entities and attribute defaults of its stored DTD applied. `None` if the caller can read
    /// no such DTD.
    #[boxed]
    pub(crate) async fn with_stored_dtd(
        &self,
        container: &str,
        name: &str,
        text: Vec<u8>,
        deadline: Instant,
    ) -> Result<Option<Vec<u8>>, CoordinatorError> {
        let limit = deadline.saturating_duration_since(Instant::now());
        let slot = self.admit("put", limit).await?;
        let sources = Sources::new(self, BTreeMap::new(), self.now(limit).await?, deadline);
        let files = Files { sources, prefix: document_uri(container, ""), read: BTreeMap::new(), bytes: 0 };
        let uri = document_uri(container, name);
        run_engine(move || {
            let _slot = slot;
            let files = RefCell::new(files);
            let completed = complete(&text, &uri, &files);
            let failure = files.into_inner().sources.failure.filter(|error| error.code() != Code::PermissionDenied);
            failure.map_or(Ok(completed), Err)
        })
        .await?
    }
}
