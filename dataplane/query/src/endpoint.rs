//! What is different about a query that runs as an HTTP endpoint: its modules come with the request, and its result can
//! begin with the head of the response.

use crate::coordinator::QueryCoordinator;
use crate::request::QueryRequest;
use phoenixmldb_access::Call;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::serialize::{Method, Parameters};
use phoenixmldb_xdm::{Item, NodeKind, Sequence};
use phoenixmldb_xquery::web::{CodeVersion, Invocation, OUTDATED_CODE};
use phoenixmldb_xquery::web_response::{ResponseHead, is_json_document};
use tokio::time::Instant;

impl QueryCoordinator {
    /// Errors: the caller may not import the modules, or the code has been replaced since the node read it.
    pub(crate) async fn check_invocation(
        &self,
        invocation: &Invocation,
        request: &QueryRequest,
        deadline: Instant,
    ) -> std::result::Result<(), CoordinatorError> {
        if invocation.imports_as_caller && !invocation.code.modules.is_empty() {
            self.check_may_import()?;
        }
        if !invocation.may_be_outdated {
            return Ok(());
        }
        // The caller may run the code without being allowed to read it.
        let reader = &self.for_call(&Call::unrestricted());
        let limit = deadline.saturating_duration_since(Instant::now());
        let check = async |CodeVersion { container, document, version }: &CodeVersion| {
            let found =
                match reader.get_document(container, document, request.consistency, request.at, false, limit).await {
                    Err(CoordinatorError::ContainerNotFound { .. }) => None,
                    found => found?.document,
                };
            if found.is_some_and(|(info, _)| info.stored.version.0 == *version) {
                return Ok(());
            }
            let message = "the code of the endpoint has changed".to_owned();
            Err(CoordinatorError::Query {
                code: OUTDATED_CODE.to_owned(),
                message,
                place: None,
                module: None,
                cause: None,
            })
        };
        let mut checks = Vec::new();
        for version in &invocation.code.versions {
            checks.push(check(version));
        }
        futures::future::try_join_all(checks).await.map(drop)
    }
}

impl QueryRequest {
    pub(crate) fn needs_single_json(&self) -> bool {
        self.invocation.as_ref().is_some_and(|invocation| invocation.needs_single_json)
    }
}

pub(crate) fn is_single_json(parameters: &Parameters) -> bool {
    is_json_document(parameters.method.name(), parameters.media_type.as_deref())
}

/// Whether the parameters require a root element, so that a processing instruction cannot be serialized by itself.
pub(crate) fn needs_root(parameters: &Parameters) -> bool {
    matches!(parameters.method, Method::Xml | Method::Xhtml)
        && (parameters.standalone.is_some() || parameters.doctype_system.is_some())
}

/// Whether the items of a result can be serialized only together.
pub(crate) fn is_one_document(result: &Sequence, parameters: &Parameters) -> bool {
    let is_beside_root =
        |item: Item| item.as_node().is_some_and(|node| !matches!(node.kind(), NodeKind::Element | NodeKind::Document));
    needs_root(parameters) && result.iter().any(is_beside_root)
}

pub(crate) fn not_single() -> Box<phoenixmldb_xdm::Error> {
    fail("SERE0023", "a JSON response must be a single item: return the items within an array")
}

/// Takes the `rest:response` element from the beginning of a result, and applies its serialization parameters.
pub(crate) fn take_head(
    result: &mut Sequence,
    parameters: &mut Parameters,
    needs_single_json: bool,
) -> Result<Option<ResponseHead>> {
    let head = result.first().map(|first| ResponseHead::of(&first, parameters)).transpose()?.flatten();
    if head.is_some() {
        *result = result.slice(1, result.len());
    }
    if needs_single_json && result.len() > 1 && is_single_json(parameters) {
        return Err(not_single());
    }
    Ok(head)
}
