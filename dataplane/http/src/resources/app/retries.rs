//! Tells a retry of an update from another visitor's request with the same idempotency key.
//!
//! Keys are scoped by user, so all anonymous visitors share them. What distinguishes visitors is compared with the first
//! request instead of widening that scope, because a retry with a renewed cookie would otherwise be applied again.

use crate::context::Context;
use crate::endpoints::definition::{Definition, Origin};
use crate::endpoints::table::Endpoint;
use crate::limits::UNGUESSABLE_KEY_BYTES_MIN;
use crate::variables::typed;
use crate::write_id;
use axum::http::{StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{Variable, WriteId};
use phoenixmldb_types::Code;
use phoenixmldb_xquery::web::Request;

/// A variable that no query declares. It makes the whole request part of what a reused idempotency key is compared with.
const REQUEST_DIGEST: &str = "Q{urn:phoenixmldb:request}digest";

/// Clients and proxies change these between attempts, so they are compared only if the code names them.
const PER_ATTEMPT_HEADERS: [&str; 15] = [
    "connection",
    "content-length",
    "content-type",
    "date",
    "forwarded",
    "host",
    "phoenixml-cluster",
    "phoenixml-write-id",
    "traceparent",
    "tracestate",
    "via",
    "x-amzn-trace-id",
    "x-forwarded-for",
    "x-real-ip",
    "x-request-id",
];

/// Which stored responses a caller has shown to be their own.
#[derive(Clone, Copy)]
enum Claim {
    Any,
    /// The cookies and headers match, but they may be ones that many visitors share.
    WithoutCookies,
    OnlyEmpty,
}

/// An update that can be repeated.
pub(super) struct Retry {
    pub(super) write_id: WriteId,
    /// Covers the parts of the request that are not bound to parameters.
    pub(super) digest: Option<Variable>,
    claim: Claim,
}

fn digest(endpoint: &Endpoint, request: &Request, is_anonymous: bool) -> Option<Variable> {
    let reads = &endpoint.header_reads;
    let is_compared =
        |name: &str| reads.named.contains(name) || reads.is_open_ended && !PER_ATTEMPT_HEADERS.contains(&name);
    let mut headers: Vec<_> = request.headers.iter().filter(|(name, _)| is_compared(name)).collect();
    headers.sort_by(|one, other| one.0.cmp(&other.0));
    let parameters = request.parameters.iter().filter(|_| endpoint.reads_request);
    let cookies = request.cookies.iter().filter(|_| endpoint.reads_request || is_anonymous);
    let parts: Vec<_> = parameters.chain(cookies).chain(headers).flat_map(|(name, value)| [name, value]).collect();
    (endpoint.reads_request || !parts.is_empty()).then(|| Variable {
        name: REQUEST_DIGEST.to_owned(),
        values: vec![typed("", hex::encode(write_id::digest(parts)))],
    })
}

/// Whether a request has anything by which the application could recognize its sender.
fn may_identify(endpoint: &Endpoint, definition: &Definition, request: &Request) -> bool {
    let is_read = |name: &str| {
        endpoint.header_reads.named.contains(name)
            || definition.parameters.iter().any(|it| it.origin == Origin::Header && it.name.eq_ignore_ascii_case(name))
    };
    !request.cookies.is_empty() || request.headers.iter().any(|(name, _)| is_read(name))
}

impl Retry {
    /// `None`: the request has neither an idempotency key nor a write id.
    pub(super) async fn of(
        context: &Context,
        endpoint: &Endpoint,
        definition: &Definition,
        request: &Request,
    ) -> Result<Option<Self>, Problem> {
        let Some(write_id) = write_id::of_endpoint(context).await? else { return Ok(None) };
        let is_anonymous = context.services.authenticate().await?.user.is_empty();
        let is_guessable = context.header("Idempotency-Key")?.is_some_and(|key| key.len() < UNGUESSABLE_KEY_BYTES_MIN);
        let claim = match is_anonymous && endpoint.call.is_public && is_guessable {
            false => Claim::Any,
            true if may_identify(endpoint, definition, request) => Claim::WithoutCookies,
            true => Claim::OnlyEmpty,
        };
        Ok(Some(Self { write_id, digest: digest(endpoint, request, is_anonymous), claim }))
    }

    /// Whether nobody else can repeat the update, so that its repetition may be given the session that it has begun.
    pub(super) fn is_private(&self) -> bool {
        matches!(self.claim, Claim::Any)
    }

    /// Fails if the response of an earlier request may belong to another visitor.
    pub(super) fn check_replay(&self, response: &Response) -> Result<(), Problem> {
        let is_own = match self.claim {
            Claim::Any => true,
            Claim::WithoutCookies => !response.headers().contains_key(header::SET_COOKIE),
            Claim::OnlyEmpty => response.status() == StatusCode::NO_CONTENT && response.headers().is_empty(),
        };
        if is_own {
            return Ok(());
        }
        let message = "a request with this Idempotency-Key was already applied, and the key is too short to show that it \
                       was yours; this one was not applied";
        let help = format!("use random keys of at least {UNGUESSABLE_KEY_BYTES_MIN} characters, such as UUIDs");
        Err(Problem::new(Code::WriteIdReused, message).help(help))
    }
}
