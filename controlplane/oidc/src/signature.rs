//! The signatures of tokens: `jsonwebtoken`, with ring as its cryptography.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::signature::{self, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, RSA_PSS_2048_8192_SHA256, RsaPublicKeyComponents,
    UnparsedPublicKey,
};
use serde_json::Value;

/// The accepted algorithms, with the type and the curve of their keys. None has a shared secret.
pub(crate) const ALGORITHMS: [(&str, Algorithm, &str, Option<&str>); 4] = [
    ("RS256", Algorithm::RS256, "RSA", None),
    ("PS256", Algorithm::PS256, "RSA", None),
    ("ES256", Algorithm::ES256, "EC", Some("P-256")),
    ("EdDSA", Algorithm::EdDSA, "OKP", Some("Ed25519")),
];

static RING: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(RingVerifier(*algorithm, key.clone()))),
    key_utils: KeyUtils::new_unimplemented(),
};

struct RingVerifier(Algorithm, DecodingKey);

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), signature::Error> {
        let outcome = match (self.0, self.1.kind()) {
            (Algorithm::RS256 | Algorithm::PS256, DecodingKeyKind::RsaModulusExponent { n, e }) => {
                let padding =
                    if self.0 == Algorithm::RS256 { &RSA_PKCS1_2048_8192_SHA256 } else { &RSA_PSS_2048_8192_SHA256 };
                // Some providers write the modulus as a signed number.
                RsaPublicKeyComponents { n: n.strip_prefix(&[0]).unwrap_or(n), e }.verify(padding, message, signature)
            }
            (Algorithm::ES256, DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, key).verify(message, signature)
            }
            (Algorithm::EdDSA, DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(&ED25519, key).verify(message, signature)
            }
            _ => Err(ring::error::Unspecified),
        };
        outcome.map_err(|_| signature::Error::new())
    }
}

/// The algorithm of this name, if a JSON Web Key may verify it.
pub(crate) fn algorithm_for(key: &Value, name: &str) -> Option<Algorithm> {
    let (_, algorithm, kind, curve) = ALGORITHMS.into_iter().find(|(known, ..)| *known == name)?;
    let allows = |member: &str, value: &str| key[member].is_null() || key[member] == value;
    let verifies = key["key_ops"].as_array().is_none_or(|operations| operations.contains(&"verify".into()));
    let fits = key["kty"] == kind && key["crv"].as_str() == curve && allows("alg", name) && allows("use", "sig");
    (fits && verifies).then_some(algorithm)
}

pub(crate) fn is_valid(message: &str, signature: &str, key: Value, algorithm: Algorithm) -> bool {
    // An error means that it has been installed before.
    RING.install_default().ok();
    let key = serde_json::from_value::<Jwk>(key).ok().and_then(|key| DecodingKey::from_jwk(&key).ok());
    key.is_some_and(|key| jsonwebtoken::crypto::verify(signature, message.as_bytes(), &key, algorithm).unwrap_or(false))
}
