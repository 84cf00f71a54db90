//! Verifies a request body against the digests in its headers (RFC 9530, and the older RFCs 3230 and 1864).

use crate::headers::{CONTENT_MD5, DIGEST_HEADERS, list};
use crate::parameters::wrong_value;
use axum::http::HeaderMap;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::Md5;
use phoenixmldb_proto::problem::Problem;
use sha2::{Digest, Sha256, Sha512};

/// The values that the headers give for one algorithm, and the hash of the body so far.
#[derive(Default)]
struct Expected<D> {
    values: Vec<Vec<u8>>,
    hash: D,
}

impl<D: Digest> Expected<D> {
    fn update(&mut self, bytes: &[u8]) {
        if !self.values.is_empty() {
            self.hash.update(bytes);
        }
    }

    fn matches(self) -> bool {
        let actual = self.hash.finalize();
        self.values.iter().all(|value| value[..] == actual[..])
    }
}

#[derive(Default)]
pub(crate) struct Digests {
    md5: Expected<Md5>,
    sha256: Expected<Sha256>,
    sha512: Expected<Sha512>,
}

impl Digests {
    /// `None` if there is no digest header. Error: one of them has no value that can be verified.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Option<Box<Self>>, Problem> {
        let mut digests: Option<Box<Self>> = None;
        for name in DIGEST_HEADERS.into_iter().filter(|name| headers.contains_key(*name)) {
            let digests = digests.get_or_insert_default();
            let entries = list(headers, name);
            let invalid = || wrong_value(name, &entries.join(", "), "a sha-256, sha-512 or md5 digest in Base64");
            let mut is_verifiable = false;
            for entry in &entries {
                let named = if name == CONTENT_MD5 { Some(("md5", entry.as_str())) } else { entry.split_once('=') };
                let (algorithm, value) = named.ok_or_else(invalid)?;
                let values = match algorithm.trim().to_ascii_lowercase().as_str() {
                    "md5" => &mut digests.md5.values,
                    "sha-256" => &mut digests.sha256.values,
                    "sha-512" => &mut digests.sha512.values,
                    _ => continue,
                };
                let encoded = value.split(';').next().unwrap_or_default().trim().trim_matches(':');
                values.push(STANDARD.decode(encoded).map_err(|_| invalid())?);
                is_verifiable = true;
            }
            if !is_verifiable {
                return Err(invalid());
            }
        }
        Ok(digests)
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        self.sha256.update(bytes);
        self.sha512.update(bytes);
    }

    pub(crate) fn verify(self) -> Result<(), Problem> {
        if self.md5.matches() && self.sha256.matches() && self.sha512.matches() {
            return Ok(());
        }
        Err(Problem::invalid("the request body does not match its digest")
            .help("send the request again; the digest covers the bytes as they are sent, after compression"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_verified_or_rejected() {
        let is_accepted = |name: &'static str, value: String| {
            let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
            let Ok(Some(mut digests)) = Digests::of(&headers) else { return false };
            digests.update(b"ab");
            digests.update(b"c");
            digests.verify().is_ok()
        };
        let right = STANDARD.encode(Sha256::digest(b"abc"));
        assert!(is_accepted("Content-Digest", format!("crc32c=:AAAA:, sha-256=:{right}:")));
        assert!(is_accepted("Digest", format!("SHA-512={}", STANDARD.encode(Sha512::digest(b"abc")))));
        assert!(!is_accepted("Repr-Digest", format!("sha-256=:{right}:, sha-512=:{right}:")));
        assert!(!is_accepted("Digest", "MD5=AAAA".to_owned()));
        assert!(!is_accepted("Digest", "crc32c=AAAA".to_owned()));
        assert!(is_accepted("Content-MD5", "kAFQmDzST7DWlj99KOF/cg==".to_owned()));
        assert!(!is_accepted("Content-MD5", "AAFQmDzST7DWlj99KOF/cg==".to_owned()));
    }
}
