//! Everything that a handler knows about its request, apart from the body.

use crate::body::RequestBody;
use crate::endpoints::catalog::Catalog;
use crate::json;
use crate::media::{ContentType, JSON};
use crate::parameters::Parameters;
use crate::services::Services;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, Uri};
use phoenixmldb_proto::problem::Problem;
use serde::de::DeserializeOwned;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
    pub(crate) parameters: Parameters,
    pub(crate) services: Services,
    pub(crate) catalog: Arc<Catalog>,
    arguments: Vec<String>,
}

impl Context {
    pub(crate) fn new(
        head: Parts,
        arguments: Vec<String>,
        parameters: Parameters,
        services: Services,
        catalog: Arc<Catalog>,
    ) -> Self {
        Self { method: head.method, uri: head.uri, headers: head.headers, parameters, services, catalog, arguments }
    }

    pub(crate) fn with_services(&self, services: Services) -> Self {
        Self { services, ..self.clone() }
    }

    /// The same request for a document, without the parameters of its URL.
    pub(crate) fn for_document(self, container: &str, name: String) -> Self {
        Self { arguments: vec![container.to_owned(), name], parameters: Parameters::default(), ..self }
    }

    /// The container of a path below `/v1/containers`.
    pub(crate) fn container(&self) -> String {
        self.arguments.first().cloned().unwrap_or_default()
    }

    /// The last variable segment of the path: a name, a namespace or an id.
    pub(crate) fn name(&self) -> String {
        self.arguments.last().cloned().unwrap_or_default()
    }

    /// The value of a header that may occur only once.
    pub(crate) fn header(&self, name: &str) -> Result<Option<&str>, Problem> {
        let mut values = self.headers.get_all(name).iter();
        let Some(value) = values.next() else { return Ok(None) };
        if values.next().is_some() {
            return Err(Problem::invalid(format!("the header {name} is given more than once")));
        }
        let text = std::str::from_utf8(value.as_bytes());
        text.map(Some).map_err(|_| Problem::invalid(format!("the header {name} is not valid UTF-8")))
    }

    /// Reads a JSON body that may be omitted.
    pub(crate) async fn read_options<T: DeserializeOwned + Default>(
        &self,
        body: &mut RequestBody,
    ) -> Result<T, Problem> {
        let kind = ContentType::of(&self.headers);
        let text = body.read_text(&kind).await?;
        if text.is_empty() {
            return Ok(T::default());
        }
        kind.require(&self.method, &[JSON])?;
        json::parse(&text, "the request body")
    }

    /// The open transaction that the request belongs to.
    pub(crate) fn transaction(&self) -> Result<Option<String>, Problem> {
        let transaction = self.parameters.string("transaction");
        if self.parameters.flag("forUpdate")? && transaction.is_none() {
            return Err(Problem::invalid("forUpdate requires a transaction")
                .help("begin one with POST /v1/transactions, and pass its ID as the transaction parameter"));
        }
        if self.parameters.flag("forUpdate")? && self.parameters.text("transform").is_some() {
            return Err(Problem::invalid("forUpdate cannot be combined with transform")
                .help("read the document for update first, and then transform it"));
        }
        let conflicting = ["at", "consistency"].into_iter().find(|name| self.parameters.text(name).is_some());
        match conflicting.filter(|_| transaction.is_some()) {
            Some(name) => Err(not_in_transaction(name)),
            None => Ok(transaction),
        }
    }
}

pub(crate) fn not_in_transaction(option: &str) -> Problem {
    Problem::invalid(format!("{option} cannot be combined with transaction"))
        .help("a transaction reads its own snapshot")
}
