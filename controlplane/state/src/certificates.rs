//! Commands about the security of the cluster: whose certificates count, and how closed it is. Keys never come here: the
//! controllers keep those of the authorities in their own folders.

use crate::access_change::AccessRefusal;
use crate::cluster::ClusterState;
use crate::command::NodeSecurityStep;
use crate::migrations::Rules;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::SecurityLevel;

/// Most authorities of a kind whose certificates count at the same time: a new one, and the old one until all nodes have a
/// certificate of the new one.
const AUTHORITIES_MAX: usize = 2;

/// From now on certificates of these authorities count too. Without authorities it changes nothing.
pub(crate) fn trust(state: &mut ClusterState, node: &str, user: &str, now_ms: u64) -> Outcome {
    let known = (&mut state.security.node_authorities, &mut state.security.user_authorities);
    if node.is_empty() || known.0.first().is_some_and(|known| known == node) {
        return Outcome::Done;
    }
    for (known, new) in [(known.0, node), (known.1, user)] {
        known.insert(0, new.to_owned());
        known.truncate(AUTHORITIES_MAX);
    }
    state.version += 1;
    state.record(now_ms, Level::Info, "security", "the cluster has new authorities for certificates", "operator");
    Outcome::Done
}

/// From now on nodes show these certificates to clients, behind their own ones.
pub(crate) fn set_chain(state: &mut ClusterState, chain: &str, now_ms: u64) -> Outcome {
    if state.security.chain != chain {
        chain.clone_into(&mut state.security.chain);
        state.version += 1;
        let text = match chain.is_empty() {
            true => "nodes show no other authority's certificates any more",
            false => "nodes show that another authority has signed that of the cluster",
        };
        state.record(now_ms, Level::Info, "security", text, "operator");
    }
    Outcome::Done
}

/// Closes the cluster, or opens it again.
pub(crate) fn set_level(
    state: &mut ClusterState,
    level: SecurityLevel,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let before = state.security.level;
    if level > SecurityLevel::Open && state.security.node_authorities.is_empty() {
        return Err(Refusal::NoAuthority);
    }
    if level < SecurityLevel::Peers && before >= SecurityLevel::Peers && rules.keeps_mutual_tls() {
        return Err(Refusal::MutualTlsStays);
    }
    if level >= SecurityLevel::Peers && std::mem::take(&mut state.security.admits_named_nodes) {
        state.version += 1;
        state.record(now_ms, Level::Info, "security", "every new node needs a join token", "operator");
    }
    if before != level {
        state.security.level = level;
        state.version += 1;
        state.record(now_ms, Level::Info, "security", &format!("level {before}→{level}"), "operator");
    }
    Ok(Outcome::Done)
}

pub(crate) fn secure_nodes(state: &mut ClusterState, step: &NodeSecurityStep, now_ms: u64) -> Result<Outcome, Refusal> {
    let security = &mut state.security;
    let (text, by) = match step {
        NodeSecurityStep::Encrypt { node, user } if security.level == SecurityLevel::Open => {
            if security.node_authorities.is_empty() {
                (security.node_authorities, security.user_authorities) = (vec![node.clone()], vec![user.clone()]);
            }
            security.level = SecurityLevel::Tls;
            ("nodes are obtaining certificates", "control")
        }
        NodeSecurityStep::Authenticate if security.level == SecurityLevel::Tls => {
            (security.level, security.admits_named_nodes) = (SecurityLevel::Peers, state.access.is_open());
            ("nodes require mutual TLS", "control")
        }
        NodeSecurityStep::AdmitNamedNodes if !state.access.is_open() => {
            return Err(Refusal::Access(AccessRefusal::NodesNeedTokens));
        }
        NodeSecurityStep::AdmitNamedNodes if security.level >= SecurityLevel::Peers && !security.admits_named_nodes => {
            security.admits_named_nodes = true;
            ("named nodes can join without a token", "operator")
        }
        NodeSecurityStep::Encrypt { .. } | NodeSecurityStep::Authenticate | NodeSecurityStep::AdmitNamedNodes => {
            return Ok(Outcome::Done);
        }
    };
    state.version += 1;
    state.record(now_ms, Level::Info, "security", text, by);
    Ok(Outcome::Done)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, apply};
    use phoenixmldb_types::{ClusterId, Settings};

    fn formed() -> ClusterState {
        let mut state = ClusterState::default();
        let (cluster_id, settings) = (ClusterId::parse("c").unwrap(), Settings::default());
        apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 });
        state
    }

    #[test]
    fn a_cluster_needs_an_authority_before_it_is_closed() {
        let mut state = formed();
        let close = Command::SetSecurityLevel { level: SecurityLevel::Tls, now_ms: 2 };
        assert_eq!(apply(&mut state, &close), Outcome::Refused(Refusal::NoAuthority));
        assert!(state.map().unwrap().security.is_default());
        for (n, kept) in [("1", "1"), ("1", "1"), ("2", "2 1"), ("3", "3 2")] {
            let (node, user) = (format!("n{n}"), format!("u{n}"));
            assert_eq!(apply(&mut state, &Command::TrustAuthorities { node, user, now_ms: 3 }), Outcome::Done);
            let known = state.security.node_authorities.join(" ").replace('n', "");
            assert_eq!((known.as_str(), state.security.user_authorities.len()), (kept, kept.split(' ').count()));
        }
        let version = state.version;
        assert_eq!((apply(&mut state, &close), apply(&mut state, &close)), (Outcome::Done, Outcome::Done));
        assert_eq!((state.version, state.events.back().unwrap().text.as_str()), (version + 1, "level open→tls"));
        assert_eq!(state.map().unwrap().security.level, SecurityLevel::Tls);
        state.check().unwrap();
    }
}
