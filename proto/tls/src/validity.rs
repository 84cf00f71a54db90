//! The time at which the validity period of a certificate is checked.

use crate::certificate::Certificate;
use phoenixmldb_types::clock::{Clock, SystemClock};
use rustls::Error;
use rustls::pki_types::{CertificateDer, UnixTime};
use std::sync::Arc;
use std::time::Duration;

/// The time of the system clock, as a handshake would use it.
pub(crate) fn now() -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(SystemClock.wall_ms()))
}

/// Times in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CheckTimes {
    pub now_ms: u64,
    /// The certificate of a cluster member is also accepted if it had not expired at this time, whatever its start
    /// date. Members must be able to connect in order to find out that a clock or a certificate is wrong.
    pub member_ms: u64,
}

/// Supplies the times for each handshake. The default is the system clock, without an exception for members.
#[derive(Clone, Default)]
pub struct ValidityClock(Option<Arc<dyn Fn() -> CheckTimes + Send + Sync>>);

impl std::fmt::Debug for ValidityClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ValidityClock")
    }
}

impl ValidityClock {
    #[must_use]
    pub fn new(times: impl Fn() -> CheckTimes + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(times)))
    }

    /// Runs `verify` at each time that applies to the certificate, until it succeeds.
    pub(crate) fn check<T>(
        &self,
        shown: &CertificateDer<'_>,
        system: UnixTime,
        verify: impl Fn(UnixTime) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let Some(times) = self.0.as_ref().map(|times| times()) else { return verify(system) };
        let at = |ms| UnixTime::since_unix_epoch(Duration::from_millis(ms));
        verify(at(times.now_ms)).or_else(|error| match Certificate::read(shown) {
            Ok(certificate) if certificate.is_member() => {
                verify(at(times.member_ms.max(certificate.begins_ms))).map_err(|_| error)
            }
            _ => Err(error),
        })
    }
}
