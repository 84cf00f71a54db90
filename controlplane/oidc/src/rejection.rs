//! Why a token is rejected. Texts from the token are already quoted and shortened.

use crate::limits::{SUBJECT_BYTES_MAX, TOKEN_BYTES_MAX};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Rejection {
    #[error("the token has {0} bytes; the limit is {TOKEN_BYTES_MAX}")]
    TooLarge(usize),
    #[error("the bearer value is neither an API key nor a JSON Web Token")]
    Malformed,
    #[error("the token is not signed")]
    Unsigned,
    #[error("the token is signed with the algorithm {0}; only RS256, PS256, ES256 and EdDSA are accepted")]
    Algorithm(String),
    #[error("the token is signed with the algorithm {0}, which its key does not allow")]
    AlgorithmOfKey(String),
    #[error("the token has critical header parameters, which are not supported")]
    Critical,
    #[error("the token is from the issuer {0}, which is not a provider of this cluster")]
    Issuer(String),
    #[error("the token is signed with the key {key}, which provider {provider} does not publish")]
    UnknownKey { provider: String, key: String },
    #[error("the signature of the token is not valid")]
    Signature { provider: String },
    #[error("the token is for the audience {found}, not {expected:?}")]
    Audience { found: String, expected: String },
    #[error("the token is an ID token, not an access token")]
    IdToken,
    #[error("the token is bound to a key of its holder, which this cluster cannot verify")]
    Bound,
    #[error("the token has no valid {0:?} claim")]
    Claim(String),
    #[error("the token expired {0} seconds ago")]
    Expired(u64),
    #[error("the token is not valid for another {0} seconds")]
    NotYetValid(u64),
    #[error("the subject of the token must have at most {SUBJECT_BYTES_MAX} bytes, and no control characters")]
    Subject,
    #[error("the provider left the groups of {0} out of the token, because there are too many")]
    TooManyGroups(String),
    #[error("no role is mapped to {user}, whose {claim:?} claim has {groups}")]
    NoRole { provider: String, user: String, claim: String, groups: String },
}

impl Rejection {
    /// For programs, in the metadata value `token` of the error.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::TooLarge(_) => "size",
            Self::Malformed | Self::Critical | Self::Claim(_) | Self::Subject => "malformed",
            Self::Unsigned | Self::Algorithm(_) | Self::AlgorithmOfKey(_) => "algorithm",
            Self::Issuer(_) => "issuer",
            Self::UnknownKey { .. } | Self::Signature { .. } => "signature",
            Self::Audience { .. } => "audience",
            Self::IdToken | Self::Bound => "type",
            Self::Expired(_) => "expired",
            Self::NotYetValid(_) => "early",
            Self::TooManyGroups(_) | Self::NoRole { .. } => "roles",
        }
    }

    /// The provider whose newer keys might verify the token.
    #[must_use]
    pub fn outdated_provider(&self) -> Option<&str> {
        if let Self::UnknownKey { provider, .. } | Self::Signature { provider } = self { Some(provider) } else { None }
    }

    /// What to do next.
    #[must_use]
    pub fn help(&self) -> String {
        match self {
            Self::TooLarge(_) | Self::TooManyGroups(_) => "have the provider send only the groups that this cluster maps, or application roles",
            Self::Malformed => "send an API key, or an access token that the provider issues as a JSON Web Token",
            Self::Unsigned | Self::Algorithm(_) | Self::AlgorithmOfKey(_) | Self::Critical => {
                "have the provider sign tokens with a key that it publishes, and the algorithm of that key"
            }
            Self::Issuer(_) => "the issuer must match exactly; an administrator can list them: phoenixmldb-cluster oidc ls",
            Self::UnknownKey { .. } | Self::Signature { .. } => {
                "get a new token; if the provider has just changed its keys, retry in 10 seconds, then run: phoenixmldb-cluster doctor"
            }
            Self::Audience { .. } | Self::IdToken | Self::Bound => "request a bearer access token for the audience of this cluster",
            Self::Claim(_) | Self::Subject => "have the provider send the claim, or change the provider's settings: phoenixmldb-cluster oidc add --help",
            Self::Expired(_) => "get a new token, for example with: phoenixmldb-cluster login --oidc",
            Self::NotYetValid(_) => "check the clocks of the provider and the nodes",
            Self::NoRole { provider, .. } => {
                return format!("ask an administrator to run: phoenixmldb-cluster oidc map {provider} GROUP --role ROLE");
            }
        }
        .to_owned()
    }
}
