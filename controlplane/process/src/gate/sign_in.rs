//! Who a login belongs to: `authorization: Basic` with name and password, `authorization: Bearer` with a key or a token, or
//! the name in a certificate. A header wins over a certificate.
//!
//! `Basic` is one call of `base64` here, which is less than the `headers` crate and its dependencies would add.

use super::delays::Delays;
use super::keys;
use super::passwords::Hashing;
use super::remembered::{Fingerprint, Remembered};
use super::tokens::Tokens;
use axum::http::HeaderValue;
use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use parking_lot::Mutex;
use phoenixmldb_access::{Caller, names};
use phoenixmldb_config::CallerRules;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::connection::{Connection, Identity};
use phoenixmldb_types::{Access, Code};
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Reads base64 with and without padding: programs write both.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Callers with their rights, as long as users and roles are the same.
#[derive(Default)]
struct Callers {
    of: Arc<Access>,
    known: HashMap<Option<String>, Arc<Caller>>,
}

impl Callers {
    /// A user with the rights of all roles; without a name, a caller without a login.
    fn get(&mut self, access: &Arc<Access>, user: Option<&str>) -> Arc<Caller> {
        if !Arc::ptr_eq(&self.of, access) {
            *self = Self { of: access.clone(), known: HashMap::new() };
        }
        let user = user.map(str::to_owned);
        if let Some(known) = self.known.get(&user) {
            return known.clone();
        }
        let caller = Arc::new(Caller::of(access, user.clone()));
        self.known.insert(user, caller.clone());
        caller
    }
}

/// The credentials in a header, by scheme.
enum Header<'a> {
    Basic(&'a str),
    Bearer(&'a str),
}

/// Finds out who sends a request.
pub(super) struct SignIn {
    clock: Arc<dyn Clock>,
    rules: Arc<CallerRules>,
    /// Makes the fingerprints of headers worthless outside of this process.
    secret: String,
    callers: Mutex<Callers>,
    remembered: Mutex<Remembered>,
    delays: Mutex<Delays>,
    hashing: Hashing,
    /// `None` in tests of passwords and keys.
    pub(super) tokens: Option<Tokens>,
    /// Passwords that were hashed and found right, and wrong.
    right: AtomicU64,
    wrong: AtomicU64,
}

fn refuse(message: impl Into<String>, help: impl Into<String>) -> PublicError {
    PublicError::new(Code::Unauthenticated, message).help(help)
}

fn wrong_login() -> PublicError {
    refuse(
        "wrong user or password",
        "phoenixmldb-cluster login; an administrator can reset a forgotten password with phoenixmldb-cluster user \
         reset",
    )
}

/// Name and password of a `Basic` header.
fn name_and_password(value: &str) -> Option<(String, String)> {
    let text = String::from_utf8(BASE64.decode(value.trim()).ok()?).ok()?;
    let (name, password) = text.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

/// The user whom a login names, for the audit log. Nobody has checked it.
pub(super) fn claimed_name(login: &HeaderValue) -> Option<String> {
    let (name, _) = name_and_password(login.to_str().ok()?.split_once(' ')?.1)?;
    names::name(&name).ok()
}

impl SignIn {
    pub(super) fn new(clock: Arc<dyn Clock>, rules: Arc<CallerRules>, tokens: Option<Tokens>) -> Self {
        Self {
            tokens,
            clock,
            rules,
            secret: keys::random::<32>(),
            callers: Mutex::default(),
            remembered: Mutex::default(),
            delays: Mutex::default(),
            hashing: Hashing::default(),
            right: AtomicU64::new(0),
            wrong: AtomicU64::new(0),
        }
    }

    /// How many passwords were hashed and found right, and how many wrong.
    pub(super) fn logins(&self) -> (u64, u64) {
        (self.right.load(Ordering::Relaxed), self.wrong.load(Ordering::Relaxed))
    }

    /// A caller with the rights of this moment. `None`: the caller is no longer let in.
    pub(super) fn present(&self, access: &Arc<Access>, caller: &Caller) -> Option<Arc<Caller>> {
        match caller.token {
            Some(_) => (!caller.roles(access).is_empty()).then(|| Arc::new(caller.under(access))),
            None => self.local(access, caller.user.as_deref()),
        }
    }

    /// `None`: the user is gone, or callers without a login are refused.
    fn local(&self, access: &Arc<Access>, user: Option<&str>) -> Option<Arc<Caller>> {
        let is_let_in =
            user.map_or(!access.requires_login && !self.rules.require_auth, |user| access.users.contains_key(user));
        is_let_in.then(|| self.callers.lock().get(access, user))
    }

    /// Who sends a request to a cluster that has users. Error: nobody whom the cluster lets in.
    pub(super) async fn caller(
        &self,
        access: &Arc<Access>,
        login: Option<&HeaderValue>,
        connection: Option<&Connection>,
    ) -> Result<Arc<Caller>, PublicError> {
        // The last user was removed a moment ago.
        if access.is_open() {
            return Ok(Caller::unrestricted());
        }
        let user = match login.map(|login| self.read_header(login, connection)).transpose()? {
            Some(Header::Basic(value)) => Some(self.user_of_password(access, value, connection).await?),
            Some(Header::Bearer(value)) => {
                match self.tokens.as_ref().filter(|_| !keys::is_key(value) && !access.providers.is_empty()) {
                    Some(tokens) => {
                        return tokens.caller(access, value, self.fingerprint(value), self.clock.wall_ms()).await;
                    }
                    None => Some(self.user_of_key(access, value)?),
                }
            }
            None => user_of_certificate(access, connection)?,
        };
        let caller = self.local(access, user.as_deref());
        caller.ok_or_else(|| refuse("this cluster requires authentication", "phoenixmldb-cluster login"))
    }

    fn read_header<'a>(
        &self,
        login: &'a HeaderValue,
        connection: Option<&Connection>,
    ) -> Result<Header<'a>, PublicError> {
        let login = login.to_str().unwrap_or_default();
        let (method, value) = login.trim().split_once(' ').unwrap_or((login, ""));
        let is_key = method.eq_ignore_ascii_case("bearer");
        if !is_key && !method.eq_ignore_ascii_case("basic") {
            let how = "use Basic with base64-encoded name:password, or Bearer with an API key or a token";
            return Err(refuse("the authorization header is malformed", how));
        }
        let is_allowed = |by: &Connection| self.rules.allow_plain_passwords && by.is_near();
        if !connection.is_some_and(|by| by.is_private() || is_allowed(by)) {
            let what = match is_key {
                true if value.contains('.') => "token",
                true => "API key",
                false => "password",
            };
            let message = format!("this {what} was sent over an unencrypted connection and may have been intercepted");
            let help = format!("change the {what}, and connect with TLS");
            return Err(refuse(message, help).with("needs", "tls"));
        }
        Ok(if is_key { Header::Bearer(value.trim()) } else { Header::Basic(value) })
    }

    fn user_of_key(&self, access: &Access, key: &str) -> Result<String, PublicError> {
        let known = keys::split(key).and_then(|(id, secret)| Some((access.keys.get(id)?, secret)));
        let valid = known.filter(|(known, secret)| {
            let has_ended = known.ends_ms.is_some_and(|ends_ms| ends_ms <= self.clock.wall_ms());
            keys::is_equal(&keys::hash(secret), &known.hash.0) && !has_ended
        });
        let refused = || {
            if !keys::is_key(key) && key.contains('.') {
                let help = "an administrator can add one: phoenixmldb-cluster oidc add --help";
                return refuse("this cluster has no identity provider, and accepts no tokens", help)
                    .with("token", "issuer");
            }
            refuse(
                "this API key is invalid or has expired",
                "ask an administrator to run: phoenixmldb-cluster key create",
            )
        };
        valid.map(|(known, _)| known.user.clone()).ok_or_else(refused)
    }

    fn fingerprint(&self, value: &str) -> Fingerprint {
        let mut hash = Sha256::new();
        hash.update(self.secret.as_bytes());
        hash.update(value.as_bytes());
        hash.finalize().into()
    }

    async fn user_of_password(
        &self,
        access: &Access,
        value: &str,
        connection: Option<&Connection>,
    ) -> Result<String, PublicError> {
        let fingerprint = self.fingerprint(value);
        let remembered = || {
            let known = self.remembered.lock();
            known.get(access, &fingerprint, self.clock.monotonic()).map(str::to_owned)
        };
        // What is remembered is never delayed, so that wrong passwords of others lock nobody out.
        if let Some(user) = remembered() {
            return Ok(user);
        }
        let Some((name, password)) = name_and_password(value) else {
            let how = "use Basic with name:password in UTF-8, base64-encoded";
            return Err(refuse("the authorization header is malformed", how));
        };
        // A name that nobody can have gets the answer of one that nobody has.
        let name = names::name(&name).unwrap_or_default();
        let from = connection.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |connection| connection.client().ip());
        let left = self.delays.lock().left(from, &name, self.clock.monotonic());
        if !left.is_zero() {
            let message = "too many failed login attempts from this address";
            return Err(refuse(message, format!("retry in {} s", left.as_secs() + 1)));
        }
        let stored = access.users.get(&name).and_then(|user| user.password.as_ref());
        let is_right = self.hashing.verify(password, stored, || remembered().map(|_| true)).await?;
        let now = self.clock.monotonic();
        match stored.filter(|_| is_right) {
            Some(stored) => {
                self.right.fetch_add(1, Ordering::Relaxed);
                self.delays.lock().succeeded(from, &name);
                self.remembered.lock().add(fingerprint, &name, stored, now);
                Ok(name)
            }
            None => {
                self.wrong.fetch_add(1, Ordering::Relaxed);
                self.delays.lock().failed(from, &name, now);
                Err(wrong_login())
            }
        }
    }
}

/// The user in the certificate of a connection; `None`: it has none for a user. Error: the user is gone.
fn user_of_certificate(access: &Access, connection: Option<&Connection>) -> Result<Option<String>, PublicError> {
    // The certificate of a proxy says nothing about its clients.
    let direct = connection.filter(|connection| connection.forwarded.is_none());
    let Some((Some(Identity::User(name)), by)) = direct.map(|by| (&by.identity, by)) else { return Ok(None) };
    let is_holder =
        |name: &String| access.users.get(name).is_some_and(|user| by.user_since_ms.contains(&user.since_ms));
    names::name(name).ok().filter(is_holder).map(Some).ok_or_else(|| {
        refuse(
            "the user for whom this certificate was issued no longer exists",
            "ask an administrator for a new one: phoenixmldb-cluster key certificate NAME --to NAME.pem",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::access::{Hidden, Key, User};
    use phoenixmldb_types::clock::SystemClock;
    use phoenixmldb_types::connection::Forwarded;

    const PASSWORD: &str = "correct horse battery";

    #[test]
    fn the_clients_of_a_proxy_do_not_inherit_its_certificate() {
        let direct = Connection::tls("10.0.0.1:7".parse().unwrap(), Some(Identity::User("proxy".to_owned())));
        assert!(user_of_certificate(&Access::default(), Some(&direct)).is_err(), "the certificate is looked up");
        let forwarded = Connection { forwarded: Some(Forwarded { client: None, is_tls: true }), ..direct };
        assert_eq!(user_of_certificate(&Access::default(), Some(&forwarded)), Ok(None));
    }

    #[test]
    fn a_certificate_is_not_valid_for_a_later_user_of_its_name() {
        let by = Connection::tls("10.0.0.1:7".parse().unwrap(), Some(Identity::User("anna".to_owned())));
        let by = Connection { user_since_ms: 7..=7, ..by };
        for (since_ms, is_valid) in [(7, true), (8, false)] {
            let users = [("anna".to_owned(), User { since_ms, ..User::default() })].into();
            assert_eq!(user_of_certificate(&Access { users, ..Access::default() }, Some(&by)).is_ok(), is_valid);
        }
    }

    /// A cluster with the user anna, and a key of hers that ends then.
    fn cluster(ends_ms: Option<u64>) -> (Arc<Access>, HeaderValue) {
        let password = Some(Hidden(phoenixmldb_access::password::hash(PASSWORD).unwrap()));
        let (id, hash, whole) = keys::new_key();
        let key = Key { user: "anna".into(), hash: Hidden(hash), since_ms: 0, ends_ms };
        let users = [("anna".to_owned(), User { password, ..User::default() })].into();
        let access = Access { users, keys: [(id, key)].into(), ..Access::default() };
        (Arc::new(access), format!("Bearer {whole}").parse().unwrap())
    }

    fn basic(user: &str, password: &str) -> HeaderValue {
        format!("Basic {}", BASE64.encode(format!("{user}:{password}"))).parse().unwrap()
    }

    /// The user, or the message of the refusal.
    async fn who(sign_in: &SignIn, access: &Arc<Access>, login: Option<&HeaderValue>, from: &str) -> String {
        match sign_in.caller(access, login, Some(&Connection::plain(from.parse().unwrap()))).await {
            Ok(caller) => caller.shown().to_owned(),
            Err(error) => {
                assert_eq!(error.code, Code::Unauthenticated);
                error.message
            }
        }
    }

    fn sign_in(rules: CallerRules) -> SignIn {
        SignIn::new(Arc::new(SystemClock), Arc::new(rules), None)
    }

    #[tokio::test]
    async fn a_plain_password_is_refused_unless_the_operator_allows_it() {
        let (access, anna) = (cluster(None).0, basic("anna", PASSWORD));
        let refused = "this password was sent over an unencrypted connection and may have been intercepted";
        for (allow_plain_passwords, from, expected) in [
            (false, "127.0.0.1:7", "anna"),
            (false, "10.0.0.1:7", refused),
            (true, "10.0.0.1:7", "anna"),
            (true, "192.0.2.1:7", refused),
        ] {
            let sign_in = sign_in(CallerRules { allow_plain_passwords, ..CallerRules::default() });
            assert_eq!(who(&sign_in, &access, Some(&anna), from).await, expected, "{from}");
        }
    }

    #[tokio::test]
    async fn clients_behind_one_proxy_are_throttled_separately() {
        let sign_in = sign_in(CallerRules::default());
        let access = cluster(None).0;
        let attempt = async |client: &str, password: &str| {
            let forwarded = Some(Forwarded { client: client.parse().ok(), is_tls: true });
            let by = Connection { forwarded, ..Connection::tls("10.0.0.1:7".parse().unwrap(), None) };
            sign_in.caller(&access, Some(&basic("anna", password)), Some(&by)).await.err().map(|error| error.message)
        };
        // Enough failures for the longest delay, which outlasts the test on any machine.
        for _ in 0..10 {
            sign_in.delays.lock().failed(IpAddr::from([203, 0, 113, 9]), "anna", sign_in.clock.monotonic());
        }
        assert!(attempt("203.0.113.9", PASSWORD).await.unwrap().starts_with("too many failed login attempts"));
        assert_eq!(attempt("203.0.113.10", PASSWORD).await, None);
    }

    #[tokio::test]
    async fn a_key_that_has_ended_is_refused() {
        for (ends_ms, expected) in
            [(None, "anna"), (Some(u64::MAX), "anna"), (Some(1), "this API key is invalid or has expired")]
        {
            let (access, key) = cluster(ends_ms);
            assert_eq!(who(&sign_in(CallerRules::default()), &access, Some(&key), "127.0.0.1:7").await, expected);
        }
    }

    #[tokio::test]
    async fn a_node_may_want_a_login_before_the_cluster_does() {
        for (require_auth, expected) in [(false, "an anonymous client"), (true, "this cluster requires authentication")]
        {
            let sign_in = sign_in(CallerRules { require_auth, ..CallerRules::default() });
            assert_eq!(who(&sign_in, &cluster(None).0, None, "127.0.0.1:7").await, expected);
        }
    }

    #[tokio::test]
    async fn an_unknown_user_costs_a_hash_as_a_wrong_password_does() {
        let (sign_in, access) = (sign_in(CallerRules::default()), cluster(None).0);
        for (hashed, user) in (1..).zip(["anna", "nobody", "an\nna"]) {
            let refused = who(&sign_in, &access, Some(&basic(user, "a wrong password")), "127.0.0.1:7").await;
            assert_eq!((refused.as_str(), sign_in.logins()), ("wrong user or password", (0, hashed)));
        }
        assert_eq!(claimed_name(&basic("an\nna", "")), None, "the audit log gets no second line");
    }
}
