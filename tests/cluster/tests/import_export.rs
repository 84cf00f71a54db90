//! Export and import: an imported container equals the exported one, and an import survives the loss of nodes.

use crate::backup::{Documents, documents};
use crate::shared::Servers;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials, TransactionOptions};
use phoenixmldb_cluster_tests::random::{self, Draw, RandomDocument};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{cli, cli_command, drill_size, healthy, ok, refused, turn, until};
use phoenixmldb_local::sibling;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Output, Stdio};

/// Everything that a user can store in a container: text and metadata of each document, and the settings.
type Content = (Documents, ContainerOptions);

async fn content_of(client: &Client, container: &str) -> Content {
    let documents = documents(client, container, None).await;
    (documents, client.get_container(container).await.unwrap().options.unwrap())
}

/// What a text says, however it is written: without quotes, references, CDATA and the choice of prefixes.
fn meaning(text: &str) -> String {
    let text = text.trim_start_matches('\u{FEFF}');
    if text.starts_with('{') {
        return serde_json::from_str::<serde_json::Value>(text).unwrap().to_string();
    }
    let mut said = String::new();
    let document = roxmltree::Document::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    say(document.root(), &mut said);
    said
}

fn say(node: roxmltree::Node<'_, '_>, said: &mut String) {
    let name = |space: Option<&str>, local: &str| format!("{{{}}}{local}", space.unwrap_or_default());
    if node.is_element() {
        let mut attributes: Vec<String> =
            node.attributes().map(|a| format!("{}={:?}", name(a.namespace(), a.name()), a.value())).collect();
        attributes.sort();
        said.push_str(&format!("<{} {attributes:?}>", name(node.tag_name().namespace(), node.tag_name().name())));
    }
    if let Some(instruction) = node.pi() {
        said.push_str(&format!("<?{} {}?>", instruction.target, instruction.value.unwrap_or_default()));
    } else if node.is_comment() {
        said.push_str(&format!("<!--{}-->", node.text().unwrap_or_default()));
    } else if node.is_text() {
        said.push_str(node.text().unwrap_or_default());
    }
    node.children().for_each(|child| say(child, said));
    said.push_str(if node.is_element() { "</>" } else { "" });
}

/// Updates of XML and of JSON documents. A JSON document has to remain one.
const UPDATES: [&str; 5] = [
    "for $m in D/map[@xml][v/*] return insert node <n a='1'>é<!--c--></n> into $m/v",
    "delete nodes D//comment()",
    "for $e in D/map[@xml]/v//*[not(*)][@a] return replace value of node $e with ' <&amp;> '",
    "for $m in D/map[number(k) mod 3 = 0] return delete node $m/tags",
    "for $e in D/map[@xml]/v/*[1] return rename node $e as QName('urn:new', 'new:name')",
];

/// Puts random documents of a seed, updates some, exports their container, and imports it from a folder and from an
/// archive. Every import has to equal the exported container. Returns what that had.
async fn compare(servers: &Servers, options: &ContainerOptions, seed: u64) -> Content {
    let client = &servers.client;
    let at = &servers.endpoints();
    let name = |which: &str| format!("{which}{}", if options.shard_key_path.is_empty() { "" } else { "-keyed" });
    let file = |which: &str| servers.folder().join(name(which)).display().to_string();
    let documents = Draw::new(seed).documents(40);
    let container = name("first");
    client.create_container(&container, options.clone(), false).await.unwrap();
    let with =
        |document: &RandomDocument| PutOptions { metadata: Some(document.metadata.clone()), ..PutOptions::default() };
    // The second half in one transaction.
    let (alone, together) = documents.split_at(documents.len() / 2);
    for document in alone {
        client.put_document_with(&container, &document.name, document.text.clone(), with(document)).await.unwrap();
    }
    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    for document in together {
        txn.put_with(&container, &document.name, document.text.clone(), with(document)).await.unwrap();
    }
    txn.commit().await.unwrap();
    if options.preserve_whitespace != Some(false) {
        for document in &documents {
            let got = client.get_document(&container, &document.name, Consistency::Strong).await.unwrap();
            let text = String::from_utf8(got.content.to_vec()).unwrap();
            assert_eq!(meaning(&text), meaning(&document.text), "{}: {}", document.name, document.text);
            assert_eq!(got.metadata.unwrap_or_default().values, document.metadata, "{}", document.name);
        }
    }
    for update in UPDATES {
        client.execute(&update.replace('D', &format!("collection('{container}')"))).await.unwrap();
    }

    // Settings that are not the defaults are exported, and `import` creates the container with them.
    if *options == ContainerOptions::default() {
        for copy in ["second", "third", "fourth"] {
            client.create_container(copy, ContainerOptions::default(), false).await.unwrap();
        }
    }
    let first = content_of(client, &container).await;
    assert_eq!(first.0.len(), documents.len());
    let said = ok(&cli(at, &["export", &container, &file("out")]));
    assert!(said.starts_with(&format!("{} documents written", first.0.len())), "{said}");
    let packed = Command::new("tar").args(["czf", &file("out.tgz"), "-C", &file("out"), "."]).status().unwrap();
    assert!(packed.success());
    for (copy, from) in [("second", "out"), ("third", "out.tgz")] {
        let said = ok(&cli(at, &["import", &name(copy), &file(from)]));
        assert!(said.starts_with(&format!("{} documents stored", first.0.len())), "{said}");
        assert_eq!(content_of(client, &name(copy)).await, first);
    }

    // A repeated import finds every document equal, whatever its spelling, and the container strips whitespace or not.
    let said = ok(&cli(at, &["import", &name("second"), &file("out")]));
    assert!(said.starts_with("0 documents stored") && said.ends_with("40 already present\n"), "{said}");

    for name in first.0.keys().step_by(2) {
        let options = PutOptions { metadata: Some(BTreeMap::new()), ..PutOptions::default() };
        client.put_document_with(&container, name, "<map><k>1</k></map>", options).await.unwrap();
    }
    let changed = content_of(client, &container).await;
    let (status, told) = refused(&cli(at, &["export", &container, &file("out")]));
    assert!(status == 8 && told.contains("name a new or empty directory"), "{told}");
    ok(&cli(at, &["export", &container, &file("later")])).clear();
    ok(&cli(at, &["import", &name("fourth"), &file("later")])).clear();
    assert_eq!(content_of(client, &name("fourth")).await, changed);

    // The earlier export replaces the later edits only on request.
    assert_eq!(cli(at, &["import", &container, &file("out")]).status.code(), Some(9));
    assert_eq!(content_of(client, &container).await, changed);
    let said = ok(&cli(at, &["import", &container, &file("out"), "--overwrite"]));
    assert!(said.starts_with("20 documents stored") && said.ends_with("20 already present, 20 replaced\n"), "{said}");
    assert_eq!(content_of(client, &container).await, first);
    first
}

/// On one node and on three, which have to store the same.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_imported_container_equals_the_exported_one() {
    let _turn = turn().await;
    let seed = random::seed();
    let plain = ContainerOptions::default();
    let keyed = ContainerOptions {
        indexes: vec!["total".into(), "@a".into()],
        shard_key_path: "/map/k".into(),
        preserve_whitespace: Some(false),
    };
    let one = Servers::start(1, 2, &[]).await;
    compare(&one, &plain, seed).await;
    let on_one = compare(&one, &keyed, seed ^ 1).await;
    drop(one);
    assert_eq!(compare(&Servers::steady(3, &[]).await, &keyed, seed ^ 1).await, on_one);
}

/// Runs a shell script in which `import ARGUMENTS` imports standard input into the container `piped`.
fn piped(address: &str, script: &str) -> String {
    let program = sibling("phoenixmldb-cluster").unwrap();
    let import = format!("import() {{ {} --endpoint {address} import piped - \"$@\"; }}", program.display());
    let output = Command::new("sh").arg("-c").arg(format!("{import}; {script}")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

async fn an_import_from_standard_input_overwrites_no_earlier_one(servers: &Servers) {
    let client = &servers.client;
    let node = &servers.cluster.nodes[0];
    client.create_container("piped", ContainerOptions::default(), false).await.unwrap();
    piped(&node.client, r"printf '[1]\n[2]\n[3]\n' | import");
    let first = content_of(client, "piped").await.0;
    assert_eq!(Vec::from_iter(first.keys()), ["1.json", "2.json", "3.json"]);

    // The gap must not make the names look free.
    client.delete_document("piped", "1.json", false).await.unwrap();
    let second = piped(&node.client, r"printf '[4]\n[5]\n' | import --json");
    let second: serde_json::Value = serde_json::from_str(&second).unwrap();
    let prefix = second["inputPrefix"].as_str().unwrap();
    let resumed = piped(&node.client, &format!(r"printf '[4]\n[5]\n[6]\n' | import --prefix {prefix} --resume"));
    assert!(resumed.starts_with("1 document stored") && resumed.contains("2 already present"), "{resumed}");

    piped(&node.client, r"for n in 7 8 9; do printf '[%s]\n[%s]\n' $n $n | import --prefix new/ & done; wait");
    let mut texts: Vec<String> = content_of(client, "piped").await.0.into_values().map(|(text, _)| text).collect();
    texts.sort();
    assert_eq!(texts.concat(), "[2][3][4][5][6][7][7][8][8][9][9]");
}

async fn a_terminal_shows_the_progress_of_an_import(servers: &Servers) {
    let client = &servers.client;
    let node = &servers.cluster.nodes[0];
    client.create_container("all", ContainerOptions::default(), false).await.unwrap();
    let program = sibling("phoenixmldb-cluster").unwrap();
    // The rest comes when a key is pressed, which must not move the cursor.
    let input = "stty -echo; (echo '{}'; echo '{}'; read key; echo '{}')";
    let line = format!("{input} | {} --endpoint {} import all -", program.display(), node.client);
    let mut pty = crate::pty::Pty::start(&line, (100, 20), &[]);
    pty.until("two documents", |screen| screen.contains(" B, 2 documents, "));
    pty.press("\r");
    pty.until("the end", |screen| screen.contains("3 documents stored") && !screen.contains(" B, "));
    drop(pty.end());
}

async fn every_file_of_a_large_folder_is_stored_or_named(servers: &Servers) {
    const FILES: usize = 2_000;
    let client = &servers.client;
    let node = &servers.cluster.nodes[0];
    client.create_container("all", ContainerOptions::default(), false).await.unwrap();
    let kinds: [(&str, &[u8]); 10] = [
        ("o.xml", b"<o/>"),
        ("drawing.svg", b"<svg xmlns='http://www.w3.org/2000/svg'/>"),
        ("text.tei", b"\xEF\xBB\xBF<TEI/>"),
        ("old.rdf", b"<?xml version='1.0' encoding='ISO-8859-1'?><a>\xE9</a>"),
        ("u.json", b"{\"a\": [1]}"),
        ("README", b"no document"),
        ("photo.jpg", b"\xFF\xD8\xFF\xE0"),
        ("empty.xml", b""),
        ("broken.xml", b"<a>"),
        ("what?.xml", b"<a/>"),
    ];
    let files = servers.folder().join("files");
    for number in 0..FILES {
        let (name, text) = kinds[number % kinds.len()];
        let place = files.join((number / 100).to_string());
        std::fs::create_dir_all(&place).unwrap();
        std::fs::write(place.join(format!("{number} {name}")), text).unwrap();
    }
    // On a terminal there is a bar, and behind it a line for each file that was refused.
    let program = sibling("phoenixmldb-cluster").unwrap();
    let line = format!("{} --endpoint {} import all {}", program.display(), node.client, files.display());
    let pty = crate::pty::Pty::start(&line, (250, 40), &[]).end();
    let shown = String::from_utf8_lossy(&pty.bytes);
    assert!(shown.contains("% of "), "no bar: {}", pty.text());
    assert_eq!(shown.matches("rejected: ").count(), 600);
    let end = pty.text();
    assert!(end.contains("1000 documents stored") && end.contains("; 600 rejected, 400 skipped"), "{end}");
    assert!(!end.contains(" replaced"), "{end}");

    let output = cli(std::slice::from_ref(&node.client), &["import", "all", &files.display().to_string(), "--json"]);
    assert_eq!(output.status.code(), Some(9));
    let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let count = |field: &str| said[field].as_array().unwrap().len();
    assert_eq!((said["existing"].as_u64(), count("refused"), count("passedOver")), (Some(1_000), 600, 400));
    assert_eq!(said["documents"].as_u64(), Some(0));
    assert_eq!(client.get_container("all").await.unwrap().documents, 1_000);
    assert!(said["refused"].as_array().unwrap().iter().all(|file| !file["why"].as_str().unwrap().is_empty()));
}

/// The opening and the closing of a file, and how it writes a record with a value: in its usual spelling, in another one, and
/// malformed.
const FORMATS: [(&[&str], [&str; 2], [&str; 3]); 4] = [
    (&[], ["", ""], [r#"{"v":#}"#, r#"{ "\u0076": # }"#, r#"{"v":#"#]),
    (&["--split", "/array/_"], ["[", "]"], [r#"{"v":#},"#, r##"{"v":{"$numberInt":"#"}},"##, r#"{"v":NaN},"#]),
    (
        &["--split", "/all/map"],
        ["<all>", "</all>"],
        ["<map><v>#</v></map>", "<map ><v><![CDATA[#]]></v></map>", "<map><v>#"],
    ),
    (&["--csv"], ["v,name", ""], ["#,a", "\"#\",\"a\"", "#,a,b"]),
];

/// Imports seeded files over each other, in a plain container and in one whose batches are transactions.
async fn stored_present_and_rejected_add_up_to_the_records(servers: &Servers) {
    let mut draw = SmallRng::seed_from_u64(random::seed());
    let file = servers.folder().join("records").display().to_string();
    for (number, (flags, [opening, closing], spellings)) in FORMATS.into_iter().enumerate() {
        let container = format!("records-{number}");
        let shard_key_path = if draw.random() { "/map/v".to_owned() } else { String::new() };
        let options = ContainerOptions { shard_key_path, ..ContainerOptions::default() };
        servers.client.create_container(&container, options, false).await.unwrap();
        let mut model = BTreeMap::<usize, u32>::new();
        for mode in [None, None, Some("--resume"), Some("--overwrite"), None] {
            let mut lines = Vec::from_iter((!opening.is_empty()).then(|| opening.to_owned()));
            let (mut stored, mut present, mut rejected) = (0, 0, Vec::new());
            let count = draw.random_range(3..=drill_size(60, 3_000));
            for record in 1..=count {
                let value = draw.random_range(1..=3);
                let spelling =
                    if record > 1 && record < count && draw.random_ratio(1, 8) { 2 } else { draw.random_range(0..2) };
                lines.push(spellings[spelling].replace('#', &value.to_string()));
                match model.get(&record) {
                    _ if spelling == 2 => rejected.push(lines.len()),
                    Some(old) if *old == value || mode == Some("--resume") => present += 1,
                    Some(_) if mode.is_none() => rejected.push(lines.len()),
                    Some(_) | None => {
                        model.insert(record, value);
                        stored += 1;
                    }
                }
            }
            std::fs::write(&file, lines.join("\n") + "\n" + closing).unwrap();
            let output =
                cli(&servers.endpoints(), &[&["import", &container, &file, "--json"], flags, mode.as_slice()].concat());
            let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
            let lines = Vec::from_iter(
                said["refused"].as_array().unwrap().iter().map(|refusal| refusal["line"].as_u64().unwrap() as usize),
            );
            assert_eq!(
                (&said["documents"], &said["existing"], &lines),
                (&stored.into(), &present.into(), &rejected),
                "{flags:?} {mode:?}"
            );
            assert_eq!(output.status.success(), rejected.is_empty());
        }
        let values = documents(&servers.client, &container, None).await.into_iter().map(|(name, (text, _))| {
            let digits = |text: &str| text.replace(|c: char| !c.is_ascii_digit(), "").parse::<u32>().unwrap();
            (digits(&name) as usize, digits(&text))
        });
        assert_eq!(BTreeMap::from_iter(values), model, "{flags:?}");
    }
}

/// Writes a file with `count` records, all of which have this value.
fn log_of(servers: &Servers, value: u32, count: usize) -> String {
    let folder = servers.folder().join(format!("logs-{value}"));
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("log.jsonl"), format!("[{value}]\n").repeat(count)).unwrap();
    folder.display().to_string()
}

/// The numbers of stored, present and rejected documents.
fn counts(output: &Output) -> [usize; 3] {
    let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let number = |member: &str| said[member].as_u64().unwrap() as usize;
    [number("documents"), number("existing"), said["refused"].as_array().unwrap().len()]
}

async fn concurrent_imports_never_replace_each_other(servers: &Servers) {
    const RECORDS: usize = 300;
    servers.client.create_container("logs", ContainerOptions::default(), false).await.unwrap();
    let imports = [1, 2, 3].map(|value| {
        let mut import =
            cli_command(&servers.endpoints(), &["import", "logs", &log_of(servers, value, RECORDS), "--json"]);
        import.stdout(Stdio::piped()).spawn().unwrap()
    });
    let outputs = imports.map(|import| tokio::task::block_in_place(|| import.wait_with_output().unwrap()));
    let all = documents(&servers.client, "logs", None).await;
    assert_eq!(all.len(), RECORDS);
    for (value, output) in (1..).zip(&outputs) {
        let own = all.values().filter(|(text, _)| *text == format!("[{value}]")).count();
        assert_eq!(counts(output), [own, 0, RECORDS - own]);
    }
}

async fn a_writer_that_may_not_read_learns_only_that_a_name_is_taken(servers: &Servers) {
    let client = &servers.client;
    client.create_container("inbox", ContainerOptions::default(), false).await.unwrap();
    client.add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let admin = Credentials::Password { user: "root".into(), password: PASSWORD.into() };
    let admin = Client::new(ClusterClientOptions {
        nodes: servers.endpoints(),
        credentials: Some(admin),
        ..Default::default()
    })
    .unwrap();
    admin.set_role("sender", vec!["put:inbox".into()]).await.unwrap();
    admin.add_user("sender", None, vec!["sender".into()]).await.unwrap();
    let key = write_private(&servers.folder().join("key"), &admin.create_key("sender", None).await.unwrap().key);
    let import = |value: u32, count: usize, flags: &[&str]| {
        let file = log_of(servers, value, count);
        counts(&cli(
            &servers.endpoints(),
            &[&["import", "inbox", &file, "--json", "--secret-file", &key], flags].concat(),
        ))
    };
    assert_eq!(import(1, 10, &[]), [10, 0, 0]);
    assert_eq!(import(1, 15, &[]), [5, 0, 10]);
    assert_eq!(import(2, 20, &["--resume"]), [5, 15, 0]);
    assert_eq!(import(3, 20, &["--overwrite"]), [20, 0, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_accounts_for_all_its_input() {
    let _turn = turn().await;
    let servers = &Servers::start(1, 2, &[]).await;
    servers.step(an_import_from_standard_input_overwrites_no_earlier_one(servers)).await;
    servers.step(stored_present_and_rejected_add_up_to_the_records(servers)).await;
    servers.step(a_terminal_shows_the_progress_of_an_import(servers)).await;
    servers.step(every_file_of_a_large_folder_is_stored_or_named(servers)).await;
    servers.step(concurrent_imports_never_replace_each_other(servers)).await;
    servers.step(a_writer_that_may_not_read_learns_only_that_a_name_is_taken(servers)).await;
}

/// The input comes through a pipe, so that the import cannot end before the nodes are lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imports_survive_the_loss_of_nodes() {
    let _turn = turn().await;
    let mut servers = Servers::start(3, 3, &[]).await;
    let client = &servers.client.clone();
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let mut import = cli_command(&servers.endpoints(), &["import", "orders", "-"]);
    let mut import = import.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = import.stdin.take().unwrap();
    let mut fed = 0;
    // Returns the number of documents that were fed before.
    let mut feed = || {
        let before = fed;
        fed += drill_size(400, 1_500);
        let lines: String = (before..fed).map(|number| format!("{{\"number\":{number}}}\n")).collect();
        input.write_all(lines.as_bytes()).unwrap();
        before
    };
    let stored = async || client.get_container("orders").await.map_or(0, |container| container.documents as usize);
    for victim in [0, 1] {
        let before = feed();
        until("documents come in", || async { stored().await > before }).await;
        feed();
        servers.cluster.nodes[victim].kill().unwrap();
        let before = feed();
        until("they come in without a node", || async { stored().await > before }).await;
        servers.cluster.start().unwrap();
        healthy(client).await;
    }
    drop(input);
    let said = ok(&tokio::task::block_in_place(|| import.wait_with_output().unwrap()));
    assert!(said.starts_with(&format!("{fed} documents stored")) && said.contains("; 0 rejected"), "{said}");
    assert_eq!(stored().await, fed);
}
