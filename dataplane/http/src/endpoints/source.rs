//! Code as documents: one element that has the text as its content.

use crate::limits::{ENDPOINT_NAME_BYTES_MAX, LISTED_SOURCES_MAX};
use crate::parameters::{quoted, wrong_value};
use crate::services::Services;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{GetDocumentRequest, GetDocumentResponse, ListDocumentsRequest, ListDocumentsResponse};
use phoenixmldb_types::Code;
use phoenixmldb_types::xquery_module::{self, ENDPOINTS_CONTAINER, MODULES_CONTAINER};
use phoenixmldb_xdm::axes::{Axis, NodeTest, step};
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::{EventSink, Node, ParseOptions, QName, SinkError, parse_xml};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;

const ENDPOINT_ENDING: &str = ".xq";

const APPLICATION_ENDING: &str = ".app";

const APPROVALS: &str = "approvals";
const FILE_APPROVALS: &str = "file-approvals";

/// What a document stores, with its name or namespace.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum SourceId {
    Application(String),
    Endpoint(String),
    Module(String),
}

pub(crate) type Sources = BTreeMap<SourceId, Arc<Source>>;

fn is_name(name: &str) -> bool {
    name.len() <= ENDPOINT_NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || matches!(character, '-' | '_'))
}

fn checked_name(name: &str) -> Result<String, Problem> {
    let expected = "up to 128 letters, digits, hyphens and underscores, beginning with a letter or digit";
    if is_name(name) { Ok(name.to_owned()) } else { Err(wrong_value("name", name, expected)) }
}

impl SourceId {
    pub(crate) fn application(name: &str) -> Result<Self, Problem> {
        checked_name(name).map(Self::Application)
    }

    pub(crate) fn endpoint(name: &str) -> Result<Self, Problem> {
        checked_name(name).map(Self::Endpoint)
    }

    pub(crate) fn module(namespace: &str) -> Result<Self, Problem> {
        xquery_module::document_of(namespace).map_err(|_| wrong_value("namespace", namespace, "a shorter URI"))?;
        Ok(Self::Module(namespace.to_owned()))
    }

    /// `None`: the document stores no code.
    pub(crate) fn of_document(container: &str, document: &str) -> Option<Self> {
        let id = if container == MODULES_CONTAINER {
            Self::module(&xquery_module::namespace_of(document)?)
        } else if let Some(name) = document.strip_suffix(APPLICATION_ENDING) {
            Self::application(name)
        } else {
            Self::endpoint(document.strip_suffix(ENDPOINT_ENDING)?)
        };
        id.ok().filter(|id| id.document() == document)
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Application(_) => "application",
            Self::Endpoint(_) => "endpoint",
            Self::Module(_) => "module",
        }
    }

    pub(crate) fn name(&self) -> &str {
        let (Self::Application(name) | Self::Endpoint(name) | Self::Module(name)) = self;
        name
    }

    pub(crate) fn container(&self) -> &'static str {
        match self {
            Self::Application(_) | Self::Endpoint(_) => ENDPOINTS_CONTAINER,
            Self::Module(_) => MODULES_CONTAINER,
        }
    }

    pub(crate) fn document(&self) -> String {
        match self {
            Self::Application(name) => format!("{name}{APPLICATION_ENDING}"),
            Self::Endpoint(name) => format!("{name}{ENDPOINT_ENDING}"),
            Self::Module(namespace) => {
                xquery_module::document_of(namespace).map(|it| it.to_string()).unwrap_or_default()
            }
        }
    }

    pub(crate) fn not_found(&self) -> Problem {
        Problem::new(Code::DocumentNotFound, format!("the {} {} does not exist", self.kind(), quoted(self.name())))
            .help(format!("GET /v1/{0}s and phoenixmldb-cluster {0} ls list the {0}s", self.kind()))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) text: Arc<str>,
    pub(crate) digest: [u8; 32],
    /// 0 until it is stored.
    pub(crate) version: u64,
    pub(crate) modified_ms: u64,
    /// The approvals of the endpoints that depend on it and have a role.
    pub(crate) approvals: Vec<String>,
    /// In the record of an application: the approvals of its files, which also show for which roles its stylesheets and
    /// modules were approved.
    pub(crate) file_approvals: BTreeMap<String, String>,
}

impl Source {
    pub(crate) fn new(text: &str) -> Self {
        let digest = Sha256::digest(text).into();
        let (approvals, file_approvals) = Default::default();
        Self { text: text.into(), digest, version: 0, modified_ms: 0, approvals, file_approvals }
    }

    /// A document that is not XML has no text, so that it fails to compile like any other faulty code.
    fn of_document(found: &GetDocumentResponse) -> Self {
        let info = found.document.clone().unwrap_or_default();
        let tree = parse_xml(&found.content, &ParseOptions::default()).ok();
        let mut source = Self::new(tree.as_ref().map_or("", |tree| tree.string_value(0)));
        if let Some(tree) = tree.filter(|tree| tree.size(0) > 0) {
            let mut attributes = Vec::new();
            step(&tree, 1, Axis::Attribute, NodeTest::Any, &mut attributes);
            for attribute in attributes.into_iter().map(|pre| Node { tree: tree.clone(), pre }) {
                let words = attribute.string_value().split_whitespace();
                match attribute.name().map(|name| name.local.as_str()) {
                    Some(APPROVALS) => source.approvals = words.map(str::to_owned).collect(),
                    Some(FILE_APPROVALS) => {
                        let pairs = words.filter_map(|word| word.split_once('='));
                        source.file_approvals = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
                    }
                    _ => {}
                }
            }
        }
        Self { version: info.version, modified_ms: info.modified_ms, ..source }
    }

    pub(crate) fn to_document(&self, id: &SourceId) -> Result<String, Problem> {
        let mut writer = XmlWriter::default();
        let mut write = || {
            writer.start_element(&QName::local(id.kind()))?;
            let attribute = if matches!(id, SourceId::Module(_)) { "namespace" } else { "name" };
            writer.attribute(&QName::local(attribute), id.name(), false)?;
            if !self.approvals.is_empty() {
                writer.attribute(&QName::local(APPROVALS), &self.approvals.join(" "), false)?;
            }
            if !self.file_approvals.is_empty() {
                let pairs = Vec::from_iter(self.file_approvals.iter().map(|(key, value)| format!("{key}={value}")));
                writer.attribute(&QName::local(FILE_APPROVALS), &pairs.join(" "), false)?;
            }
            writer.text(&self.text)?;
            writer.end_element()
        };
        write().map_err(|error: SinkError| Problem::invalid(error.to_string()))?;
        Ok(writer.into_text())
    }
}

/// The container is created with its first document, so a missing container means a missing document.
pub(crate) fn is_missing(problem: &Problem) -> bool {
    matches!(problem.error.code, Code::ContainerNotFound | Code::DocumentNotFound)
}

pub(crate) async fn read(services: &Services, id: &SourceId, at: Option<u64>) -> Result<Option<Source>, Problem> {
    let container = id.container().to_owned();
    let request = GetDocumentRequest { container, name: id.document(), at_timestamp: at, ..Default::default() };
    match services.get_document(request).await.map_err(Problem::from) {
        Err(problem) if is_missing(&problem) => Ok(None),
        found => Ok(Some(Source::of_document(found?.get_ref()))),
    }
}

/// A page of documents, in name order. A missing container has none.
pub(crate) async fn list_page(
    services: &Services,
    request: ListDocumentsRequest,
) -> Result<ListDocumentsResponse, Problem> {
    let request = ListDocumentsRequest { page_size: LISTED_SOURCES_MAX, ..request };
    match services.list_documents(request).await.map_err(Problem::from) {
        Err(problem) if is_missing(&problem) => Ok(ListDocumentsResponse::default()),
        page => Ok(page?.into_inner()),
    }
}

/// All pages as one. They are read from one snapshot.
pub(crate) async fn list_all(
    services: &Services,
    request: ListDocumentsRequest,
    documents_max: usize,
) -> Result<ListDocumentsResponse, Problem> {
    let mut all = list_page(services, request.clone()).await?;
    while !all.next_page_token.is_empty() {
        if all.documents.len() >= documents_max {
            let message = format!("the container {} has more than {documents_max} documents", request.container);
            return Err(Problem::new(Code::Refused, message).help("delete the documents that are no longer used"));
        }
        let page = ListDocumentsRequest { page_token: all.next_page_token, ..request.clone() };
        let page = list_page(services, page).await?;
        all.documents.extend(page.documents);
        all.next_page_token = page.next_page_token;
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_survives_its_document() {
        let id = SourceId::module("urn:a&b").unwrap();
        let (approvals, file_approvals) = (vec!["x".into(), "y".into()], [("approval:a".into(), "b==".into())].into());
        let source = Source { approvals, file_approvals, ..Source::new("1 < 2\r\n") };
        let found = GetDocumentResponse { content: source.to_document(&id).unwrap().into(), ..Default::default() };
        let read = Source::of_document(&found);
        assert_eq!((read.digest, read.approvals), (source.digest, source.approvals));
        assert_eq!(read.file_approvals, source.file_approvals);
        for id in [id, SourceId::endpoint("a").unwrap(), SourceId::application("a").unwrap()] {
            assert_eq!(SourceId::of_document(id.container(), &id.document()), Some(id));
        }
        assert_eq!(SourceId::of_document(ENDPOINTS_CONTAINER, "a.b.xq"), None);
    }
}
