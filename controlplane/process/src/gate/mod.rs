//! The gate of the client port: finds out who sends a request, and whether the caller may. A request without credentials
//! must come from a trusted host, and may do everything while there are no users.
//!
//! ```text
//!  request ─► what its call needs (controlplane/access) ─► who sends it (sign_in) ─┬─ may not: refusal, with what to type next
//!                                                                                 └─ Call ─► service
//! ```
//!
//! What a call needs on a container is checked where the container is looked up, because its name may be computed by a
//! query: the [`Call`] goes along with the request.

mod admitted;
mod delays;
mod hosts;
pub(crate) mod keys;
mod passage;
pub(crate) mod passwords;
mod remembered;
mod rules;
mod sign_in;
mod standing;
mod streams;
mod tokens;

use crate::audit::AuditLog;
use crate::ports::http::is_grpc;
use crate::security::node_security::NodeSecurity;
use crate::security::proposed_hosts::ProposedHosts;
use crate::security::provider_keys::ProviderKeys;
use admitted::Admitted;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use hosts::Hosts;
use phoenixmldb_access::audit::Entry;
use phoenixmldb_access::{Call, Caller, Denied, EndpointCall, Need, Permission, Permissions};
use phoenixmldb_config::{CallerRules, ProcessConfig};
use phoenixmldb_controller::link::Link;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::RefusedCall;
use phoenixmldb_proto::local::Admission;
use phoenixmldb_proto::problem::{challenge, http_help};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::connection::Connection;
use phoenixmldb_types::exposition::Family;
use phoenixmldb_types::{Access, ClusterMap, Code, NodeName, SecurityLevel};
use sign_in::SignIn;
use standing::Standing;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// Longest name of a call in the audit log, in characters: the longest that exists has 70, and strangers choose the rest.
const CALL_CHARS_MAX: usize = 128;

/// The names that a call is about, as the services note them.
type About = Arc<Mutex<Vec<String>>>;

/// The gate. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Gate {
    node: NodeName,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    sign_in: Arc<SignIn>,
    hosts: Arc<Hosts>,
    clock: Arc<dyn Clock>,
    log: AuditLog,
    refused: Arc<Refused>,
    security: Arc<NodeSecurity>,
    /// The configuration file has users. Until the cluster has them too, nobody is let in.
    awaits_users: bool,
    rules: Arc<CallerRules>,
}

/// Refused requests since the start.
#[derive(Default)]
struct Refused {
    unauthenticated: AtomicU64,
    denied: AtomicU64,
}

/// The refusal in the headers of an answer, or in its trailers.
fn refusal(headers: &HeaderMap) -> Option<PublicError> {
    let status = headers.get("grpc-status")?;
    (status != "0").then(|| tonic::Status::from_header_map(headers))?.map(|status| PublicError::from(&status))
}

/// The refusal of a caller who lacks a permission.
pub(crate) fn denied(denied: &Denied) -> PublicError {
    PublicError::new(Code::PermissionDenied, denied.to_string()).help(denied.help()).with("needs", denied.grant())
}

/// The refusal of a caller who may not call an endpoint. A browser asks for a password only if it is told to log in.
fn call_denied(caller: &Caller, endpoint: &EndpointCall) -> PublicError {
    let grant = endpoint.grant();
    let error = match &caller.user {
        Some(user) => PublicError::new(Code::PermissionDenied, format!("permission denied: {user} needs {grant}"))
            .help(format!("ask an administrator for a role that grants {grant}")),
        None => PublicError::new(Code::Unauthenticated, "this endpoint requires authentication")
            .help("phoenixmldb-cluster login"),
    };
    error.with("needs", grant)
}

/// A refusal as gRPC clients, browsers and curl understand it.
fn refuse(error: PublicError, is_grpc: bool) -> Response {
    if is_grpc {
        return tonic::Status::from(error).into_http();
    }
    let text = format!("{}\n{}\n", error.message, http_help(&error));
    match error.code {
        Code::Unauthenticated => {
            let ask = [(header::WWW_AUTHENTICATE, challenge(&error))];
            (StatusCode::UNAUTHORIZED, ask, text).into_response()
        }
        Code::PermissionDenied => (StatusCode::FORBIDDEN, text).into_response(),
        _ => (StatusCode::SERVICE_UNAVAILABLE, text).into_response(),
    }
}

impl Gate {
    /// The gate of a node, with its audit log in `folder`.
    pub(crate) fn new(
        config: &ProcessConfig,
        link: &Link,
        folder: &Path,
        security: Arc<NodeSecurity>,
        proposed_hosts: Arc<ProposedHosts>,
        provider_keys: Arc<ProviderKeys>,
    ) -> Self {
        let (node, clock, rules) = (config.node_id.clone(), config.clock.clone(), Arc::new(config.callers.clone()));
        let (log, sign_in) = (
            AuditLog::new(folder, clock.clone()),
            Arc::new(SignIn::new(clock.clone(), rules.clone(), Some(tokens::Tokens::new(provider_keys)))),
        );
        let awaits_users = config.access.is_some();
        let (map, hosts) = (link.map(), Arc::new(Hosts::new(link, security.members.clone(), proposed_hosts)));
        Self { node, map, sign_in, hosts, clock, log, refused: Arc::default(), security, awaits_users, rules }
    }

    /// The metrics of the gate. `silent_ms`: for how long the node has not heard from the control leader.
    pub(crate) fn families(&self, silent_ms: u64) -> Vec<Family> {
        let (logins, refused) = (self.sign_in.logins(), &self.refused);
        let mut checked = Family::counter("phoenixmldb_logins_total", "Password hash computations, by result.");
        checked.add(&[("result", "right")], logins.0);
        checked.add(&[("result", "wrong")], logins.1);
        let mut denied = Family::counter("phoenixmldb_denied_total", "Requests rejected by access control.");
        denied.add(&[("code", Code::Unauthenticated.name())], refused.unauthenticated.load(Ordering::Relaxed));
        denied.add(&[("code", Code::PermissionDenied.name())], refused.denied.load(Ordering::Relaxed));
        let lost = Family::counter("phoenixmldb_audit_lost_total", "Audit log entries that could not be written.");
        let mut callers = Family::gauge(
            "phoenixmldb_callers",
            "Client addresses seen in the last hour whose requests a secured cluster would reject.",
        );
        let (known, now_ms) = (&self.security.callers, self.clock.wall_ms());
        callers.add(&[("way", "plain")], known.plain.count(now_ms));
        callers.add(&[("way", "anonymous")], known.anonymous.count(now_ms));
        let age = Family::gauge(
            "phoenixmldb_access_age_seconds",
            "Time for which this node has been unable to receive changes to users, roles and API keys.",
        );
        let own = [checked, denied, lost.with(&[], self.log.lost_total()), callers, age.with(&[], silent_ms / 1_000)];
        own.into_iter().chain(self.sign_in.tokens.as_ref().map(|tokens| tokens.keys.family())).collect()
    }

    /// Completes the entry of a call that has ended. Counts and remembers it if it was refused because of its caller.
    fn ended(&self, mut entry: Entry, about: Option<About>, refusal: Option<Code>) -> Entry {
        (entry.time_ms, entry.outcome) = (self.clock.wall_ms(), refusal.map_or("OK", Code::name).to_owned());
        entry.about = about.and_then(|about| about.lock().ok().map(|about| about.clone())).unwrap_or_default();
        let counter = match refusal {
            Some(Code::Unauthenticated) => &self.refused.unauthenticated,
            Some(Code::PermissionDenied) => &self.refused.denied,
            _ => return entry,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        let Entry { time_ms, node, user, address, call, outcome, .. } = entry.clone();
        let call = call.rsplit('/').next().unwrap_or_default().to_owned();
        self.security.callers.note_refusal(RefusedCall { time_ms, node, user, address, call, code: outcome });
        entry
    }

    /// Notes callers without encryption once the cluster has certificates.
    fn note(&self, by: Option<&Connection>) {
        let could_encrypt = || self.map.borrow().as_ref().is_some_and(|map| map.security.level >= SecurityLevel::Tls);
        if let Some(by) = by.filter(|by| !by.is_tls && could_encrypt()) {
            self.security.callers.plain.note(by.client().ip(), self.clock.wall_ms());
        }
    }

    /// Whether a caller may read why this node is not ready: the reason names nodes and addresses.
    async fn may_know_why(&self, login: Option<&HeaderValue>, by: Option<&Connection>) -> bool {
        let monitor = Permissions::of(&[Permission::Monitor]);
        match self.identify("/ready", &self.access(), login, by, false).await {
            _ if by.is_some_and(Connection::is_local) => true,
            caller => caller.is_ok_and(|caller| caller.rights.has(monitor)),
        }
    }

    /// Who sends a request. Error: the credentials are wrong, or there are none and the host is not trusted.
    async fn identify(
        &self,
        path: &str,
        access: &Arc<Access>,
        login: Option<&HeaderValue>,
        by: Option<&Connection>,
        is_public: bool,
    ) -> Result<Arc<Caller>, PublicError> {
        let caller = self.sign_in.caller(access, login, by).await?;
        if caller.user.is_none() {
            self.hosts.check(path, by, is_public).await?;
        }
        Ok(caller)
    }

    fn access(&self) -> Arc<Access> {
        self.map.borrow().as_ref().map(|map| map.access.clone()).unwrap_or_default()
    }

    /// Returns a function that gives the caller of a call the rights of some later moment, or `None` if it is then
    /// no longer let in.
    fn present(&self, admitted: Arc<Admitted>) -> impl Fn(&Arc<Access>) -> Option<Arc<Caller>> + Send + Unpin + use<> {
        let (sign_in, hosts) = (self.sign_in.clone(), self.hosts.clone());
        move |access| {
            let user = admitted.call.caller.user.as_deref().filter(|_| !access.is_open());
            let is_trusted = || admitted.by.as_ref().is_some_and(|by| hosts.standing(by) != Standing::Stranger);
            let caller = if access.is_open() {
                Some(Caller::unrestricted())
            } else {
                sign_in.present(access, &admitted.call.caller)
            };
            caller.filter(|_| user.is_some() || is_trusted())
        }
    }

    /// Ready when a caller has other rights than now, or is not let in any more.
    fn lost(&self, admitted: Arc<Admitted>) -> impl Future<Output = PublicError> + Send + use<> {
        let (present, mut map) = (self.present(admitted.clone()), self.map.clone());
        let left_ms =
            tokens::ends_ms(&admitted.call.caller).map(|ends_ms| ends_ms.saturating_sub(self.clock.wall_ms()));
        let changed = async move {
            map.mark_changed();
            // The sender lives as long as the node.
            while map.changed().await.is_ok() {
                let Some(access) = map.borrow_and_update().as_ref().map(|map| map.access.clone()) else { continue };
                if admitted.has_lost_credential(&access) || present(&access).as_ref() != Some(&admitted.call.caller) {
                    break;
                }
            }
            PublicError::new(Code::Unauthenticated, "the caller's permissions have changed")
        };
        let changed = tokio::time::timeout(left_ms.map_or(Duration::MAX, Duration::from_millis), changed);
        async move { changed.await.unwrap_or_else(|_| tokens::expired()) }
    }

    /// Returns a function that says why a call must end, once it must.
    fn revocation(&self, admitted: Arc<Admitted>) -> impl Fn() -> Option<PublicError> + Send + Unpin + use<> {
        let (present, map, clock) = (self.present(admitted.clone()), self.map.clone(), self.clock.clone());
        move || {
            if tokens::ends_ms(&admitted.call.caller).is_some_and(|ends_ms| ends_ms <= clock.wall_ms()) {
                return Some(tokens::expired());
            }
            let access = map.borrow().as_ref()?.access.clone();
            if Arc::ptr_eq(&access, &admitted.access) {
                return None;
            }
            let mut caller = present(&access);
            let is_anonymous = admitted.call.caller.user.is_none();
            if let Some(endpoint) = admitted.endpoint.as_ref().filter(|_| !access.is_open()) {
                let admitted = caller.or_else(|| endpoint.visitor().filter(|_| is_anonymous));
                caller = admitted.and_then(|caller| endpoint.run_as(&access, caller));
            }
            match admitted.by.as_ref().filter(|_| caller.is_none() && is_anonymous && !access.requires_login) {
                Some(by) => Some(standing::refusal(&access, by)),
                None => admitted.refusal(&access, caller.as_deref()),
            }
        }
    }

    /// Runs a call, and ends it if its caller loses the right to it while its request or its answer is transferred.
    async fn run_admitted(&self, admitted: &Arc<Admitted>, request: Request, next: Next) -> Response {
        // Each call on a multiplexed stream passes the gate on its own.
        if !is_grpc(&request) || request.uri().path() == phoenixmldb_proto::multiplex::PATH {
            return next.run(request).await;
        }
        let is_transfer = admitted.is_transfer;
        let revocation = self.revocation(admitted.clone());
        let revoked = Arc::new(OnceLock::new());
        let recorded = revoked.clone();
        let refusal = move || revocation().map(|error| recorded.get_or_init(|| error).clone());
        let answer = next.run(request.map(|body| streams::checked_request(body, refusal))).await;
        match revoked.get() {
            // The service knows only that its request broke off.
            Some(error) => refuse(error.clone(), true),
            None if is_transfer => answer.map(|body| streams::checked_answer(body, self.revocation(admitted.clone()))),
            None => answer,
        }
    }

    /// Who sends a request that needs this to a cluster with users, and what it needs on the containers that it names.
    async fn admit(
        &self,
        (path, needed): (&str, Need),
        access: &Arc<Access>,
        login: Option<&HeaderValue>,
        connection: Option<&Connection>,
        endpoint: Option<&EndpointCall>,
    ) -> Result<Call, PublicError> {
        rules::check_connection(&self.rules, true, connection)?;
        let is_public = endpoint.is_some_and(|endpoint| endpoint.is_public);
        let mut caller = match self.identify(path, access, login, connection, is_public).await {
            Err(error) if login.is_none() => endpoint.and_then(EndpointCall::visitor).ok_or(error)?,
            caller => caller?,
        };
        let anonymous = connection.filter(|_| caller.user.is_none() && !is_public);
        if let Some(by) = anonymous {
            self.security.callers.anonymous.note(by.client().ip(), self.clock.wall_ms());
        }
        if let Some(endpoint) = endpoint {
            caller = endpoint.run_as(access, caller.clone()).ok_or_else(|| call_denied(&caller, endpoint))?;
        }
        let on_containers = match needed {
            Need::Nobody | Need::Login => Permissions::NONE,
            Need::Cluster(needed) => {
                caller.check(needed).map_err(|error| match caller.user {
                    Some(_) => denied(&error),
                    None => {
                        denied(&error).help("log in as a user with that permission: phoenixmldb-cluster login NAME")
                    }
                })?;
                Permissions::NONE
            }
            // Other callers may run queries that name no container.
            Need::Container(needed)
                if needed.has(Permission::Query) && endpoint.is_none() && caller.rights.only_calls() =>
            {
                return Err(denied(&Denied { who: caller.shown().to_owned(), needed, container: None }));
            }
            Need::Container(needed) => needed,
        };
        if let Some(by) = anonymous.filter(|_| caller.rights.grants().next().is_some()) {
            self.hosts.note_served((path, needed), by);
        }
        Ok(Call { caller, needed: on_containers, about: None })
    }
}

/// Answers a request that needs no login.
async fn serve_anybody(gate: &Gate, request: Request, next: Next) -> Response {
    if request.uri().path() != "/ready" {
        return next.run(request).await;
    }
    let login = request.headers().get(header::AUTHORIZATION).cloned();
    let by = request.extensions().get::<Connection>().cloned();
    let answer = next.run(request).await;
    match answer.status() == StatusCode::OK || gate.may_know_why(login.as_ref(), by.as_ref()).await {
        true => answer,
        false => (answer.status(), "not ready; the monitor permission is required to see the reason\n").into_response(),
    }
}

/// Lets a request through, with its [`Call`], or answers it with a refusal.
pub(crate) async fn check(State(gate): State<Gate>, mut request: Request, next: Next) -> Response {
    let uri = request.uri().clone();
    if rules::needed(&gate.rules, uri.path()) == Need::Nobody {
        return serve_anybody(&gate, request, next).await;
    }
    let login = request.headers().get(header::AUTHORIZATION).cloned();
    let passage = match gate.pass(uri.path(), login.as_ref(), request.extensions_mut()).await {
        Ok(passage) => passage,
        Err(error) => return refuse(error, is_grpc(&request)),
    };
    let mut answer = match passage.admitted() {
        Some(admitted) => gate.run_admitted(admitted, request, next).await,
        None => next.run(request).await,
    };
    if let Some(error) = refusal(answer.headers()).and_then(|error| passage.redirection(&error)) {
        answer = refuse(error, true);
    }
    if !passage.audit(refusal(answer.headers()).map(|error| error.code)).await {
        return streams::at_end(answer, move |trailers| {
            passage.ended(trailers.map_or(Some(Code::Cancelled), |trailers| refusal(trailers).map(|error| error.code)));
        });
    }
    match passage.admitted().filter(|_| streams::is_endless(uri.path())) {
        Some(admitted) => streams::until(gate.lost(admitted.clone()), answer),
        None => answer,
    }
}
