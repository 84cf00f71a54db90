//! What a query that runs as an HTTP endpoint shares with its host: its code and its request.

use crate::approval::Subject;
pub use crate::session_change::{SessionChange, SessionEdit};
use phoenixmldb_xdm::{Node, NodeKind, Tree};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Namespace of the EXPath elements within `rest:response`, bound to `http`.
pub const HTTP_NAMESPACE: &str = "http://expath.org/ns/http-client";
/// Namespace of the EXQuery functions that read the request, bound to `request`.
pub const REQUEST_NAMESPACE: &str = "http://exquery.org/ns/request";
/// Namespace of the functions that build responses, bound to `web`. It is that of BaseX, so that ported imports work.
pub const WEB_NAMESPACE: &str = "http://basex.org/modules/web";

/// The code of the error with which a run is refused because its [`EndpointCode`] has been replaced.
pub const OUTDATED_CODE: &str = "PXEP0001";

/// The error code of a `rest:response` that cannot be sent.
pub const INVALID_RESPONSE: &str = "PXEP0002";

/// An HTTP request as a query sees it. It has no credentials.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// In upper case.
    pub method: String,
    /// Percent-encoded, with the prefix of a proxy.
    pub path: String,
    /// The query string, without the question mark.
    pub query: Option<String>,
    /// The root of the application, as an absolute path with a final slash.
    pub base_path: String,
    /// The parameters of the URL, followed by the text fields of a form.
    pub parameters: Vec<(String, String)>,
    /// With names in lower case.
    pub headers: Vec<(String, String)>,
    /// With decoded values.
    pub cookies: Vec<(String, String)>,
    /// The scheme and the authority that the client has addressed.
    pub origin: String,
    /// The IP address of the client; empty if it is unknown.
    pub client_address: String,
    /// Identifies the visitor's session, or the one that a change would begin. Empty unless the code uses sessions.
    pub session_id: String,
    /// Identifies the session that would begin after that one is closed.
    pub next_session_id: String,
    /// The text that an earlier request has saved.
    pub session: Option<String>,
    /// The media type with which the host serves a file of this name.
    pub media_type_of: Option<fn(&str) -> Option<&'static str>>,
}

/// A version of a document that stores code.
#[derive(Clone, Debug)]
pub struct CodeVersion {
    /// The container of the document.
    pub container: String,
    /// The name of the document.
    pub document: String,
    /// Its commit timestamp.
    pub version: u64,
}

/// The modules of an endpoint, all from one snapshot, so that a request never mixes two deployments.
#[derive(Debug, Default)]
pub struct EndpointCode {
    /// Identifies the texts of all modules.
    pub digest: [u8; 32],
    /// The texts by namespace.
    pub modules: BTreeMap<String, Arc<str>>,
    /// The documents that the code was read from.
    pub versions: Vec<CodeVersion>,
    /// The files that it may read: the document in the container of static files for each `APPLICATION/PATH`.
    pub files: Option<Arc<BTreeMap<String, String>>>,
    /// Those files with their approvals.
    pub files_subject: Option<Arc<Subject>>,
}

/// One call of an endpoint.
#[derive(Debug)]
pub struct Invocation {
    /// What the query imports.
    pub code: Arc<EndpointCode>,
    /// The code was read before the request arrived, so its versions have to be verified.
    pub may_be_outdated: bool,
    /// The caller needs the permission to import the modules.
    pub imports_as_caller: bool,
    /// Several items are an error in a JSON response. A main module writes one per line instead.
    pub needs_single_json: bool,
    /// What the functions of the namespace `request` return.
    pub request: Request,
    /// Set by the last evaluation, so that a retried transaction changes the session once.
    pub session_change: Mutex<SessionChange>,
}

impl Invocation {
    /// The edits since the last call.
    pub fn take_session_change(&self) -> SessionChange {
        std::mem::take(&mut *self.session_change.lock().unwrap_or_else(std::sync::PoisonError::into_inner))
    }
}

/// Marks a tree whose root, or the last child element of whose document node, is a `rest:response` that code has
/// constructed. Whoever stores or sends a document must not control the response, however the code copies it.
struct OwnResponse {
    /// The tree before it was marked, whose owner may account for its memory.
    _unmarked: Arc<Tree>,
}

/// Lets a new tree control a response, if `is_own_response`.
pub(crate) fn marked(tree: Arc<Tree>, is_own_response: bool) -> Arc<Tree> {
    if is_own_response { tree.handle(None, Some(Arc::new(OwnResponse { _unmarked: tree.clone() }))) } else { tree }
}

/// Whether a node is a `rest:response` that code has constructed, or a document node around one.
pub(crate) fn is_own_response(node: &Node) -> bool {
    let tree = &node.tree;
    let is_last_of_document = || {
        tree.kind(0) == NodeKind::Document
            && tree.parent(node.pre) == Some(0)
            && (node.pre + tree.size(node.pre) + 1..tree.len()).all(|row| tree.kind(row) != NodeKind::Element)
    };
    tree.owner().is_some_and(|owner| owner.is::<OwnResponse>()) && (node.pre == 0 || is_last_of_document())
}
