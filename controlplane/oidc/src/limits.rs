//! The limits of tokens and providers.

/// Longest token, in bytes: one with 200 groups that are UUIDs has 12 KiB.
pub const TOKEN_BYTES_MAX: usize = 16 << 10;

/// How far the clocks of a node and a provider may differ, in milliseconds: the usual allowance.
pub const LEEWAY_MS: u64 = 60_000;

/// Longest subject, in bytes, as OpenID Connect defines it.
pub const SUBJECT_BYTES_MAX: usize = 255;

/// Longest group, URL or other setting, in bytes: the distinguished name of an LDAP group fits.
pub const SETTING_BYTES_MAX: usize = 1_024;

/// Most scopes, and most login parameters: providers need a handful.
pub const SETTING_ITEMS_MAX: usize = 32;

/// Longest CA certificates of a provider, in bytes: a chain, but not the bundle of a system, since every node holds them.
pub const CA_BYTES_MAX: usize = 32 << 10;

/// Longest response of a provider, in bytes: a set of 100 keys with their certificates has a quarter of it.
pub const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Most signing keys of a provider: the largest publish about ten.
pub const KEYS_MAX: usize = 64;

/// Longest signing key without its certificates, in bytes: an RSA key of 8,192 bits.
pub const KEY_BYTES_MAX: usize = 2_048;

/// Longest time for one request to a provider, in milliseconds: two of them end within the default timeout of a call.
pub const REQUEST_MS_MAX: u64 = 5_000;

/// Most characters of a stranger's text in a message: enough to recognize a URL.
pub const SHOWN_CHARS_MAX: usize = 200;

/// A text from a token or a provider, as messages show it.
pub(crate) fn shown(text: &str) -> String {
    format!("{:?}", String::from_iter(text.chars().take(SHOWN_CHARS_MAX)))
}
