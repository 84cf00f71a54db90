//! Two sites of real processes, driven by the commands of `docs/operate/standby.md`.

use crate::erasure::files_with;
use crate::shared::{Servers, create, document, load, texts};
use phoenixmldb_client::changes::WatchOptions;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::http::get;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, user, write_private};
use phoenixmldb_cluster_tests::{cli, cli_command, client, healthy, ok, refused, turn, until};
use std::process::Output;

/// A word that compression leaves legible.
const SECRET: &str = "zwtgmlqucavltalsfyxaaoyj";

struct Site {
    servers: Servers,
    address: String,
    ca: String,
}

impl Site {
    async fn start(shards: u32) -> Self {
        let servers = Servers::start(1, shards, &["--replicas", "1"]).await;
        let (address, ca) = (servers.endpoints().remove(0), servers.folder().join("local/tls/ca.crt"));
        Self { servers, address, ca: ca.display().to_string() }
    }

    fn run(&self, args: &[&str]) -> Output {
        tokio::task::block_in_place(|| cli(&self.servers.endpoints(), args))
    }

    fn as_admin(&self, args: &[&str]) -> Output {
        let mut command = cli_command(&self.servers.endpoints(), args);
        command.env("PHOENIXMLDB_USER", "anna").env("PHOENIXMLDB_SECRET", PASSWORD);
        tokio::task::block_in_place(|| command.output().unwrap())
    }

    fn follow(&self, primary: &Self, flags: &[&str]) -> Output {
        self.run(&[&["standby", "follow", &primary.address, "--primary-ca", &primary.ca], flags].concat())
    }

    async fn until_status(&self, text: &str) {
        let has_text = || async { String::from_utf8_lossy(&self.run(&["standby", "status"]).stdout).contains(text) };
        until(&format!("the status shows {text}"), has_text).await;
    }

    fn path(&self, name: &str) -> String {
        self.servers.folder().join(name).display().to_string()
    }
}

async fn until_answer(client: &Client, query: &str, expected: &str) {
    let is_there =
        || async { client.query(query).await.is_ok_and(|it| it.items.iter().map(|it| &it.text).eq([expected])) };
    until(&format!("{query} is {expected}"), is_there).await;
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    let (_, error) = refused(output);
    assert!(error.contains(reason), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_receives_everything_and_erases_what_is_purged() {
    let _turn = turn().await;
    let (east, west) = tokio::join!(Site::start(3), Site::start(1));
    create(&east.servers.client, "people", "", &["p as text", "@id"]).await;
    let others = (0..20).map(|number| document(number.to_string(), format!("<p id='i{number}'>number {number}</p>")));
    load(&east.servers.client, "people", others.chain([document("a", format!("<p>{SECRET}</p>"))])).await;
    drop(ok(&east.run(&["container", "set", "people", "--history", "7d", "--add-label", "embargo"])));
    drop(ok(&east.run(&["label", "people", "3", "embargo"])));
    let module = "module namespace t = 'urn:tax'; declare function t:rate() { 19 };";
    drop(ok(&east.run(&["module", "put", &write_private(east.path("tax.xqm").as_ref(), module)])));

    assert_refused(&east.follow(&west, &[]), "only an empty cluster can become one");
    assert_refused(&west.follow(&west, &[]), "itself");
    assert_refused(&west.run(&["standby", "follow", &east.address, "--primary-ca", &west.ca]), "--primary-ca");
    assert_refused(&west.run(&["standby", "follow", "nonsense"]), "is not host:port");
    assert_refused(&west.follow(&east, &["--retain", "1s"]), "from 10 seconds to 7 days");
    assert_refused(&west.run(&["standby", "promote", "--yes"]), "has no standby, and is none");

    let password = write_private(east.path("password").as_ref(), PASSWORD);
    drop(ok(&east.run(&["user", "add", "anna", "--role", "admin", "--password-file", &password])));
    drop(ok(&east.as_admin(&["user", "add", "rita", "--role", "reader", "--password-file", &password])));
    drop(ok(&east.as_admin(&["role", "set", "standby", "replicate"])));
    drop(ok(&east.as_admin(&["user", "add", "west", "--role", "standby", "--no-password"])));
    let key_of = |name: &str| {
        let created = ok(&east.as_admin(&["key", "create", name]));
        write_private(
            east.path(name).as_ref(),
            created.split_whitespace().find(|word| word.starts_with("pxk_")).unwrap(),
        )
    };
    assert_refused(&west.follow(&east, &["--key-file", &key_of("rita")]), "whose role grants replicate");
    assert!(ok(&west.run(&["standby", "status"])).contains("has no standby"), "a refusal has changed the cluster");
    drop(ok(&west.follow(&east, &["--key-file", &key_of("west")])));

    let [admin, reader] = ["anna", "rita"].map(|name| user(&west.servers.endpoints(), name));
    until("the users have arrived", || async { west.as_admin(&["ls", "people"]).status.success() }).await;
    let query = "count(collection('people')/p[. contains text 'number'])";
    assert_eq!([texts(&admin, query).await, texts(&reader, query).await], [["20"], ["19"]]);
    assert_eq!(texts(&admin, "import module namespace t = 'urn:tax'; t:rate()").await, ["19"]);
    let history = ["history", "people", "3"];
    assert_eq!(ok(&west.as_admin(&history)), ok(&east.as_admin(&history)));
    let read = admin.get_document("people", "1", Consistency::Unspecified).await.unwrap().read.unwrap();
    assert_eq!(read.consistency(), Consistency::Stale);
    assert_eq!(refusal(admin.get_document("people", "1", Consistency::Strong).await).code, Code::Standby);
    assert_eq!(refusal(admin.get_document("people", "x", Consistency::Unspecified).await).code, Code::DocumentNotFound);
    let write = refusal(admin.put_document("people", "b", "<p/>").await);
    assert_eq!((write.code, write.get("primary_address")), (Code::Standby, Some(east.address.as_str())));
    assert_eq!(
        [get(&east.address, "/ready?primary").await.status, get(&west.address, "/ready?primary").await.status],
        [200, 503]
    );

    assert!(!files_with(west.servers.folder(), SECRET).is_empty());
    let mut west = west;
    west.servers.cluster.nodes[0].stop().unwrap();
    drop(ok(&east.as_admin(&["rm", "people", "a", "--purge", "--yes"])));
    until("the erasure waits for the standby", || async { ok(&east.as_admin(&["ops", "ls"])).contains("standby") })
        .await;
    west.servers.cluster.start().unwrap();
    drop(ok(&east.as_admin(&["ops", "wait", "erase", "--timeout", "2m"])));
    assert_eq!([&east, &west].map(|site| files_with(site.servers.folder(), SECRET).len()), [0, 0]);
    assert_eq!(texts(&admin, query).await, ["20"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_follow_a_switchover_a_promotion_and_a_failback() {
    let _turn = turn().await;
    let (mut east, mut west) = tokio::join!(Site::start(2), Site::start(2));
    create(&east.servers.client, "c", "", &["v"]).await;
    load(&east.servers.client, "c", ["kept", "changed", "deleted"].map(|name| document(name, "<d><v>common</v></d>")))
        .await;
    drop(ok(&west.follow(&east, &[])));
    until_answer(&west.servers.client, "count(collection('c'))", "3").await;

    east.until_status("following").await;
    let endpoints = vec![west.address.clone(), east.address.clone()];
    let reports = east.path("reports");
    let alone = east.run(&["drill", "run", "site-failover", "--yes", "--reports", &reports]);
    assert!(String::from_utf8_lossy(&alone.stdout).contains("needs an --endpoint of the standby"), "{alone:?}");
    let has_one_container = || async { west.servers.client.list_containers(false).await.unwrap().len() == 1 };
    until("the container of that drill has left the standby", has_one_container).await;
    let drill = tokio::task::block_in_place(|| {
        cli(&endpoints, &["drill", "run", "site-failover", "--yes", "--reports", &reports])
    });
    assert!(ok(&drill).contains(": passed") && ok(&drill).contains("0 after client retries"), "{drill:?}");

    let both = client(endpoints);
    let mut feed = both.watch("c", WatchOptions::default()).await.unwrap();
    let version = both.put_document("c", "last", "<e/>").await.unwrap().document.unwrap().version;
    assert_eq!(feed.next().await.unwrap().change.unwrap().name, "last");
    until_answer(&west.servers.client, "count(collection('c'))", "4").await;
    west.servers.cluster.nodes[0].kill().unwrap();
    both.put_document("c", "changed", "<d><v>divergent</v></d>").await.unwrap();
    both.delete_document("c", "deleted", false).await.unwrap();
    east.servers.cluster.nodes[0].kill().unwrap();
    west.servers.cluster.start().unwrap();
    until("the standby is back", || async { west.run(&["ls", "c"]).status.success() }).await;

    assert_refused(&west.run(&["standby", "promote"]), "has all commits up to");
    assert!(ok(&west.run(&["standby", "promote", "--accept-data-loss"])).contains("is the primary"));
    assert_eq!(both.get_document("c", "last", Consistency::Strong).await.unwrap().document.unwrap().version, version);
    both.put_document("c", "after", "<e/>").await.unwrap();
    assert_eq!(feed.next().await.unwrap().change.unwrap().name, "after");

    east.servers.cluster.start().unwrap();
    east.until_status("diverged").await;
    assert_eq!(refusal(east.servers.client.put_document("c", "late", "<e/>").await).code, Code::Standby);
    assert_refused(&east.follow(&west, &[]), "--save-to");
    let saved = east.path("saved");
    let followed = ok(&east.follow(&west, &["--save-to", &saved]));
    assert!(
        followed.contains("saved 1 document and 1 deletion") && followed.contains("without a new copy"),
        "{followed}"
    );
    assert_eq!(files_with(saved.as_ref(), "divergent").len(), 1);
    until_answer(&east.servers.client, "count(collection('c')/d[v = 'common']) || count(collection('c'))", "35").await;
    west.until_status("following").await;
    drop(ok(&east.run(&["standby", "switchover"])));
    both.put_document("c", "home", "<e/>").await.unwrap();
    assert_eq!(texts(&east.servers.client, "count(collection('c'))").await, ["6"]);
    healthy(&east.servers.client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_that_stays_away_is_given_up_and_starts_again() {
    let _turn = turn().await;
    let (east, mut west) = tokio::join!(Site::start(1), Site::start(1));
    create(&east.servers.client, "c", "", &[]).await;
    drop(ok(&west.follow(&east, &["--retain", "10s"])));
    until_answer(&west.servers.client, "count(collection('c'))", "0").await;
    west.servers.cluster.nodes[0].kill().unwrap();
    east.servers.client.put_document("c", "a", "<e/>").await.unwrap();
    east.until_status("--start-again").await;
    west.servers.cluster.start().unwrap();
    west.until_status("--start-again").await;
    drop(ok(&west.follow(&east, &["--start-again", "--yes"])));
    until_answer(&west.servers.client, "count(collection('c'))", "1").await;
}
