//! The bounds and defaults of a node's configuration.

/// Default of `--shutdown-timeout`, in milliseconds: the default grace period of Kubernetes.
pub const SHUTDOWN_TIMEOUT_MS_DEFAULT: u64 = 30_000;

/// Longest `--drain-delay`, in milliseconds: several times the slowest health checks of load balancers, so a longer one
/// is a mistaken unit.
pub const DRAIN_DELAY_MS_MAX: u64 = 600_000;

/// Most additional names in a node's certificate, in names: the certificate is sent in every handshake.
pub const TLS_NAMES_MAX: usize = 64;

/// Most cores, threads or jobs that the configuration may ask for, in threads: more than any machine has.
pub const CONFIGURED_THREADS_MAX: usize = 1_024;

/// Smallest cache that the configuration may ask for, in bytes: a lower figure has probably lost its unit.
pub const CACHE_BYTES_MIN: u64 = 1 << 20;
