//! A call from when the gate admits it until it ends, whether it has come over gRPC or from the HTTP API.

use super::admitted::Admitted;
use super::rules::{self, Audited};
use super::sign_in::claimed_name;
use super::standing::{Standing, effect};
use super::{About, CALL_CHARS_MAX, Gate, keys, streams};
use crate::ports::encryption::GET_TOKEN;
use axum::http::{Extensions, HeaderValue};
use phoenixmldb_access::audit::Entry;
use phoenixmldb_access::{Call, EndpointCall, Need, Permissions};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::local::{self, Admission, Pending};
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::connection::Connection;
use phoenixmldb_types::{Code, shell};
use std::sync::{Arc, Mutex};
use tonic::Status;

pub(super) struct Passage {
    gate: Gate,
    /// `None` for a short call to a cluster without users, which nothing can revoke.
    admitted: Option<Arc<Admitted>>,
    /// `None` while the cluster has no users.
    secured: Option<Secured>,
}

struct Secured {
    audited: Audited,
    /// A query finds out what it is about, and whether it may, while its result is on its way.
    is_query: bool,
    /// Taken when the call ends.
    entry: Mutex<Option<Entry>>,
}

fn check_private_key(key: &Hidden, login: Option<&HeaderValue>) -> Result<(), PublicError> {
    let given = login.and_then(|login| login.to_str().ok()?.strip_prefix("Bearer "));
    if given.is_some_and(|given| keys::is_equal(&keys::hash(given), &keys::hash(&key.0))) {
        return Ok(());
    }
    Err(PublicError::new(Code::Unauthenticated, "this server is private to a running restore")
        .help("wait for phoenixmldb-admin restore to finish, then start phoenixmldb-server"))
}

impl Gate {
    /// Admits a call that needs a login, and adds its [`Call`] to the extensions.
    pub(super) async fn pass(
        &self,
        path: &str,
        login: Option<&HeaderValue>,
        extensions: &mut Extensions,
    ) -> Result<Passage, PublicError> {
        let needed = rules::needed(&self.rules, path);
        // The gate owns the sender, so the wait cannot fail. The link limits its duration.
        let mut is_refreshed = self.security.is_access_refreshed.subscribe();
        drop(is_refreshed.wait_for(|is_refreshed| *is_refreshed).await);
        let (access, connection) = (self.access(), extensions.get::<Connection>());
        // Only an admitted caller counts, or any scanner could keep an operator from requiring TLS.
        let note_plain_client = || self.note(connection.filter(|_| rules::reveals_plain_client(path, needed)));
        if let Some(key) = &self.rules.private_key {
            check_private_key(key, login)?;
            self.hosts.prepare(effect(path, needed), Standing::Trusted).await?;
            extensions.insert(Call::unrestricted());
            return Ok(Passage { gate: self.clone(), admitted: None, secured: None });
        }
        let is_transfer = streams::is_transfer(path);
        if access.is_open() {
            let standing = self.admit_without_users(path, needed, connection).await.inspect_err(|error| {
                self.ended(self.entry(path, connection), None, Some(error.code));
            })?;
            note_plain_client();
            let needed = if let Need::Container(needed) = needed { needed } else { Permissions::NONE };
            let call = Call { needed, ..Call::unrestricted() };
            // A guest must not receive a document that is stored while its call is running.
            let is_transfer = is_transfer || standing != Standing::Trusted;
            let admitted = (is_transfer || streams::is_endless(path)).then(|| {
                let (call, by, endpoint) = (call.clone(), connection.cloned(), extensions.get().cloned());
                Arc::new(Admitted { call, login: None, by, access, is_transfer, endpoint })
            });
            extensions.insert(call);
            return Ok(Passage { gate: self.clone(), admitted, secured: None });
        }
        let endpoint = extensions.get::<Arc<EndpointCall>>().cloned();
        let audited = rules::audited(&self.rules, path, needed);
        let admitted = match audited == Audited::First && self.log.is_broken() {
            true => Err(PublicError::new(Code::ReadOnly, "the audit log of this node cannot be written")
                .help("free up disk space on this node, or connect to another node")),
            false => self.admit((path, needed), &access, login, connection, endpoint.as_deref()).await,
        };
        let mut entry = self.entry(path, connection);
        let mut call = match admitted {
            Ok(call) => call,
            Err(error) => {
                entry.user = login.and_then(claimed_name).unwrap_or_default();
                entry.reason = error.get("token").map(|_| error.message.clone()).unwrap_or_default();
                self.log.add(self.ended(entry, None, Some(error.code)));
                return Err(error);
            }
        };
        note_plain_client();
        call.about = (is_transfer || audited != Audited::No).then(About::default);
        if let Some(endpoint) = &endpoint {
            call.note(&endpoint.grant());
        }
        entry.user = call.caller.user.clone().unwrap_or_default();
        let by = connection.cloned();
        extensions.insert(call.clone());
        let admitted = Some(Arc::new(Admitted { call, login: login.cloned(), by, access, is_transfer, endpoint }));
        let secured = Secured { audited, is_query: streams::is_query(path), entry: Mutex::new(Some(entry)) };
        Ok(Passage { gate: self.clone(), admitted, secured: Some(secured) })
    }

    fn entry(&self, path: &str, connection: Option<&Connection>) -> Entry {
        Entry {
            node: self.node.to_string(),
            address: connection.map(|from| from.client().to_string()).unwrap_or_default(),
            call: path.trim_start_matches('/').chars().take(CALL_CHARS_MAX).collect(),
            ..Entry::default()
        }
    }

    /// Error: a call is not admitted although the cluster has no users.
    async fn admit_without_users(
        &self,
        path: &str,
        needed: Need,
        connection: Option<&Connection>,
    ) -> Result<Standing, PublicError> {
        if self.awaits_users {
            let message = "the users in the configuration file have not been loaded into the cluster yet";
            return Err(PublicError::new(Code::ControlUnavailable, message)
                .help("retry shortly; check with: phoenixmldb-cluster ready"));
        }
        if self.map.borrow().is_none() && rules::changes_cluster(needed) {
            let message = "this node has not received the cluster map yet, and cannot check permissions";
            return Err(PublicError::new(Code::Forming, message)
                .help("retry shortly, or use another node; check with: phoenixmldb-cluster ready"));
        }
        rules::check_connection(&self.rules, false, connection)?;
        let standing = self.hosts.check(path, connection, false).await?;
        if let Some(by) = connection {
            self.hosts.note_served((path, needed), by);
        }
        self.hosts.prepare(effect(path, needed), standing).await?;
        Ok(standing)
    }
}

impl Passage {
    pub(super) fn admitted(&self) -> Option<&Arc<Admitted>> {
        self.admitted.as_ref()
    }

    /// If the other nodes no longer talk to this one, the error that sends its caller to a member. Clients may have the address
    /// of a removed node for a long time.
    pub(super) fn redirection(&self, error: &PublicError) -> Option<PublicError> {
        let map = self.gate.map.borrow();
        let is_shut_out = error.code == Code::IdentityMismatch || error.help == GET_TOKEN;
        let mut nodes = map.iter().filter(|_| is_shut_out).flat_map(|map| &map.nodes);
        let address = &nodes.find(|node| node.name != self.gate.node && node.data)?.client_address;
        let help = format!("connect to a cluster member: --endpoint {}", shell::word(address));
        Some(PublicError::new(Code::NotLeader, error.message.clone()).help(help).with("leader_address", address))
    }

    /// The line for the audit log, if the call gets one and has not had it.
    fn take_entry(&self, refused: Option<Code>) -> Option<Entry> {
        let (Secured { audited, entry, .. }, admitted) = self.secured.as_ref().zip(self.admitted.as_ref())?;
        let entry = entry.lock().ok()?.take()?;
        let is_logged =
            *audited != Audited::No || matches!(refused, Some(Code::PermissionDenied | Code::Unauthenticated));
        is_logged.then(|| self.gate.ended(entry, admitted.call.about.clone(), refused))
    }

    /// Audits a call that has been answered. Returns false if it is a query, which is audited by [`Admission::ended`].
    pub(super) async fn audit(&self, refused: Option<Code>) -> bool {
        let Some(secured) = &self.secured else { return true };
        if secured.is_query && refused.is_none() {
            return false;
        }
        match self.take_entry(refused) {
            Some(entry) if secured.audited == Audited::First => self.gate.log.add_durably(entry).await,
            Some(entry) => self.gate.log.add(entry),
            None => {}
        }
        true
    }
}

impl Admission for Passage {
    fn revocation(&self) -> Option<Status> {
        let admitted = self.admitted.as_ref().filter(|admitted| admitted.is_transfer)?;
        self.gate.revocation(admitted.clone())().map(Status::from)
    }

    fn answered(&self, error: Option<Status>) -> Pending<'_, Option<Status>> {
        Box::pin(async move {
            // The service knows only that its request broke off.
            let error = error.map(|error| self.revocation().unwrap_or(error));
            let error = error.map(|status| self.redirection(&PublicError::from(&status)).map_or(status, Status::from));
            self.audit(error.as_ref().map(|status| PublicError::from(status).code)).await;
            error.or_else(|| self.revocation())
        })
    }

    fn ended(&self, error: Option<Code>) {
        if let Some(entry) = self.take_entry(error) {
            self.gate.log.add(entry);
        }
    }
}

impl local::Gate for Gate {
    fn admit<'a>(
        &'a self,
        path: &'static str,
        login: Option<&'a HeaderValue>,
        extensions: &'a mut Extensions,
    ) -> Pending<'a, Result<Arc<dyn Admission>, Status>> {
        Box::pin(async move { Ok(Arc::new(self.pass(path, login, extensions).await?) as _) })
    }
}
