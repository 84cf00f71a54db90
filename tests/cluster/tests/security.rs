//! Who may do what: users, roles and keys on real nodes. `docs/internals/security.md` describes the design.

use phoenixmldb_access::{Need, calls::CALLS};
use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions};
use phoenixmldb_client::{Client, ClusterClientOptions, Code, Credentials, PublicError};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, signed_in, user};
use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, client, formed, healthy, http, ok, refused, small_single, turn, until,
};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;

/// A file with a password, as a script has it.
fn password_file(folder: &Path) -> String {
    let file = folder.join("password.txt");
    std::fs::write(&file, format!("{PASSWORD}\r\n")).unwrap();
    file.display().to_string()
}

/// Adds the first user, and one with few rights.
async fn with_users(folder: &Path, at: &[String]) -> (Client, Client) {
    let file = password_file(folder);
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(at, args));
    let (code, error) = refused(&run(&["user", "add", "bob", "--role", "reader", "--password-file", &file]));
    assert!(code == 8 && error.contains("this would leave no user who has the admin permission"), "{code} {error}");
    assert_eq!(ok(&run(&["user", "add", "Anna", "--role", "admin", "--password-file", &file])), "");
    let anna = user(at, "anna");
    anna.set_role("clerk", vec!["query,put:orders*".into(), "get:prices".into()]).await.unwrap();
    anna.add_user("bob", Some(PASSWORD), vec!["clerk".into()]).await.unwrap();
    (anna, user(at, "bob"))
}

/// What a caller gets for a container in every way of asking for it, with the name left out.
async fn answers(client: &Client, container: &str) -> Vec<String> {
    let name = |text: String| text.replace(container, "[NAME]");
    let told = |error: PublicError| name(format!("{:?} {} {} {error:?}", error.code, error.message, error.help));
    let options = || ContainerOptions::default();
    let query = |text: String| async move { refusal(client.query(&text).await) };
    let mut all = vec![
        told(refusal(client.get_document(container, "a.xml", Consistency::Strong).await)),
        told(refusal(client.put_document(container, "a.xml", "<a/>").await)),
        told(refusal(client.delete_document(container, "a.xml", false).await)),
        told(refusal(client.list_documents(container, "", 10, "").await)),
        told(refusal(client.get_container(container).await)),
        told(refusal(client.delete_container(container, false).await)),
        told(refusal(client.rename_container(container, "orders-old").await)),
        told(refusal(client.create_container(container, options(), false).await)),
        told(query(format!("count(collection('{container}'))")).await),
        told(query(format!("doc('{container}/a.xml')")).await),
        told(query(format!("let $c := concat('{container}', '') return collection($c)//x")).await),
        told(query(format!("declare function local:all() {{ collection('{container}') }}; local:all()//x")).await),
        told(query(format!("for $o in collection('orders')/o, $s in collection('{container}')/s return $s")).await),
    ];
    let explained =
        client.explain(&format!("collection('{container}')/s[@id = '1']"), Vec::new(), QueryOptions::default()).await;
    all.push(name(format!("{explained:?}")));
    let located = client.locate_key(container, "a.xml").await.unwrap();
    all.push(format!("{:?}", located.shard_key_path));
    all.push(format!("{:?}", client.query(&format!("doc-available('{container}/a.xml')")).await.unwrap().items));
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_see_and_change_only_what_their_roles_allow() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, open) = small_single(folder.path()).await;
    let at = vec![node.client.clone()];
    let keyed = ContainerOptions { shard_key_path: "/s/@id".into(), ..ContainerOptions::default() };
    for (container, options) in
        [("orders", ContainerOptions::default()), ("salaries", keyed), ("prices", ContainerOptions::default())]
    {
        open.create_container(container, options, false).await.unwrap();
    }
    open.put_document("orders", "a.xml", "<o/>").await.unwrap();
    open.put_document("salaries", "a.xml", "<s id='1'/>").await.unwrap();
    open.put_document("prices", "a.xml", "<p/>").await.unwrap();
    let (anna, bob) = with_users(folder.path(), &at).await;

    // A hidden container answers like one that does not exist.
    let (hidden, missing) = (answers(&bob, "salaries").await, answers(&bob, "nonsense").await);
    for (hidden, missing) in hidden.iter().zip(&missing) {
        assert_eq!(hidden, missing);
    }
    assert_eq!(anna.query("count(collection('salaries')/s)").await.unwrap().items[0].text, "1", "nothing was changed");
    let seen: Vec<String> =
        bob.list_containers(false).await.unwrap().into_iter().map(|container| container.name).collect();
    assert_eq!(seen, ["orders", "prices"]);

    // With some other right the caller hears what is missing.
    let denied = refusal(bob.put_document("prices", "a.xml", "<p/>").await);
    assert_eq!(
        (denied.code, denied.message.as_str()),
        (Code::PermissionDenied, "permission denied: bob needs put:prices")
    );
    assert_eq!(refusal(bob.query("collection('prices')").await).message, "permission denied: bob needs query:prices");
    let caught = "try { collection('prices') } catch * { 'caught' }";
    assert_eq!(refusal(bob.query(caught).await).code, Code::PermissionDenied, "a query cannot hide the refusal");
    let read = refusal(bob.get_document("orders", "a.xml", Consistency::Strong).await);
    assert_eq!(read.message, "permission denied: bob needs get:orders", "put does not read");
    assert_eq!(refusal(bob.get_cluster().await).message, "permission denied: bob needs monitor");
    let deleting = refusal(bob.delete_container("orders", false).await);
    assert_eq!(deleting.message, "permission denied: bob needs container:orders");
    anna.create_container("orders-2026", ContainerOptions::default(), false).await.unwrap();
    bob.put_document("orders-2026", "a.xml", "<o/>").await.unwrap();
    let joined = "count(for $a in collection('orders')/o, $b in collection('orders-2026')/o return $b)";
    assert_eq!(bob.query(joined).await.unwrap().items[0].text, "1");

    // No right leads to the files of a node.
    let file = folder.path().join("local/node.json").display().to_string();
    for function in ["doc", "unparsed-text", "json-doc"] {
        let outside = refusal(anna.query(&format!("{function}('file://{file}')")).await);
        assert!(outside.code == Code::QueryDynamic && outside.message.contains("file://"), "{outside:?}");
    }
    assert_eq!(bob.query("count(collection('orders')/o)").await.unwrap().items[0].text, "1");
    Box::pin(a_rename_needs_every_permission_on_both_names(&anna, &bob)).await;
    Box::pin(a_transaction_belongs_to_who_began_it(&at, &anna, &bob)).await;
}

async fn a_rename_needs_every_permission_on_both_names(anna: &Client, bob: &Client) {
    let all = ["get", "put", "delete", "query", "container"];
    let grant = |name: &str, missing: &str| {
        let held: Vec<&str> = all.into_iter().filter(|permission| *permission != missing).collect();
        format!("{}:{name}", held.join(","))
    };
    for missing in all {
        for (lacking, complete) in [("orders", "sold"), ("sold", "orders")] {
            anna.set_role("clerk", vec![grant(lacking, missing), grant(complete, "")]).await.unwrap();
            let denied = refusal(bob.rename_container("orders", "sold").await);
            assert_eq!(denied.code, Code::PermissionDenied, "{missing}:{lacking}");
            assert!(denied.message.contains(missing) && denied.message.ends_with(lacking), "{}", denied.message);
        }
    }
    anna.set_role("clerk", vec![grant("orders", ""), grant("sold", "")]).await.unwrap();
    // The refusal must not reveal whether a hidden name is in use.
    for new_name in ["salaries", "nonsense"] {
        assert_eq!(refusal(bob.rename_container("orders", new_name).await).code, Code::PermissionDenied);
    }
    assert_eq!(bob.rename_container("orders", "sold").await.unwrap().name, "sold");
}

async fn a_transaction_belongs_to_who_began_it(at: &[String], anna: &Client, bob: &Client) {
    for container in ["orders", "archive"] {
        anna.create_container(container, ContainerOptions::default(), false).await.unwrap();
        anna.put_document(container, "a.xml", "<o/>").await.unwrap();
    }
    anna.set_role("clerk", vec!["query,put:orders".into()]).await.unwrap();

    let txn = bob.begin(Default::default()).await.unwrap();
    txn.put("orders", "b.xml", "<o/>").await.unwrap();
    // What others hear of it is what they hear of a transaction that never was.
    let eve = user(at, "eve");
    anna.add_user("eve", Some(PASSWORD), vec!["writer".into()]).await.unwrap();
    let id = txn.transaction_id().to_owned();
    let told = |error: PublicError, id: &str| format!("{error:?}").replace(id, "[ID]");
    let never = "1@local".to_owned();
    for settle in [false, true] {
        let (theirs, none) = (eve.get_transaction(&id, settle).await, eve.get_transaction(&never, settle).await);
        assert_eq!(told(refusal(theirs), txn.id()), told(refusal(none), "1"), "settle {settle}");
    }
    let stolen = refusal(eve.resume(&id).put("orders", "c.xml", "<o/>").await);
    assert_eq!(stolen.code, Code::TxnNotFound);
    assert!(eve.list_transactions(false).await.unwrap().transactions.is_empty());
    assert_eq!(bob.list_transactions(false).await.unwrap().transactions.len(), 1);
    assert_eq!(bob.get_transaction(&id, false).await.unwrap().state, "open");

    // An update needs the right on each document that it changes.
    let update = "delete node doc('orders/a.xml')";
    assert_eq!(refusal(txn.execute(update).await).message, "permission denied: bob needs delete:orders");
    anna.set_role("reviewer", vec!["query".into()]).await.unwrap();
    anna.add_user("ray", Some(PASSWORD), vec!["reviewer".into()]).await.unwrap();
    let reviewing = user(at, "ray").begin(Default::default()).await.unwrap();
    let denied = refusal(reviewing.execute("insert node <x/> into doc('archive/a.xml')/o").await);
    assert_eq!(denied.message, "permission denied: ray needs put:archive");
    drop(reviewing.commit().await);
    assert_eq!(anna.query("count(doc('archive/a.xml')//x)").await.unwrap().items[0].text, "0");
    // The right is lost before the commit: nothing is written.
    anna.set_role("clerk", vec!["query:orders".into()]).await.unwrap();
    assert_eq!(refusal(txn.commit().await).message, "permission denied: bob needs put:orders");
    assert_eq!(anna.query("count(collection('orders')/o)").await.unwrap().items[0].text, "1");

    // An operator can end the transaction of another.
    let txn = bob.begin(Default::default()).await.unwrap();
    anna.resume(txn.transaction_id()).rollback().await.unwrap();
    assert_eq!(bob.get_transaction(txn.transaction_id(), false).await.unwrap().state, "aborted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_cluster_asks_everybody_and_needs_no_controller() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster =
        LocalCluster::split(folder.path(), 1, 2, &[SMALL_CLUSTER, &["--replicas", "1"]].concat()).unwrap();
    let open = formed(&mut cluster).await;
    open.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let at = cluster.endpoints();
    let (anna, bob) = with_users(folder.path(), &at).await;

    // Programs that do not sign in yet go on working, and make no admin.
    open.put_document("orders", "a.xml", "<o/>").await.unwrap();
    let denied = refusal(open.add_user("eve", Some(PASSWORD), vec!["admin".into()]).await);
    assert_eq!(denied.message, "permission denied: an anonymous client needs admin");
    let too_early = refusal(open.require_login(true).await);
    assert_eq!(too_early.code, Code::PermissionDenied);
    let key = anna.create_key("bob", None).await.unwrap().key;
    anna.require_login(true).await.unwrap();

    for node in &at {
        let asked = refusal(client(vec![node.clone()]).get_document("orders", "a.xml", Consistency::Strong).await);
        assert_eq!(
            (asked.message.as_str(), asked.help.as_str()),
            ("this cluster requires authentication", "phoenixmldb-cluster login")
        );
        assert_eq!(http::get(node, "/ready").await.status, 200, "programs that watch nodes need no login");
        let page = http::get(node, "/metrics").await;
        assert_eq!((page.status, page.headers["www-authenticate"].as_str()), (401, "Basic realm=\"phoenixmldb\""));
    }
    let (code, error) = refused(&tokio::task::block_in_place(|| cli(&at, &["status"])));
    assert!(
        code == 4
            && error.ends_with("  why:  this cluster requires authentication\n  next: phoenixmldb-cluster login\n"),
        "{error}"
    );
    let wrong = |name: &str| {
        let (user, password) = (name.to_owned(), "a wrong password".to_owned());
        signed_in(at.clone(), Credentials::Password { user, password })
    };
    let (known, unknown) = (refusal(wrong("bob").who_am_i().await), refusal(wrong("nobody").who_am_i().await));
    assert_eq!((known.code, format!("{known:?}")), (Code::Unauthenticated, format!("{unknown:?}")));

    // Every node knows whose a transaction is.
    let txn = bob.begin(Default::default()).await.unwrap();
    for node in &at {
        let credentials = Some(Credentials::Password { user: "bob".into(), password: PASSWORD.into() });
        let only =
            ClusterClientOptions { nodes: vec![node.clone()], no_discovery: true, credentials, ..Default::default() };
        assert_eq!(
            Client::new(only).unwrap().get_transaction(txn.transaction_id(), false).await.unwrap().state,
            "open"
        );
    }
    txn.rollback().await.unwrap();

    // Without the controller everything goes on but changes of users.
    cluster.node("control1").unwrap().kill().unwrap();
    for node in &at {
        let by_key = signed_in(vec![node.clone()], Credentials::Key(key.clone()));
        for client in [&by_key, &user(std::slice::from_ref(node), "BOB")] {
            assert_eq!(client.who_am_i().await.unwrap().roles, ["clerk"]);
            client.put_document("orders", "b.xml", "<o/>").await.unwrap();
        }
    }
    cluster.node("control1").unwrap().start().unwrap();
    until("the controller leads again", || async { anna.set_role("guest", Vec::new()).await.is_ok() }).await;
    // A change of users waits only for the nodes that the restarted controller has heard from.
    healthy(&anna).await;

    // A removed user is refused at once, also with a key and with a login that was remembered. What he watches ends.
    anna.set_user("bob", None, vec!["clerk".into(), "monitor".into()]).await.unwrap();
    let mut watched = bob.watch_cluster(100).await.unwrap();
    assert!(watched.message().await.unwrap().is_some());
    anna.remove_user("bob").await.unwrap();
    let ends = async { while matches!(watched.message().await, Ok(Some(_))) {} };
    tokio::time::timeout(std::time::Duration::from_secs(60), ends).await.unwrap();
    for client in [&bob, &signed_in(at.clone(), Credentials::Key(key))] {
        assert_eq!(refusal(client.put_document("orders", "c.xml", "<o/>").await).code, Code::Unauthenticated);
    }
    anna.require_login(false).await.unwrap();
    open.put_document("orders", "d.xml", "<o/>").await.unwrap();
}

/// Only the calls of programs that watch nodes are answered without a login.
async fn no_call_is_answered_without_a_login(address: &str) {
    let mut refused = 0;
    for (service, methods) in CALLS {
        for (method, need) in *methods {
            if *need == Need::Nobody {
                continue;
            }
            refused += 1;
            match service.is_empty() {
                true => assert_eq!(http::get(address, &format!("/{method}")).await.status, 401, "{method}"),
                false => {
                    let answer = http::call(address, &format!("/{service}/{method}")).await;
                    let status = answer.headers.get("grpc-status").map(String::as_str);
                    assert_eq!(status, Some("16"), "{service}/{method}: {answer:?}");
                }
            }
        }
    }
    assert!(refused > 60, "{refused}");
    let page = http::get(address, "/metrics").await.body;
    assert!(page.contains("Authorization: Bearer") && !page.contains("phoenixmldb-cluster login"), "{page}");
}

/// A file of the original product, whose users can sign in from the first moment on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_of_a_file_of_the_original_product_sign_in() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    // A test vector of crypt_blowfish, for the password U*U.
    let hash = "$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
    let file = folder.path().join("server.json");
    let text = r#"{"authentication": {"enabled": true, "type": "basic", "users": {"admin": "HASH", "app1": "HASH"}},
        "authorization": {"roles": {"admin": ["*"], "writer": ["query", "get", "put", "delete"]},
                          "userRoles": {"admin": "admin", "app1": "writer"}}}"#;
    std::fs::write(&file, text.replace("HASH", hash)).unwrap();
    let mut node = LocalNode::single(folder.path(), free_ports(1).unwrap()[0]).unwrap();
    node.add_args(&["--shards", "1", "--config", &file.display().to_string()]);
    node.start().unwrap();
    let at = vec![node.client.clone()];
    let with = |user: &str, password: &str| {
        signed_in(at.clone(), Credentials::Password { user: user.into(), password: password.into() })
    };
    let (admin, app) = (with("admin", "U*U"), with("app1", "U*U"));
    until("the admin can sign in", || async { admin.who_am_i().await.is_ok_and(|me| me.login_required) }).await;
    admin.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    until("the program can sign in", || async { app.put_document("orders", "a.xml", "<o/>").await.is_ok() }).await;
    assert_eq!(refusal(app.add_user("eve", Some(PASSWORD), Vec::new()).await).code, Code::PermissionDenied);
    assert_eq!(refusal(client(at.clone()).query("1").await).message, "this cluster requires authentication");
    no_call_is_answered_without_a_login(&node.client).await;

    // The admin forgets the password: the owner of the folder gives a new one, and nobody else can.
    let (password, data) = (password_file(folder.path()), folder.path().join("local").display().to_string());
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    let (code, error) = refused(&run(&["user", "reset", "nobody", "--data", &data, "--password-file", &password]));
    assert!(code == 8 && error.contains("user \"nobody\" does not exist"), "{code} {error}");
    drop(ok(&run(&["user", "reset", "admin", "--data", &data, "--password-file", &password])));
    assert_eq!(with("admin", PASSWORD).who_am_i().await.unwrap().user, "admin");
    assert_eq!(refusal(with("admin", "U*U").who_am_i().await).code, Code::Unauthenticated);
    assert!(!folder.path().join("local/user-reset.json").exists());
}
