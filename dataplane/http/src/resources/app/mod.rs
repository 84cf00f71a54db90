//! `/app`: routes a request, and answers it with an endpoint, a static file or an error page.

mod errors;
mod files;
mod other_sites;
mod retries;
mod run;

use super::method_not_allowed;
use crate::body::RequestBody;
use crate::context::Context;
use crate::delivery::Delivery;
use crate::endpoints::catalog::{Snapshot, TABLE_AGE_MAX};
use crate::endpoints::input::Input;
use crate::endpoints::routing::{Mismatch, Route, Target, route};
use crate::endpoints::table::Endpoint;
use crate::media::{ContentType, preferences, unsupported};
use crate::parameters::{decode, quoted};
use crate::prefix::PathPrefix;
use axum::http::{StatusCode, header};
use axum::response::Response;
use other_sites::Admission;
use phoenixmldb_access::EndpointCall;
use phoenixmldb_proto::CrossSite;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// One request, which may be tried with two tables.
struct Visit {
    /// With the caller's own permissions.
    context: Context,
    body: RequestBody,
    delivery: Delivery,
    /// The body, once it has been read.
    input: Option<Input>,
    target: Target,
    /// What precedes the routes in the URL of the client: the prefix of a proxy, and `/app` unless the host has none.
    root: String,
    /// The path as the client has sent it.
    path: String,
    /// The path lacks `/app`, as only a host for applications allows.
    is_at_root: bool,
    arrived: Instant,
    /// Set if a page of another site has sent the request.
    cross_site: Option<CrossSite>,
    admission: Option<Admission>,
    /// Other sites may read the response, which therefore depends on `Origin`.
    is_shared: bool,
    begun_session: Option<run::BegunSession>,
}

/// Why a request has no response yet.
struct Failure<'a> {
    problem: Box<Problem>,
    endpoint: Option<&'a Endpoint>,
    /// Who may call what has failed. `None`: nothing has the path.
    audience: Option<Arc<EndpointCall>>,
    /// The code was current when it failed, so another table would not help.
    is_verified: bool,
    /// The methods that the path does have, if the method was the cause.
    allowed: BTreeSet<String>,
}

impl<'a> Failure<'a> {
    fn new(problem: Problem, endpoint: Option<&'a Endpoint>) -> Self {
        let audience = endpoint.map(|endpoint| endpoint.call.clone());
        Self { problem: Box::new(problem), endpoint, audience, is_verified: false, allowed: BTreeSet::new() }
    }

    /// Only a caller who may know the endpoints learns which methods and media types they have.
    fn refused(visit: &Visit, mismatch: Mismatch, endpoints: &[&'a Endpoint]) -> Self {
        let endpoint = endpoints.iter().max_by_key(|endpoint| endpoint.call.is_public).copied();
        let is_shown = |it: &&&Endpoint| it.call.is_public || endpoint.is_some_and(|shown| !shown.call.is_public);
        let definitions = || endpoints.iter().filter(is_shown).filter_map(|endpoint| endpoint.definition.as_ref().ok());
        let listed = |types: BTreeSet<&String>| types.into_iter().cloned().collect::<Vec<_>>().join(", ");
        let problem = match mismatch {
            Mismatch::Method => {
                Problem::invalid(format!("this resource does not support the method {}", visit.context.method))
                    .with_status(StatusCode::METHOD_NOT_ALLOWED)
            }
            Mismatch::ContentType => {
                unsupported(format!("the Content-Type {} is not accepted here", quoted(&visit.target.content_type)))
                    .help(format!("send one of: {}", listed(definitions().flat_map(|it| &it.consumes).collect())))
            }
            Mismatch::Accept => Problem::invalid("the Accept header lists no available media type")
                .help(format!("accept one of: {}", listed(definitions().flat_map(|it| &it.produces).collect())))
                .with_status(StatusCode::NOT_ACCEPTABLE),
        };
        let allowed = definitions().filter(|_| mismatch == Mismatch::Method).flat_map(|it| it.shown_methods());
        Self { allowed: allowed.collect(), ..Self::new(problem, endpoint) }
    }

    fn into_response(self, visit: &Visit) -> Result<Response, Problem> {
        if self.problem.status != StatusCode::METHOD_NOT_ALLOWED || self.allowed.is_empty() {
            return Err(*self.problem);
        }
        Ok(method_not_allowed(&visit.context.method, &self.allowed.iter().map(String::as_str).collect::<Vec<_>>()))
    }
}

impl Visit {
    fn new(context: Context, body: RequestBody, delivery: Delivery) -> Result<Self, Problem> {
        let prefix = PathPrefix::of(&context.headers)?;
        let sent = context.uri.path();
        let routed = sent.strip_prefix("/app").filter(|routed| routed.starts_with('/')).unwrap_or(sent);
        let segments = routed.strip_prefix('/').unwrap_or(routed).split_terminator('/');
        let target = Target {
            method: context.method.as_str().to_owned(),
            path: segments.map(decode).collect::<Result<_, _>>()?,
            content_type: ContentType::of(&context.headers).essence,
            accepted: preferences(&context.headers, header::ACCEPT),
            is_preflight: false,
        };
        let root = format!("{}{}", prefix.as_str(), &sent[..sent.len() - routed.len()]);
        let path = format!("{}{sent}", prefix.as_str());
        let is_at_root = routed == sent;
        Ok(Self {
            context,
            body,
            delivery,
            input: None,
            target,
            root,
            path,
            is_at_root,
            arrived: Instant::now(),
            cross_site: None,
            admission: None,
            is_shared: false,
            begun_session: None,
        })
    }

    async fn attempt<'a>(&mut self, snapshot: &'a Snapshot) -> Result<Response, Failure<'a>> {
        let table = &*snapshot.table;
        let may_be_outdated = snapshot.as_of < self.arrived;
        let route = route(table, &self.target);
        self.is_shared = other_sites::is_shared(table, &route);
        if let Some(CrossSite(refusal)) = self.cross_site.clone() {
            self.admission = Box::pin(self.admission(table, &route)).await;
            self.admission.ok_or_else(|| Failure::new(refusal.into(), None))?;
            if let Some(response) = self.preflight_response() {
                return Ok(response);
            }
        }
        match route {
            Route::Endpoint(found) => {
                // A change of the settings waits only until tables of the usual age have expired.
                let is_overdue = self.arrived.saturating_duration_since(snapshot.as_of) >= TABLE_AGE_MAX;
                if let Some(application) = found.endpoint.application.as_ref().filter(|_| is_overdue) {
                    let checked = Box::pin(self.check_record(table, application)).await;
                    checked.map_err(|problem| Failure::new(problem, Some(found.endpoint)))?;
                }
                Box::pin(self.run(table, found, may_be_outdated)).await
            }
            Route::File(file) => Box::pin(self.serve_file(table, file, may_be_outdated)).await,
            Route::Refused(mismatch, endpoints) => Err(Failure::refused(self, mismatch, &endpoints)),
            Route::NotFound => {
                let message = format!("no endpoint matches {}", quoted(self.context.uri.path()));
                let missing =
                    Problem::new(Code::DocumentNotFound, message).help("GET /v1/endpoints lists the endpoints");
                Err(Failure::new(self.check_headers(&[]).err().unwrap_or(missing), None))
            }
        }
    }

    fn check_headers(&self, supported: &[String]) -> Result<(), Problem> {
        let Context { method, headers, .. } = &self.context;
        crate::headers::check_write(method, headers, self.body.declared_bytes(), supported)
    }

    async fn respond(&mut self) -> Result<Response, Problem> {
        let arrived = self.arrived;
        let catalog = self.context.catalog.clone();
        let snapshot = catalog.recent().await;
        let snapshot = self.unless_stranger(snapshot).await?;
        let may_be_outdated = snapshot.as_of < arrived;
        let failure = match self.attempt(&snapshot).await {
            Ok(response) => return Ok(response),
            Err(failure) => failure,
        };
        if failure.is_verified || !may_be_outdated {
            return Box::pin(self.explain(&snapshot, failure)).await;
        }
        let current = catalog.since(arrived).await;
        let current = self.unless_stranger(current).await?;
        match self.attempt(&current).await {
            Ok(response) => Ok(response),
            Err(failure) => Box::pin(self.explain(&current, failure)).await,
        }
    }

    /// An error of the catalog names shards and nodes.
    async fn unless_stranger<T>(&mut self, loaded: Result<T, Problem>) -> Result<T, Problem> {
        match loaded {
            Err(problem) if self.context.services.authenticate().await.is_err() => {
                Err(errors::without_details(problem, None))
            }
            loaded => loaded,
        }
    }
}

pub(crate) async fn invoke(
    context: Context,
    body: RequestBody,
    delivery: Delivery,
    cross_site: Option<CrossSite>,
) -> Result<Response, Problem> {
    let prefix = PathPrefix::of(&context.headers)?;
    let mut visit = Visit { cross_site, ..Visit::new(context, body, delivery)? };
    if let Some(method) = visit.announced_method().filter(|_| visit.cross_site.is_some()) {
        visit.target.method = method.to_str().unwrap_or_default().to_owned();
        visit.target.is_preflight = true;
    }
    let mut response = match (visit.respond().await, visit.cross_site.take()) {
        (outcome, None) if visit.begun_session.is_none() && !visit.is_shared => outcome?,
        (outcome, None) => {
            let mut response = outcome.unwrap_or_else(|problem| problem.into_response().map(Into::into));
            let headers = response.headers_mut();
            if let Some(begun) = visit.begun_session.take() {
                headers.append(header::SET_COOKIE, begun.cookie);
            }
            // A cache would otherwise give this response, which they cannot read, to those sites.
            if visit.is_shared {
                headers.append(header::VARY, header::HeaderValue::from_static("Origin"));
            }
            response
        }
        (outcome, Some(CrossSite(refusal))) => {
            let response = outcome.unwrap_or_else(|problem| problem.into_response().map(Into::into));
            let help = "add the page's origin to corsOrigins in application.json, or to http.corsOrigins";
            visit.shared(response).ok_or_else(|| refusal.help(help))?
        }
    };
    prefix.remove_from(response.headers_mut(), &visit.root);
    Ok(response)
}
