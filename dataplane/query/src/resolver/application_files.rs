//! The files of an application, which its endpoints read through `file:` URIs. These methods block the query's thread.

use crate::resolver::reader::{ClusterReader, Fetched};
use parking_lot::Mutex;
use phoenixmldb_access::Call;
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_types::xquery_module::STATIC_CONTAINER;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::{Node, ParseOptions, parse_xml};
use phoenixmldb_xquery::approval::UNAPPROVED_CODE;
use phoenixmldb_xquery::basex::file_path;
use ring::digest::{SHA256, digest};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::time::Instant;

pub(crate) struct ApplicationFiles {
    /// The name of the document with the content of each file.
    pub(crate) documents: Arc<BTreeMap<String, String>>,
    /// By URI, because `fn:doc` is stable.
    parsed: Mutex<HashMap<String, Node>>,
}

/// A document of this container never changes, so it need not be read in the query's snapshot.
async fn fetch(reader: &ClusterReader, document: &str) -> Fetched<Option<Vec<u8>>> {
    // The files belong to the code, which a caller may run without being allowed to read it.
    let coordinator = reader.coordinator.for_call(&Call::unrestricted());
    let deadline = reader.scope.deadline;
    let limit = deadline.saturating_duration_since(Instant::now());
    let found = coordinator
        .get_document(STATIC_CONTAINER, document, coordinator.default_consistency(), None, true, limit)
        .await?;
    let Some((info, Some(content))) = found.document else { return Ok(None) };
    phoenixmldb_memory::expect(info.stored.bytes)?;
    coordinator.whole(&info, content, deadline).await?.to_binary().map(Some).map_err(unreadable)
}

impl ApplicationFiles {
    pub(crate) fn new(documents: Arc<BTreeMap<String, String>>) -> Self {
        Self { documents, parsed: Mutex::default() }
    }

    /// The name of a file's document, which contains the hash of its content.
    pub(crate) fn revision(&self, uri: &str) -> Option<String> {
        self.documents.get(&file_path(uri)?).cloned()
    }

    /// Fails with `code` if there is no such file.
    pub(crate) fn bytes(&self, reader: &ClusterReader, uri: &str, code: &'static str) -> Result<Vec<u8>> {
        let missing = || {
            fail(code, format!("the application has no file {}; add it to its folder, and deploy again", quoted(uri)))
        };
        let document = self.revision(uri).ok_or_else(missing)?;
        let fetched = reader.runtime.block_on(Box::pin(fetch(reader, &document)));
        let bytes = fetched.map_err(|error| reader.query_error(error))?.ok_or_else(missing)?;
        // The approval of the files covers their hashes, and anybody who may write the container can replace a document.
        if !document.ends_with(&hex::encode(digest(&SHA256, &bytes))) {
            let message = format!(
                "the file {} has been replaced since it was deployed; delete {STATIC_CONTAINER}/{document}, and \
                 deploy again",
                quoted(uri)
            );
            return Err(fail(UNAPPROVED_CODE, message));
        }
        Ok(bytes)
    }

    pub(crate) fn document(&self, reader: &ClusterReader, uri: &str) -> Result<Node> {
        if let Some(known) = self.parsed.lock().get(uri) {
            return Ok(known.clone());
        }
        let options = ParseOptions { document_uri: Some(uri.into()), ..ParseOptions::default() };
        let tree = parse_xml(&self.bytes(reader, uri, "FODC0002")?, &options);
        let root =
            Node::root_of(&tree.map_err(|error| fail("FODC0002", format!("{uri} is not well-formed: {error}")))?);
        self.parsed.lock().insert(uri.to_owned(), root.clone());
        Ok(root)
    }
}
