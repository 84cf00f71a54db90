//! Tests of the search for the control leader.

use super::*;
use crate::membership::Member;
use crate::peers::TcpDialer;
use phoenixmldb_types::{ClusterId, NodeName};

pub(crate) fn client(given: &[&str], voters: &[&str]) -> ControlClient {
    let voter = |address: &&str| Member {
        name: NodeName::parse("voter").unwrap(),
        raft_id: RaftId(2),
        peer_address: (*address).to_owned(),
        data: true,
    };
    let membership = &Membership {
        cluster_id: ClusterId::parse("c").unwrap(),
        incarnation: String::new(),
        voters: voters.iter().map(voter).collect(),
        founder: false,
        wants_vote: false,
        settings: None,
    };
    ControlClient::new(ClientConfig {
        membership,
        own: RaftId(1),
        given: given.iter().map(ToString::to_string).collect(),
        dialer: Arc::new(TcpDialer::default()),
        new_call_id: Box::new(|| CallId(1)),
    })
}

#[tokio::test]
async fn a_lasting_outage_of_all_controllers_is_not_waited_out_again() {
    let not_listening = tokio::net::TcpSocket::new_v4().unwrap();
    not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = not_listening.local_addr().unwrap();
    let client = client(&[&closed.to_string()], &[]);
    *client.last_answer.lock() -= Duration::from_millis(LEADER_SEARCH_MS);
    let asked = tokio::time::timeout(Duration::from_secs(20), client.snapshot(Duration::from_secs(600)));
    assert_eq!(asked.await.unwrap().unwrap_err().code, Code::ControlUnavailable);
}

#[test]
fn a_controller_without_a_known_address_is_not_asked() {
    assert_eq!(client(&["", "node1:5433"], &["", "node2:5433"]).addresses(), ["node2:5433", "node1:5433"]);
}
