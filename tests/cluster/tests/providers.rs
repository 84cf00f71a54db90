//! Tokens of an identity provider on real nodes. `tests/clients/oidc` has the flows of people, with a real provider.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use phoenixmldb_client::admin_v1::ProviderSettings;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::{Code, Credentials, PublicError};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, signed_in, user};
use phoenixmldb_cluster_tests::{cli, http, refused, turn, until};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[derive(Default)]
struct Provider {
    issuer: String,
    /// The number of the one key that it publishes. With 0 it is down.
    key: AtomicU8,
    requests: AtomicUsize,
}

fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap()
}

impl Provider {
    async fn start() -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = Arc::new(Self {
            issuer: format!("http://{}", listener.local_addr().unwrap()),
            key: 1.into(),
            ..Self::default()
        });
        let shared = provider.clone();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                drop(stream.read(&mut [0; 4_096]).await);
                shared.requests.fetch_add(1, Relaxed);
                let (issuer, number) = (&shared.issuer, shared.key.load(Relaxed));
                let jwk = json!({"kty": "OKP", "crv": "Ed25519", "kid": number.to_string(), "x": URL_SAFE_NO_PAD.encode(key(number).public_key())});
                // One object serves as the discovery document and as the key set.
                let body = json!({"issuer": issuer, "jwks_uri": issuer, "keys": [jwk]});
                let status = if number == 0 { "503 Service Unavailable" } else { "200 OK" };
                drop(
                    stream.write_all(format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}").as_bytes()).await,
                );
            }
        });
        provider
    }

    fn token(&self, number: u8, algorithm: &str, changes: Value) -> String {
        let mut claims = json!({"iss": self.issuer, "aud": "db", "sub": "U7", "name": "Anna", "exp": now_s() + 600, "groups": ["news"]});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let signed = [json!({"alg": algorithm, "kid": number.to_string()}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key(number).sign(signed.as_bytes())))
    }
}

fn now_s() -> i64 {
    jiff::Timestamp::now().as_second()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_are_verified_on_every_node_through_a_rotation_and_an_outage() {
    let _turn = turn().await;
    let (provider, mut servers) = (Provider::start().await, crate::shared::Servers::new(3, 2, &[]));
    servers.restart().await;
    let nodes = servers.endpoints();
    let settings =
        ProviderSettings { issuer: provider.issuer.clone(), audience: "db".to_owned(), ..Default::default() };
    assert!(
        refusal(servers.client.set_provider("corp", settings.clone()).await).message.contains("local administrator")
    );
    assert_eq!(provider.requests.load(Relaxed), 0);
    servers.client.add_user("root", Some(PASSWORD), vec!["admin".to_owned()]).await.unwrap();
    let root = user(&nodes, "root");
    let misspelled = ProviderSettings { issuer: format!("{}/", provider.issuer), ..settings.clone() };
    assert!(refusal(root.set_provider("corp", misspelled).await).message.contains("must match exactly"));
    root.set_provider("corp", settings).await.unwrap();
    root.create_container("articles", Default::default(), false).await.unwrap();
    root.add_labels("articles", vec!["embargo".to_owned()]).await.unwrap();
    root.set_role("editor", vec!["*:articles@*".to_owned(), "monitor".to_owned()]).await.unwrap();
    root.map_group("corp", "news", vec!["editor".to_owned()]).await.unwrap();
    root.map_group("corp", "*", vec!["reader".to_owned()]).await.unwrap();
    let valid = |number: u8| provider.token(number, "EdDSA", json!({}));

    // Two of the nodes forward the transaction, and its token is refreshed halfway.
    let current = Arc::new(Mutex::new(valid(1)));
    let source = current.clone();
    let credentials = Credentials::token(move || std::future::ready(Ok::<_, String>(source.lock().unwrap().clone())));
    let anna = signed_in(nodes.clone(), credentials);
    for (n, node) in nodes.iter().enumerate() {
        let transaction = anna.begin(Default::default()).await.unwrap();
        *current.lock().unwrap() = provider.token(1, "EdDSA", json!({"jti": n}));
        let line =
            format!("PUT /v1/containers/articles/documents/a{n}?transaction={}", transaction.info().transaction_id);
        let put = http::request(node, &line)
            .header("Authorization", &format!("Bearer {}", valid(1)))
            .header("Phoenixml-Label", "embargo");
        assert_eq!(put.body("application/xml", "<a/>").send().await.status, 200);
        transaction.commit().await.unwrap();
        let author = root.list_versions("articles", &format!("a{n}"), None, 0).await.unwrap().versions[0]
            .author
            .clone()
            .unwrap();
        assert_eq!([author.id, author.name], ["corp:U7", "Anna"]);
    }

    // The application's own stream must not carry the calls of its users.
    let visitor = root.with_token(&provider.token(1, "EdDSA", json!({"sub": "U8", "groups": []})));
    for _ in 0..30 {
        assert!(
            root.document_exists("articles", "a0").await.unwrap()
                && !visitor.document_exists("articles", "a0").await.unwrap()
        );
    }
    assert_eq!(
        refusal(visitor.put_document_with("articles", "b", "<b/>", PutOptions::default()).await).code,
        Code::PermissionDenied
    );

    provider.key.store(2, Relaxed);
    for node in &nodes {
        let page =
            http::request(node, "GET /v1/whoami").header("Authorization", &format!("Bearer {}", valid(2))).send().await;
        assert!(page.body.contains("corp:U7"), "{}", page.body);
    }
    provider.key.store(0, Relaxed);
    servers.restart().await;
    let before = provider.requests.load(Relaxed);
    let rejected = [
        (provider.token(2, "EdDSA", json!({"exp": now_s() - 3_600})), "expired"),
        (provider.token(2, "none", json!({})), "is not signed"),
        (provider.token(2, "EdDSA", json!({"padding": "x".repeat(15_000)})), "the limit is 16384"),
        (provider.token(2, "EdDSA", json!({"aud": "other"})), "is for the audience"),
        (provider.token(2, "EdDSA", json!({"iss": "https://id.invalid"})), "is from the issuer"),
        (provider.token(2, "HS256", json!({})), "only RS256"),
        (provider.token(2, "RS256", json!({})), "which its key does not allow"),
        (valid(1), "does not publish"),
        (valid(3), "does not publish"),
    ];
    for (token, reason) in &rejected {
        let page =
            http::request(&nodes[0], "GET /v1/whoami").header("Authorization", &format!("Bearer {token}")).send().await;
        assert!(
            page.status == 401
                && page.body.contains(reason)
                && page.headers["www-authenticate"].contains("invalid_token"),
            "{}",
            page.body
        );
    }
    assert!(
        provider.requests.load(Relaxed) - before <= 1 + nodes.len(),
        "unknown keys share one fetch, beside the periodic ones"
    );
    assert!(root.check_token(&rejected[3].0, Some("corp")).await.unwrap().reason.contains("is for the audience"));
    let log = servers.folder.path().join("node1/audit.log");
    let reasons = || {
        let entries = std::fs::read_to_string(&log).unwrap();
        Vec::from_iter(
            entries
                .lines()
                .filter_map(|line| Some(serde_json::from_str::<Value>(line).ok()?["reason"].as_str()?.to_owned())),
        )
    };
    until("the audit log has every reason", || async {
        rejected.iter().all(|(_, reason)| reasons().iter().any(|it| it.contains(reason)))
    })
    .await;
    let diagnosis = String::from_utf8(cli(&nodes, &["doctor"]).stdout).unwrap();
    assert!(diagnosis.contains("node1 cannot update the keys of identity provider corp"), "{diagnosis}");
    assert!(refused(&cli(&nodes, &["oidc", "ls"])).1.contains("needs admin"));

    // Three seconds of its leeway are left.
    let mut watch =
        root.with_token(&provider.token(2, "EdDSA", json!({"exp": now_s() - 57}))).watch_cluster(200).await.unwrap();
    let ended = loop {
        if let Err(status) = watch.message().await.map(Option::unwrap) {
            break PublicError::from(&status);
        }
    };
    assert_eq!((ended.code, ended.get("token")), (Code::Unauthenticated, Some("expired")));

    let anna = root.with_token(&valid(2));
    assert!(anna.document_exists("articles", "a0").await.unwrap());
    root.map_group("corp", "news", Vec::new()).await.unwrap();
    assert!(!anna.document_exists("articles", "a0").await.unwrap());
    let login = format!("Bearer {}", root.create_key("root", None).await.unwrap().key);
    for status in [200, 404] {
        assert_eq!(
            http::request(&nodes[1], "DELETE /v1/providers/corp").header("Authorization", &login).send().await.status,
            status
        );
    }
    assert_eq!(refusal(anna.who_am_i().await).get("token"), Some("issuer"));
}
