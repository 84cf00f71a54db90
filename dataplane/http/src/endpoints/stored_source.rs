//! XQuery text as a document: one element that has the text as its content. Modules use the same form.

use crate::limits::LISTED_SOURCES_MAX;
use crate::services::Services;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{DocumentInfo, GetDocumentRequest, ListDocumentsRequest, ListDocumentsResponse};
use phoenixmldb_types::Code;
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::{EventSink, Node, ParseOptions, QName, SinkError, parse_xml};

pub(crate) struct StoredSource {
    pub(crate) text: String,
    pub(crate) version: u64,
}

/// Wraps the text in an element that has one attribute.
pub(crate) fn to_document(element: &str, attribute: &str, value: &str, text: &str) -> Result<String, Problem> {
    let mut writer = XmlWriter::default();
    let mut write = || {
        writer.start_element(&QName::local(element))?;
        writer.attribute(&QName::local(attribute), value, false)?;
        writer.text(text)?;
        writer.end_element()
    };
    write().map_err(|error: SinkError| Problem::invalid(error.to_string()))?;
    Ok(writer.into_text())
}

/// The container is created with its first document, so a missing container means a missing document.
pub(crate) fn is_missing(problem: &Problem) -> bool {
    matches!(problem.error.code, Code::ContainerNotFound | Code::DocumentNotFound)
}

pub(crate) async fn read(services: &Services, container: &str, name: String) -> Result<Option<StoredSource>, Problem> {
    let request = GetDocumentRequest { container: container.to_owned(), name, ..GetDocumentRequest::default() };
    let found = match services.documents().get_document(request).await.map_err(Problem::from) {
        Err(problem) if is_missing(&problem) => return Ok(None),
        found => found?.into_inner(),
    };
    let tree = parse_xml(&found.content, &ParseOptions::default()).map_err(|error| {
        Problem::new(Code::MalformedDocument, format!("a document in {container} does not contain a query: {error}"))
    })?;
    let text = Node::root_of(&tree).string_value().to_string();
    Ok(Some(StoredSource { text, version: found.document.map_or(0, |document| document.version) }))
}

/// A page of the documents of a container, in name order. The first page has the empty token.
pub(crate) async fn list_page(
    services: &Services,
    container: &str,
    page_token: String,
) -> Result<ListDocumentsResponse, Problem> {
    let container = container.to_owned();
    let request = ListDocumentsRequest { container, page_size: LISTED_SOURCES_MAX, page_token, ..Default::default() };
    match services.documents().list_documents(request).await.map_err(Problem::from) {
        Err(problem) if is_missing(&problem) => Ok(ListDocumentsResponse::default()),
        page => Ok(page?.into_inner()),
    }
}

/// The documents of the first page.
pub(crate) async fn list(services: &Services, container: &str) -> Result<Vec<DocumentInfo>, Problem> {
    Ok(list_page(services, container, String::new()).await?.documents)
}
