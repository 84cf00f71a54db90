//! A join token lets one node into a cluster that takes nodes with a certificate only. It is a text in PEM form with
//!
//! - a certificate that ends soon, in the name of the node, and its key: for the call by which the node gets its own one;
//! - the certificates of the authorities, so that the node trusts nobody but this cluster from its first call on.

use crate::authority::{Authority, new_key};
use crate::certificate::Certificate;
use crate::chain::certificates;
use crate::error::TlsError;
use crate::names::Subject;
use crate::pair::Pair;
use phoenixmldb_types::{ClusterId, Identity, NEWCOMER, NodeName};

/// How long a token can be used, in milliseconds: long enough to copy it to the new machine and start the node there.
const TOKEN_MS: u64 = 60 * 60 * 1_000;

pub struct JoinToken {
    pub cluster: ClusterId,
    /// The only name under which the node can join.
    pub node: NodeName,
    /// In milliseconds since 1970.
    pub ends_ms: u64,
    /// Certificates of the authorities that sign nodes, in PEM form.
    pub authorities: Vec<String>,
    /// What the node shows until it has a certificate of its own.
    pub pair: Pair,
}

impl std::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a join token for {} of {}", self.node, self.cluster)
    }
}

impl JoinToken {
    /// Makes a token. `authorities` are the certificates of all authorities that the cluster trusts, `signer` is the newest.
    pub fn make(
        signer: &Authority,
        authorities: &[String],
        (cluster, node): (&ClusterId, &NodeName),
        now_ms: u64,
    ) -> Result<String, TlsError> {
        let (key, public) = new_key()?;
        let identity = Identity::Node { name: node.clone(), raft_id: NEWCOMER };
        let subject = Subject { cluster: cluster.clone(), identity };
        let certificate = signer.sign_for(TOKEN_MS, &subject, &[], &public, now_ms)?;
        Ok(format!("{node} may join cluster {cluster} with this\n{certificate}{key}{}", authorities.concat()))
    }

    /// Reads a token as people copy it: with blanks around its lines, or with other line ends.
    pub fn read(text: &str) -> Result<Self, TlsError> {
        let text: String = text.lines().flat_map(|line| [line.trim(), "\n"]).collect();
        let malformed = || TlsError::Malformed("the join token is invalid or incomplete".to_owned());
        let pair = Pair::from_text(&text, &text).map_err(|_| malformed())?;
        let Certificate { subject, ends_ms, .. } = pair.certificate().clone();
        let subject = subject.ok_or_else(malformed)?;
        let node = subject.identity.newcomer().ok_or_else(malformed)?.clone();
        // What stands before the key belongs to the token's own certificate.
        let authorities = text.rsplit_once("PRIVATE KEY-----").map(|(_, rest)| certificates(rest)).unwrap_or_default();
        if authorities.is_empty() {
            return Err(malformed());
        }
        Ok(Self { cluster: subject.cluster, node, ends_ms, authorities, pair })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authority::Signs;

    #[test]
    fn a_token_is_read_as_people_copy_it() {
        let (cluster, node) = (ClusterId::parse("c").unwrap(), NodeName::parse("node4").unwrap());
        let [old, new] = [1, 2].map(|now_ms| Authority::new(&cluster, Signs::Nodes, now_ms * 1_000_000_000).unwrap());
        let known = [new.certificate().to_owned(), old.certificate().to_owned()];
        let now_ms = 2_000_000_000;
        let text = JoinToken::make(&new, &known, (&cluster, &node), now_ms).unwrap();
        for copied in [text.clone(), text.replace('\n', "\r\n"), text.replace('\n', " \n  "), format!("\n\n{text}\n")] {
            let token = JoinToken::read(&copied).unwrap();
            assert_eq!((&token.cluster, &token.node, token.authorities.len()), (&cluster, &node, 2));
            assert_eq!(token.ends_ms, now_ms + TOKEN_MS);
            assert!(token.pair.is_signed_by(&token.authorities[0]) && !token.pair.is_signed_by(&token.authorities[1]));
            assert!(!format!("{token:?}").contains("PRIVATE"));
        }
        let (key, public) = new_key().unwrap();
        let identity = Identity::Node { name: node, raft_id: phoenixmldb_types::RaftId(7) };
        let member = new.sign(&Subject { cluster, identity }, &[], &public, now_ms).unwrap();
        let half = &text[..text.len() / 2];
        for wrong in ["", "pxj_secret", half, &known.concat(), &format!("{member}{key}{}", known[0])] {
            assert_eq!(JoinToken::read(wrong).unwrap_err().to_string(), "the join token is invalid or incomplete");
        }
    }
}
