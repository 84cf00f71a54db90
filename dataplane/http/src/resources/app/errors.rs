//! What a visitor learns of a failure: an error page, or a problem document.

use super::{Failure, Visit};
use crate::endpoints::annotations::ARGUMENTS;
use crate::endpoints::catalog::Snapshot;
use crate::endpoints::routing::{ErrorName, error_page};
use crate::endpoints::table::{Endpoint, Table};
use axum::http::{StatusCode, header};
use axum::response::Response;
use phoenixmldb_access::EndpointCall;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use phoenixmldb_xdm::error::ERROR_NAMESPACE;
use phoenixmldb_xquery::context::DATABASE_NAMESPACE;
use phoenixmldb_xquery::web::OUTDATED_CODE;
use std::sync::Arc;

/// The caller did not write the query, so its errors are the server's, unless it chose a status with `dbxml:http`.
fn as_endpoint_error(problem: Problem) -> Problem {
    let chosen = problem.error.get("http_status").and_then(|status| status.parse().ok());
    let faulty = |problem: Problem| problem.with_status(StatusCode::INTERNAL_SERVER_ERROR);
    match (chosen, problem.error.code) {
        (Some(status), _) => problem.with_status(status),
        (None, Code::TooManyResults) => faulty(problem).help("return the items within one element or array"),
        (None, Code::QueryDynamic) if problem.error.get("xquery_code") == Some("SENR0001") => {
            faulty(problem).help("to return a map or an array, declare the output method json")
        }
        (None, Code::QueryStatic | Code::QueryDynamic | Code::QueryLimit) => faulty(problem),
        (None, _) => problem,
    }
}

fn lacks_call_grant(problem: &Problem) -> bool {
    problem.error.get("needs").is_some_and(|grant| grant.starts_with("call:"))
}

/// Whether a query was refused before the versions of its code were verified, or because of them.
pub(super) fn precedes_verification(problem: &Problem) -> bool {
    let error = &problem.error;
    error.get("xquery_code") == Some(OUTDATED_CODE)
        || error.code == Code::InvalidArgument && error.get("xquery_code").is_some()
        || error.code == Code::Unauthenticated
        || lacks_call_grant(problem)
}

pub(super) fn of_run(mut problem: Problem, endpoint: &Endpoint) -> Problem {
    problem.error.message = problem.error.message.replace(ARGUMENTS, "");
    // A message that the code has chosen is meant for its callers. The metadata still has the place.
    if let [Some(_), Some(line), Some(column), Some(module)] =
        ["http_status", "line", "column", "module"].map(|key| problem.error.get(key))
        && let Some(message) =
            problem.error.message.strip_suffix(&format!(" (line {line}, column {column} of module {module})"))
    {
        problem.error.message = message.to_owned();
    }
    let is_denied = problem.error.code == Code::PermissionDenied && !lacks_call_grant(&problem);
    match &endpoint.call.role {
        Some(role) if is_denied || problem.error.code == Code::ContainerNotFound => {
            let help =
                format!("the endpoint runs with the role {role}; check its grants with: phoenixmldb-cluster role ls");
            problem.with_status(StatusCode::INTERNAL_SERVER_ERROR).help(help)
        }
        _ => as_endpoint_error(problem),
    }
}

/// Whether a problem describes the code, the cluster or the writes of others, rather than the request.
fn is_confidential(problem: &Problem) -> bool {
    let is_contention = matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted);
    (problem.status.is_server_error() || is_contention) && problem.error.get("http_status").is_none()
}

/// A query can build any other error code from what it has read.
fn is_predefined(xquery_code: &str) -> bool {
    let (letters, digits) = xquery_code.split_at_checked(4).unwrap_or_default();
    let is_letters = letters.bytes().all(|byte| byte.is_ascii_uppercase());
    is_letters && digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Messages, advice and paths can have the values and the names of documents, which a purge could not erase from a log.
fn log(problem: &Problem, endpoint: Option<&Endpoint>, event: &str) {
    let error = &problem.error;
    tracing::warn!(
        endpoint = endpoint.map(|endpoint| endpoint.name.as_str()),
        code = error.code.name(),
        xquery_code = error.get("xquery_code").filter(|code| is_predefined(code)),
        module = error.get("module"),
        line = error.get("line"),
        column = error.get("column"),
        "{event}"
    );
}

/// Keeps the status and the code, which say whether to retry.
pub(super) fn without_details(problem: Problem, endpoint: Option<&Endpoint>) -> Problem {
    log(&problem, endpoint, "a request of an anonymous visitor failed");
    let hidden = Problem::new(problem.error.code, "the server could not answer this request");
    hidden.with_status(problem.status).help("try again later; a user who has signed in is shown the cause")
}

/// The error's own code, if it has one, and that of its status.
fn codes(problem: &Problem) -> Vec<ErrorName> {
    let own = problem.error.get("xquery_code").filter(|_| problem.error.code != Code::InvalidArgument).map(|code| {
        let (namespace, local) =
            code.strip_prefix("Q{").and_then(|it| it.split_once('}')).unwrap_or((ERROR_NAMESPACE, code));
        ErrorName { namespace: namespace.to_owned(), local: local.to_owned() }
    });
    let of_status =
        ErrorName { namespace: DATABASE_NAMESPACE.to_owned(), local: format!("HTTP{}", problem.status.as_u16()) };
    own.into_iter().chain([of_status]).collect()
}

/// The values for `%rest:error-param`.
fn properties(problem: &Problem, ErrorName { namespace, local }: &ErrorName) -> Vec<(String, String)> {
    let code = match namespace.as_str() {
        ERROR_NAMESPACE => format!("err:{local}"),
        DATABASE_NAMESPACE => format!("dbxml:{local}"),
        _ => format!("Q{{{namespace}}}{local}"),
    };
    let always = [
        ("code", code),
        ("description", problem.error.message.clone()),
        ("status", problem.status.as_u16().to_string()),
    ];
    let place = [("module", "module"), ("line-number", "line"), ("column-number", "column")];
    let place = place.into_iter().filter_map(|(name, key)| Some((name, problem.error.get(key)?.to_owned())));
    always.into_iter().chain(place).map(|(name, value)| (name.to_owned(), value)).collect()
}

impl Visit {
    /// Whom a failure is shown to. The table ignores permissions, so a stranger must not learn which endpoints exist.
    /// On a public site, however, a browser that misses a file must not ask the visitor for a password.
    fn audience(&self, table: &Table, failure: &Failure<'_>, page: Option<&Endpoint>) -> Arc<EndpointCall> {
        failure.audience.clone().unwrap_or_else(|| {
            let mut sites = table.applications.values().map(|application| &application.settings);
            let is_public = sites.any(|site| site.is_public && self.target.is_below(&site.path))
                || page.is_some_and(|page| page.call.is_public)
                || self.is_at_root;
            Arc::new(EndpointCall { is_public, ..EndpointCall::default() })
        })
    }

    /// The response of the error page, if there is one.
    async fn show(
        &mut self,
        snapshot: &Snapshot,
        failure: &Failure<'_>,
        codes: &[ErrorName],
    ) -> Result<Option<Response>, Problem> {
        let Some(page) = error_page(&snapshot.table, &self.target, failure.endpoint, codes) else { return Ok(None) };
        let definition = snapshot.table.runnable(page, &self.context.catalog.access())?;
        let properties = properties(&failure.problem, &codes[0]);
        let mut call = self.prepare(page, definition, &properties, snapshot.as_of < self.arrived).await?;
        call.output.status = Some(failure.problem.status);
        Box::pin(self.execute(call)).await.map(Some)
    }

    pub(super) async fn explain(&mut self, snapshot: &Snapshot, mut failure: Failure<'_>) -> Result<Response, Problem> {
        let table = &*snapshot.table;
        if self.cross_site.is_some() && self.admission.is_none() {
            return Err(*failure.problem);
        }
        // The gate has refused the caller, and has logged that.
        if failure.problem.error.code == Code::Unauthenticated || lacks_call_grant(&failure.problem) {
            return Err(*failure.problem);
        }
        let codes = codes(&failure.problem);
        let page = error_page(table, &self.target, failure.endpoint, &codes);
        let audience = self.audience(table, &failure, page);
        let identity = self.context.services.for_endpoint(&audience).authenticate().await?;
        if audience.is_public && !identity.open && identity.user.is_empty() {
            if is_confidential(&failure.problem) {
                *failure.problem = without_details(*failure.problem, failure.endpoint);
            }
            failure.problem.error.metadata.retain(|key, _| key == "http_status");
        }
        let mut shown = self.show(snapshot, &failure, &codes).await;
        if shown.as_ref().is_err_and(|problem| problem.error.get("xquery_code") == Some(OUTDATED_CODE))
            && let Ok(current) = self.context.catalog.clone().since(self.arrived).await
        {
            shown = self.show(&current, &failure, &codes).await;
        }
        let Some(shown) = shown.transpose() else { return failure.into_response(self) };
        let plain = failure.into_response(self).unwrap_or_else(|problem| problem.into_response().map(Into::into));
        match shown {
            Ok(mut response) => {
                for name in [header::ALLOW, header::RETRY_AFTER, header::WWW_AUTHENTICATE] {
                    if let Some(value) = plain.headers().get(&name) {
                        response.headers_mut().entry(name).or_insert(value.clone());
                    }
                }
                Ok(response)
            }
            Err(problem) => {
                log(&problem, page, "an error page failed");
                Ok(plain)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_predefined_error_codes_are_logged() {
        assert!(is_predefined("FORG0001") && is_predefined(OUTDATED_CODE));
        for code in ["", "FORG", "FORG00012", "Anna1234", "Q{urn:a}FORG0001", "FORé0001"] {
            assert!(!is_predefined(code), "{code}");
        }
    }
}
