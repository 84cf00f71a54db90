//! Callers with the token of an identity provider. A verified token is remembered until it ends, or access control changes.

use super::remembered::Fingerprint;
use crate::limits::TOKENS_REMEMBERED_MAX;
use crate::security::provider_keys::ProviderKeys;
use phoenixmldb_access::Caller;
use phoenixmldb_oidc::rejection::Rejection;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Access, Code};
use quick_cache::sync::Cache;
use std::sync::{Arc, Weak};

pub(super) struct Tokens {
    pub(super) keys: Arc<ProviderKeys>,
    verified: Cache<Fingerprint, (Weak<Access>, Arc<Caller>)>,
}

fn refused(rejection: &Rejection) -> PublicError {
    PublicError::new(Code::Unauthenticated, rejection.to_string())
        .help(rejection.help())
        .with("token", rejection.kind())
}

/// When the caller's token ends, in milliseconds since 1970.
pub(super) fn ends_ms(caller: &Caller) -> Option<u64> {
    caller.token.as_ref()?.ends_ms
}

/// The refusal of a call that has outlasted its token.
pub(super) fn expired() -> PublicError {
    PublicError { message: "the token expired during the call".to_owned(), ..refused(&Rejection::Expired(0)) }
}

impl Tokens {
    pub(super) fn new(keys: Arc<ProviderKeys>) -> Self {
        Self { keys, verified: Cache::new(TOKENS_REMEMBERED_MAX) }
    }

    pub(super) async fn caller(
        &self,
        access: &Arc<Access>,
        token: &str,
        fingerprint: Fingerprint,
        now_ms: u64,
    ) -> Result<Arc<Caller>, PublicError> {
        if let Some((under, caller)) = self.verified.get(&fingerprint)
            && std::ptr::eq(under.as_ptr(), Arc::as_ptr(access))
            && ends_ms(&caller).is_some_and(|ends_ms| now_ms < ends_ms)
        {
            return Ok(caller);
        }
        let caller =
            Arc::new(Box::pin(self.keys.verify(token, access)).await.map_err(|rejection| refused(&rejection))?);
        self.verified.insert(fingerprint, (Arc::downgrade(access), caller.clone()));
        Ok(caller)
    }
}
