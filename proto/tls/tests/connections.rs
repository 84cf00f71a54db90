//! Which certificates open a connection, and what the others are told.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_tls::{
    Acceptor, Authority, Certificate, Chain, CheckTimes, Connector, JoinToken, Pair, Presented, Signs, Subject,
    TlsError, Trust, ValidityClock, new_key, read_authorities,
};
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::{ClusterId, Identity, NodeName, RaftId};
use rustls::pki_types::CertificateDer;

const YEAR_MS: u64 = 365 * 24 * 60 * 60 * 1_000;

fn now_ms() -> u64 {
    SystemClock.wall_ms()
}

fn authority(cluster: &str, signs: Signs) -> Authority {
    Authority::new(&ClusterId::parse(cluster).unwrap(), signs, now_ms()).unwrap()
}

fn trusted(authority: &Authority) -> Vec<CertificateDer<'static>> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ca.crt");
    std::fs::write(&file, authority.certificate()).unwrap();
    read_authorities(&file).unwrap()
}

fn node(name: &str) -> Identity {
    Identity::Node { name: NodeName::parse(name).unwrap(), raft_id: RaftId(7) }
}

fn signed(authority: &Authority, cluster: &str, identity: &Identity, at_ms: u64) -> Pair {
    let (key, public) = new_key().unwrap();
    let subject = Subject { cluster: ClusterId::parse(cluster).unwrap(), identity: identity.clone() };
    let certificate = authority.sign(&subject, &["node1.example".to_owned()], &public, at_ms).unwrap();
    Pair::from_text(&certificate, &key).unwrap()
}

/// Connects, and sends a byte. Returns what each side has made of the other: the name of the caller, and whether the port is
/// trusted.
async fn meet(
    server: &Acceptor,
    client: &Connector,
    host: &str,
) -> (Result<Option<Identity>, TlsError>, Result<(), TlsError>) {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let (one, other) = tokio::io::duplex(1 << 16);
    let accepting = async {
        let (mut stream, caller) = server.accept(one).await?;
        stream.write_u8(1).await.unwrap();
        stream.flush().await.unwrap();
        Ok(caller.and_then(|presented| presented.identity().cloned()))
    };
    let connecting = async {
        let (mut stream, _) = client.connect(host, other).await?;
        // A caller whose certificate is refused learns it only here.
        drop(stream.read_u8().await);
        Ok(())
    };
    tokio::join!(accepting, connecting)
}

#[tokio::test]
async fn any_node_of_the_cluster_answers_whatever_its_host_name_is() {
    let nodes = authority("c", Signs::Nodes);
    let server = Acceptor::new(&signed(&nodes, "c", &node("node1"), now_ms()), &[]).unwrap();
    let client = Connector::new(Trust::Authorities(trusted(&nodes)), None).unwrap();
    for host in ["node1.example", "tunnel.example", "127.0.0.1", "[::1]"] {
        assert_eq!(meet(&server, &client, host).await, (Ok(None), Ok(())), "{host}");
    }
}

#[tokio::test]
async fn a_certificate_of_another_kind_needs_its_host_name() {
    let company = authority("c", Signs::Users);
    let shown = signed(&company, "c", &Identity::User("web".into()), now_ms());
    let server = Acceptor::new(&shown, &[]).unwrap();
    let client = Connector::new(Trust::Authorities(trusted(&company)), None).unwrap();
    // It may only be shown by callers, so that even its own host name does not help.
    assert!(matches!(meet(&server, &client, "node1.example").await.1, Err(TlsError::Distrusted(_))));
}

#[tokio::test]
async fn a_wrong_certificate_is_refused_with_its_reason() {
    let (ours, others) = (authority("c", Signs::Nodes), authority("b", Signs::Nodes));
    let client = Connector::new(Trust::Nodes(trusted(&ours)), None).unwrap();
    let cases = [
        (signed(&others, "b", &node("node1"), now_ms()), "its certificate belongs to cluster b and was not issued by"),
        (signed(&ours, "c", &node("node1"), now_ms() - 2 * YEAR_MS), "its certificate has expired"),
        (signed(&ours, "c", &node("node1"), now_ms() + 2 * YEAR_MS), "its certificate is not yet valid"),
    ];
    for (shown, reason) in cases {
        let refused = meet(&Acceptor::new(&shown, &[]).unwrap(), &client, "node1.example").await.1.unwrap_err();
        assert!(refused.to_string().starts_with(reason), "{refused}");
    }
}

#[tokio::test]
async fn certificates_from_a_clock_that_is_months_ahead_are_valid() {
    let ahead_ms = now_ms() + YEAR_MS / 2;
    let nodes = Authority::new(&ClusterId::parse("c").unwrap(), Signs::Nodes, ahead_ms + 20 * YEAR_MS).unwrap();
    assert!(Certificate::from_text(nodes.certificate()).unwrap().begins_ms < now_ms());
    let port = Acceptor::new(&signed(&nodes, "c", &node("node1"), ahead_ms), &[]).unwrap();
    let client = Connector::new(Trust::Authorities(trusted(&nodes)), None).unwrap();
    assert_eq!(meet(&port, &client, "x").await, (Ok(None), Ok(())));
}

#[tokio::test]
async fn members_connect_despite_wrong_clocks_but_expiry_is_enforced() {
    let nodes = authority("c", Signs::Nodes);
    let right_ms = now_ms();
    let ahead_ms = right_ms + 2 * YEAR_MS;
    let token = Identity::Node { name: NodeName::parse("node4").unwrap(), raft_id: phoenixmldb_types::NEWCOMER };
    let cases = [
        ("issued by a clock that was ahead", node("node1"), ahead_ms, right_ms, right_ms, true),
        ("checked by an unconfirmed clock that is ahead", node("node1"), right_ms, ahead_ms, right_ms, true),
        ("expired by a confirmed clock", node("node1"), right_ms, ahead_ms, ahead_ms, false),
        ("an expired join token", token, right_ms, ahead_ms, right_ms, false),
    ];
    for (what, identity, issued_ms, now_ms, member_ms, accepts) in cases {
        let clock = ValidityClock::new(move || CheckTimes { now_ms, member_ms });
        let checked = signed(&nodes, "c", &identity, issued_ms);
        let current = signed(&nodes, "c", &node("node2"), now_ms);
        let port = Acceptor::with_clock(&current, &trusted(&nodes), clock.clone()).unwrap();
        let caller = Connector::new(Trust::Anybody, Some(&checked)).unwrap();
        assert_eq!(meet(&port, &caller, "x").await.0.is_ok(), accepts, "caller: {what}");
        let caller = Connector::with_clock(Trust::Nodes(trusted(&nodes)), None, clock).unwrap();
        let port = Acceptor::new(&checked, &[]).unwrap();
        assert_eq!(meet(&port, &caller, "x").await.1.is_ok(), accepts, "port: {what}");
    }
}

#[tokio::test]
async fn a_port_reads_the_name_of_a_caller_from_its_certificate() {
    let (nodes, users) = (authority("c", Signs::Nodes), authority("c", Signs::Users));
    let own = signed(&nodes, "c", &node("node1"), now_ms());
    let server = Acceptor::new(&own, &trusted(&nodes)).unwrap();
    let call = |pair: Pair| {
        let client = Connector::new(Trust::Nodes(trusted(&nodes)), Some(&pair)).unwrap();
        let server = &server;
        async move { meet(server, &client, "x").await.0 }
    };
    assert_eq!(call(signed(&nodes, "c", &node("node2"), now_ms())).await, Ok(Some(node("node2"))));
    let user = signed(&users, "c", &Identity::User("anna".into()), now_ms());
    assert!(
        matches!(call(user).await, Err(TlsError::Distrusted(_))),
        "a user is no node, whatever the certificate says"
    );
    let late = signed(&nodes, "c", &node("node2"), now_ms() - 2 * YEAR_MS);
    assert_eq!(call(late).await.unwrap_err().to_string(), "its certificate has expired");
}

#[tokio::test]
async fn who_trusts_the_authority_before_accepts_those_of_the_new_one() {
    let old = authority("c", Signs::Nodes);
    let new = old.successor(&ClusterId::parse("c").unwrap(), Signs::Nodes, now_ms()).unwrap();
    let again = Authority::from_text(new.certificate(), new.link(), &new.key()).unwrap();
    let (before, after) = (signed(&old, "c", &node("node1"), now_ms()), signed(&again, "c", &node("node2"), now_ms()));
    assert!(after.is_signed_by(new.certificate()) && !after.is_signed_by(old.certificate()));
    for (trust, shown, accepts) in
        [(&old, &before, true), (&old, &after, true), (&new, &after, true), (&new, &before, false)]
    {
        let port = Acceptor::new(shown, &trusted(trust)).unwrap();
        let client = Connector::new(Trust::Authorities(trusted(trust)), Some(shown)).unwrap();
        let (caller, reached) = meet(&port, &client, "x").await;
        assert_eq!((caller.is_ok(), reached.is_ok()), (accepts, accepts), "{shown:?}");
    }
}

/// What a port learns of a caller who has this certificate.
async fn presented(port: &Acceptor, shown: &Pair) -> Presented {
    let (one, other) = tokio::io::duplex(1 << 16);
    let client = Connector::new(Trust::Anybody, Some(shown)).unwrap();
    tokio::join!(port.accept(one), client.connect("x", other)).0.unwrap().1.unwrap()
}

#[tokio::test]
async fn an_accepted_caller_loses_trust_with_its_ca_or_at_its_expiry() {
    let (old, new) = (authority("c", Signs::Users), authority("c", Signs::Users));
    let own = signed(&authority("c", Signs::Nodes), "c", &node("node1"), now_ms());
    let port = |trust: &Authority, now_ms: u64| {
        let clock = ValidityClock::new(move || CheckTimes { now_ms, member_ms: now_ms });
        Acceptor::with_clock(&own, &trusted(trust), clock).unwrap()
    };
    let anna = presented(&port(&old, now_ms()), &signed(&old, "c", &Identity::User("anna".into()), now_ms())).await;
    assert!(port(&old, now_ms()).trusts(&anna));
    assert!(!port(&new, now_ms()).trusts(&anna) && !port(&old, now_ms() + 2 * YEAR_MS).trusts(&anna));
}

#[tokio::test]
async fn a_user_certificate_excludes_a_later_user_of_that_name() {
    let (users, now_ms) = (authority("c", Signs::Users), now_ms());
    let own = signed(&authority("c", Signs::Nodes), "c", &node("node1"), now_ms);
    let port = Acceptor::new(&own, &trusted(&users)).unwrap();
    let subject = Subject { cluster: ClusterId::parse("c").unwrap(), identity: Identity::User("anna".into()) };
    let (key, public) = new_key().unwrap();
    let current = Pair::from_text(&users.sign_user(&subject, 7, &public, now_ms).unwrap(), &key).unwrap();
    let current = presented(&port, &current).await;
    assert_eq!((current.identity(), current.user_since_ms()), (Some(&subject.identity), 7..=7));
    let earlier_release = presented(&port, &signed(&users, "c", &subject.identity, now_ms)).await.user_since_ms();
    assert!(earlier_release.contains(&now_ms) && !earlier_release.contains(&(now_ms + 3_000)));
}

#[tokio::test]
async fn a_join_token_is_no_node() {
    let nodes = authority("c", Signs::Nodes);
    let (cluster, name) = (ClusterId::parse("c").unwrap(), NodeName::parse("node4").unwrap());
    let text = JoinToken::make(&nodes, &[nodes.certificate().to_owned()], (&cluster, &name), now_ms()).unwrap();
    let token = JoinToken::read(&text).unwrap();
    let own = signed(&nodes, "c", &node("node1"), now_ms());
    let port = Acceptor::new(&own, &trusted(&nodes)).unwrap();
    let client = Connector::new(Trust::Nodes(trusted(&nodes)), Some(&token.pair)).unwrap();
    let caller = meet(&port, &client, "x").await.0.unwrap().unwrap();
    assert_eq!((caller.newcomer(), caller.disk()), (Some(&name), None));
    let pretends = Acceptor::new(&token.pair, &trusted(&nodes)).unwrap();
    let client = Connector::new(Trust::Authorities(trusted(&nodes)), None).unwrap();
    assert!(matches!(meet(&pretends, &client, "x").await.1, Err(TlsError::Distrusted(_))));
}

#[tokio::test]
async fn older_versions_of_tls_are_refused() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let nodes = authority("c", Signs::Nodes);
    let port = Acceptor::new(&signed(&nodes, "c", &node("node1"), now_ms()), &[]).unwrap();
    // The first message of a client that offers TLS 1.2 alone: version, random bytes, one cipher, no compression, one kind of
    // signatures.
    let signatures = [0, 8, 0, 13, 0, 4, 0, 2, 4, 3];
    let hello = [&[3, 3][..], &[7; 32], &[0, 0, 2, 0xc0, 0x2b, 1, 0], &signatures].concat();
    let message = [&[1, 0, 0, u8::try_from(hello.len()).unwrap()][..], &hello].concat();
    let record = [&[0x16, 3, 1, 0, u8::try_from(message.len()).unwrap()][..], &message].concat();
    let (one, mut other) = tokio::io::duplex(1 << 16);
    let calling = async {
        other.write_all(&record).await.unwrap();
        let mut alert = [0; 7];
        other.read_exact(&mut alert).await.unwrap();
        alert
    };
    let (accepted, alert) = tokio::join!(port.accept(one), calling);
    // Alert 70 is protocol_version.
    assert!(accepted.is_err() && (alert[0], alert[6]) == (0x15, 70), "{alert:?}");
}

#[tokio::test]
async fn a_port_without_tls_is_named_as_such() {
    use tokio::io::AsyncWriteExt;
    let nodes = authority("c", Signs::Nodes);
    let client = Connector::new(Trust::Authorities(trusted(&nodes)), None).unwrap();
    let (mut one, other) = tokio::io::duplex(1 << 16);
    one.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    assert_eq!(client.connect("x", other).await.unwrap_err(), TlsError::Plain);
    let (one, other) = tokio::io::duplex(1 << 16);
    drop(one);
    assert!(matches!(client.connect("x", other).await.unwrap_err(), TlsError::Plain | TlsError::Broken(_)));
}

#[test]
fn keys_that_others_can_read_and_pairs_that_do_not_fit_are_refused() {
    use std::os::unix::fs::PermissionsExt;
    let nodes = authority("c", Signs::Nodes);
    let subject = Subject { cluster: ClusterId::parse("c").unwrap(), identity: node("node1") };
    let folder = tempfile::tempdir().unwrap();
    let (certificate, key) = (folder.path().join("node.crt"), folder.path().join("node.key"));
    let (text, public) = new_key().unwrap();
    std::fs::write(&certificate, nodes.sign(&subject, &[], &public, now_ms()).unwrap()).unwrap();
    std::fs::write(&key, &text).unwrap();
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o644)).unwrap();
    let refused = Pair::read(&certificate, &key).unwrap_err();
    assert_eq!(refused.help(), format!("chmod 600 {}", key.display()));
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o600)).unwrap();
    let pair = Pair::read(&certificate, &key).unwrap();
    assert_eq!(pair.certificate().subject, Some(subject));
    std::fs::write(&key, new_key().unwrap().0).unwrap();
    assert_eq!(Pair::read(&certificate, &key).unwrap_err(), TlsError::OtherKey { path: key.clone() });
    std::fs::write(&key, "no key").unwrap();
    assert!(Pair::read(&certificate, &key).unwrap_err().to_string().contains("no PEM private key"));
    assert!(Pair::read(&key, &key).unwrap_err().to_string().contains("no PEM certificate"));
}

#[test]
fn an_authority_goes_on_from_its_certificate_and_key() {
    let nodes = authority("c", Signs::Nodes);
    let again = Authority::from_text(nodes.certificate(), nodes.link(), &nodes.key()).unwrap();
    let pair = signed(&again, "c", &node("node1"), now_ms());
    assert!(pair.certificate().ends_ms > now_ms() + YEAR_MS - 60_000);
    assert!(!format!("{again:?}").contains("PRIVATE"));
}

/// The authority of a company, and what it makes of the request of a cluster's authority.
fn company_signs(
    request: &str,
    change: impl FnOnce(&mut rcgen::CertificateParams),
) -> (CertificateDer<'static>, rcgen::Issuer<'static, rcgen::KeyPair>, String) {
    use rustls::pki_types::pem::PemObject;
    use x509_parser::prelude::{FromDer, X509CertificationRequest};
    let (key, mut root) = (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::default());
    root.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let certificate = root.self_signed(&key).unwrap().der().clone();
    let request = rustls::pki_types::CertificateSigningRequestDer::from_pem_slice(request.as_bytes()).unwrap();
    let asked = X509CertificationRequest::from_der(&request).unwrap().1.certification_request_info;
    let mut params = root.clone();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "PhoenixmlDb Cluster");
    params.distinguished_name.push(rcgen::DnType::CommonName, "nodes of c");
    let identifier =
        ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, &asked.subject_pki.subject_public_key.data);
    params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(identifier.as_ref().to_vec());
    change(&mut params);
    let issuer = rcgen::Issuer::new(root, key);
    let signed = params.signed_by(&rcgen::SubjectPublicKeyInfo::from_der(asked.subject_pki.raw).unwrap(), &issuer);
    (certificate, issuer, signed.unwrap().pem())
}

#[tokio::test]
async fn who_trusts_a_company_accepts_the_nodes_that_it_vouches_for() {
    let (nodes, cluster) = (authority("c", Signs::Nodes), ClusterId::parse("c").unwrap());
    let (root, company, chain) = company_signs(&nodes.signing_request(&cluster, Signs::Nodes).unwrap(), |_| ());
    let pasted = format!("{}{}", company.key().serialize_pem(), chain.replace('\n', " \r\n"));
    let chain = Chain::read(&pasted, nodes.certificate(), now_ms()).unwrap();
    assert!(!chain.text.contains("PRIVATE") && chain.signed_by.starts_with("CN=rcgen"), "{chain:?}");
    let client = Connector::new(Trust::Authorities(vec![root]), None).unwrap();
    let next = nodes.successor(&cluster, Signs::Nodes, now_ms()).unwrap();
    for (signer, chain, accepts) in [(&nodes, "", false), (&nodes, &chain.text, true), (&next, &chain.text, true)] {
        let shown = signed(signer, "c", &node("node1"), now_ms()).with_chain(chain).unwrap();
        let reached = meet(&Acceptor::new(&shown, &[]).unwrap(), &client, "node1.example").await.1;
        assert_eq!(reached.is_ok(), accepts, "{reached:?}");
    }
}

#[test]
fn a_chain_that_no_client_would_follow_is_refused() {
    let (nodes, cluster) = (authority("c", Signs::Nodes), ClusterId::parse("c").unwrap());
    let request = nodes.signing_request(&cluster, Signs::Nodes).unwrap();
    let made = |change: fn(&mut rcgen::CertificateParams)| company_signs(&request, change).2;
    for (text, why) in [
        (request.clone(), "it contains no PEM certificate"),
        (nodes.certificate().to_owned(), "it is the cluster's own certificate"),
        (authority("c", Signs::Nodes).certificate().to_owned(), "none of its certificates matches the key"),
        (made(|_| ()).repeat(6), "it exceeds the limit of 5 certificates"),
        (made(|_| ()).replacen("MII", "AAA", 1), "a certificate is corrupt"),
        (made(|params| params.is_ca = rcgen::IsCa::ExplicitNoCa), "it lacks CA:TRUE"),
        (made(|params| params.distinguished_name.push(rcgen::DnType::CommonName, "other")), "but must be issued for"),
        (made(|params| params.key_identifier_method = rcgen::KeyIdMethod::Sha256), "its key identifier differs"),
        (made(|params| params.not_after = rcgen::date_time_ymd(2020, 1, 1)), "it has expired"),
    ] {
        let refused = Chain::read(&text, nodes.certificate(), now_ms()).unwrap_err().to_string();
        assert!(refused.contains(why), "{why}: {refused}");
    }
}
