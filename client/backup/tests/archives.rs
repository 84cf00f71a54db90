//! Archives are read as they were written, and refused when anything in them is not as it was written.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_backup::chain::Chain;
use phoenixmldb_backup::encryption::{Identities, KeyPair, Recipients};
use phoenixmldb_backup::limits::{LINE_BYTES_MAX, MERGED_ARCHIVES_MAX};
use phoenixmldb_backup::manifest::{History, MANIFEST, MANIFEST_SUM, Node, Shard};
use phoenixmldb_backup::{
    Archive, BackupError, Container, Content, Document, Earlier, Input, Manifest, Since, Source, Version, Writer,
};
use phoenixmldb_types::{ContainerName, DocumentName, Timestamp};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::{Cursor, Read, Seek, Write};
use std::path::Path;

fn source() -> Source {
    Source {
        release: "0.1.0".into(),
        cluster_id: "my-cluster".into(),
        incarnation: "0b7cbd7a-0a3a-45d5-8b21-5e6b41e3ab11".into(),
        timestamp: Timestamp::from_ms(1_767_225_600_000).0,
        time: "2026-01-01T00:00:00Z".into(),
        nodes: vec![Node { name: "node1".into(), release: "0.1.0".into() }],
        shards: vec![Shard { id: 0, position: 41, epoch: 1 }],
    }
}

fn container(name: &str, id: u64, documents: &[Document]) -> Container {
    Container {
        labels: Default::default(),
        name: ContainerName::parse(name).unwrap(),
        id,
        strip_whitespace: false,
        compact: false,
        placement_group: String::new(),
        shard_key_path: Some("/order/@customer".into()),
        indexes: vec!["total".into(), "@status".into()],
        history_ms: None,
        expire_after_ms: None,
        rules: Default::default(),
        documents: documents.len() as u64,
        bytes: documents.iter().map(|document| document.content.len() as u64).sum(),
        digest: None,
        layers: Vec::new(),
        history: None,
    }
}

fn document(name: &str, content: &str) -> Document {
    Document {
        author: None,
        name: DocumentName::parse(name).unwrap(),
        version: Timestamp::from_ms(1_767_225_500_000).0 + 1,
        created_ms: 1_767_225_400_000,
        modified_ms: 1_767_225_500_000,
        replaced_by: 0,
        expired: false,
        metadata: BTreeMap::from([("billing:note".into(), "line\n\t\"é\"".into())]),
        media_type: None,
        content: content.into(),
        deleted: false,
    }
}

/// Writes these documents, of each container in the order of their names.
fn written(containers: &[(&str, Vec<Document>)]) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new(), 0);
    let all = (1..).zip(containers).map(|(id, (name, documents))| container(name, id, documents)).collect::<Vec<_>>();
    for (container, (_, documents)) in all.iter().zip(containers) {
        writer.begin(container.clone()).unwrap();
        documents.iter().for_each(|document| writer.add(document).unwrap());
    }
    writer.finish(source(), None, all).unwrap().0
}

fn small() -> Vec<u8> {
    let orders = vec![document("o1.xml", "<order/>"), document("o2.json", r#"{"a":"\u0000"}"#)];
    written(&[("customers", vec![document("c1.xml", "<c>é</c>")]), ("empty", vec![]), ("orders", orders)])
}

type Contents = BTreeMap<String, Vec<Document>>;

fn read(archive: &[u8]) -> Result<(Manifest, Contents), BackupError> {
    read_all(Archive::open(Cursor::new(archive))?)
}

fn read_all(archive: Archive<Cursor<&[u8]>>) -> Result<(Manifest, Contents), BackupError> {
    let manifest = archive.manifest().clone();
    let mut contents = Contents::new();
    for (number, container) in manifest.containers.iter().enumerate() {
        let documents = contents.entry(container.name.to_string()).or_default();
        for entry in archive.documents(number) {
            documents.push(entry?.load()?);
        }
    }
    Ok((manifest, contents))
}

/// The files of an archive, for tests that write them again with a change.
fn files(archive: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut archive = tar::Archive::new(archive);
    let file = |entry: std::io::Result<tar::Entry<'_, _>>| {
        let mut entry = entry.unwrap();
        let mut content = Vec::new();
        entry.read_to_end(&mut content).unwrap();
        (String::from_utf8(entry.path_bytes().into_owned()).unwrap(), content)
    };
    archive.entries().unwrap().map(file).collect()
}

fn packed(files: &[(String, Vec<u8>)], more: impl FnOnce(&mut tar::Builder<Vec<u8>>)) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = header(name, tar::EntryType::Regular);
        header.set_size(content.len() as u64);
        header.set_cksum();
        archive.append(&header, &content[..]).unwrap();
    }
    more(&mut archive);
    archive.into_inner().unwrap()
}

/// A header with any name, also one that `tar` would not write.
fn header(name: &str, kind: tar::EntryType) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.as_gnu_mut().unwrap().name[..name.len()].copy_from_slice(name.as_bytes());
    header.set_entry_type(kind);
    header.set_size(0);
    header.set_cksum();
    header
}

#[track_caller]
fn assert_refused(archive: &[u8], words: &[&str]) {
    let error = read(archive).unwrap_err();
    for word in words {
        assert!(error.to_string().contains(word), "{word:?} is not in: {error}");
    }
    assert!(!error.help().is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn what_is_written_is_read(
        texts in prop::collection::btree_map("[a-z0-9]{1,3}(/[a-zé]{1,2})?", any::<String>(), 0..20),
        names in prop::collection::btree_set("[A-Za-z0-9][a-z._-]{0,5}", 0..4),
    ) {
        let documents: Vec<Document> = texts.iter().map(|(name, text)| document(name, text)).collect();
        let containers: Vec<_> = names.iter().map(|name| (name.as_str(), documents.clone())).collect();
        let (manifest, contents) = read(&written(&containers)).unwrap();
        prop_assert_eq!(manifest.source.clone(), source());
        prop_assert_eq!(manifest.documents(), (documents.len() * names.len()) as u64);
        let expected: Contents = names.into_iter().map(|name| (name, documents.clone())).collect();
        prop_assert_eq!(contents, expected);
    }
}

#[test]
fn large_containers_are_divided_into_files() {
    let text = |number: usize| format!("<a>{}</a>", number.to_string().repeat(1 << 20));
    let documents: Vec<Document> = (10..50).map(|number| document(&format!("{number}"), &text(number))).collect();
    let archive = written(&[("c", documents.clone())]);
    let (manifest, contents) = read(&archive).unwrap();
    assert!(manifest.containers[0].layers[0].len() > 1 && contents["c"] == documents);
    assert!(archive.len() < 1 << 20, "it is compressed: {}", archive.len());
}

/// Some documents of a container, by their names: `a1` is document `a` with the text `1`.
fn some(texts: &[&str]) -> Vec<Document> {
    texts.iter().map(|text| document(&text[..1], &text[1..])).collect()
}

fn versions(documents: &[Document]) -> Vec<Version> {
    documents.iter().map(|document| Version { name: document.name.clone(), version: document.version }).collect()
}

#[test]
fn a_large_document_is_written_and_read_as_a_stream() {
    let chunk = "[\"é\\\"\",\n\"😀\"]".repeat(10_000);
    let count = LINE_BYTES_MAX as usize / chunk.len() + 1;
    let mut large = document("b", &chunk.repeat(count));
    large.metadata.insert("content".into(), "a key of the metadata".into());
    let documents = vec![document("a", "<a/>"), large.clone(), document("c", "<c/>")];
    let all = vec![container("c", 1, &documents)];

    let mut writer = Writer::new(Vec::new(), 0);
    writer.begin(all[0].clone()).unwrap();
    writer.add(&documents[0]).unwrap();
    writer.add_streamed(document("b", "")).unwrap().append("abandoned").unwrap();
    let mut streamed = writer.add_streamed(large.clone()).unwrap();
    (0..count).for_each(|_| streamed.append(&chunk).unwrap());
    streamed.finish().unwrap();
    writer.add(&documents[2]).unwrap();
    let streamed = writer.finish(source(), None, all).unwrap().0;

    // Earlier releases put a large document into one file with its neighbors.
    for bytes in [streamed, written(&[("c", documents.clone())])] {
        let archive = Archive::open(Cursor::new(&bytes[..])).unwrap();
        let entries: Vec<_> = archive.all_documents().map(|found| found.unwrap().1).collect();
        let content = &entries[1].content;
        assert!(matches!(content, Content::Large(_)) && content.is_json() && !entries[0].content.is_json());
        assert_eq!(content.bytes(), large.content.len() as u64);
        assert!(entries.into_iter().map(|entry| entry.load().unwrap()).eq(documents.iter().cloned()));
    }
}

#[test]
fn the_last_complete_listing_of_a_container_is_remembered() {
    let mut earlier = Earlier::<Cursor<&[u8]>>::new(None, &std::env::temp_dir());
    let first = versions(&(10_000..20_000).map(|number| document(&number.to_string(), "")).collect::<Vec<_>>());
    let second = versions(&some(&["a1"]));
    for (id, before, after) in [(1, &[][..], &first), (2, &[][..], &second), (1, &first[..], &second)] {
        let known = earlier.begin(id);
        after.iter().for_each(|version| earlier.record(version).unwrap());
        assert!(known.map(Result::unwrap).eq(before.iter().cloned()));
        earlier.end(id).unwrap();
    }
    drop(earlier.begin(1));
    earlier.record(&first[0]).unwrap();
    assert_eq!(earlier.begin(1).map(Result::unwrap).collect::<Vec<_>>(), second);
}

#[test]
fn later_layers_replace_and_delete_documents() {
    let mut writer = Writer::new(Vec::new(), 0);
    let now = some(&["a1", "c2", "e2", "f3"]);
    let (kept, gone) = (container("kept", 7, &now), container("gone", 8, &[]));
    let deletion = |name: &str| Document::deletion(DocumentName::parse(name).unwrap());
    let layers = [
        (&kept, some(&["a1", "b1", "c1", "d1"])),
        (&gone, some(&["x1"])),
        (&kept, [vec![deletion("b")], some(&["c2", "d2", "e2"])].concat()),
        (&kept, vec![]),
        (&kept, [vec![deletion("d")], some(&["f3"])].concat()),
    ];
    for (container, lines) in layers {
        writer.begin(container.clone()).unwrap();
        lines.iter().for_each(|line| writer.add(line).unwrap());
    }
    let (archive, manifest) = writer.finish(source(), None, vec![kept]).unwrap();
    assert_eq!((manifest.containers[0].layers.len(), manifest.unused.len()), (3, 1));
    assert_eq!(read(&archive).unwrap().1, Contents::from([("kept".to_owned(), now)]));
}

#[test]
fn a_backup_of_changes_needs_the_one_before() {
    let before = written(&[("same", some(&["a1", "b1"])), ("gone", some(&["x1"]))]);
    let base = Archive::open(Cursor::new(&before[..])).unwrap();
    let since = Since { time: "2026-01-01T00:00:00Z".into(), sha256: base.sha256().to_owned() };
    let (now, new) = (some(&["b2", "c2"]), some(&["n1"]));
    let containers = vec![container("same", 1, &now), container("gone", 9, &new)];

    let mut writer = Writer::new(Vec::new(), 0);
    let mut earlier = Earlier::new(Some(base), &std::env::temp_dir());
    let mut known = |container: &Container, writer: &mut Writer<Vec<u8>>| {
        writer.begin(container.clone()).unwrap();
        earlier.begin(container.id).collect::<Result<Vec<_>, _>>().unwrap()
    };
    assert_eq!(known(&containers[0], &mut writer), versions(&some(&["a1", "b1"])));
    writer.add(&Document::deletion(DocumentName::parse("a").unwrap())).unwrap();
    now.iter().for_each(|document| writer.add(document).unwrap());
    assert!(known(&containers[1], &mut writer).is_empty(), "a container of the same name is another one");
    new.iter().for_each(|document| writer.add(document).unwrap());
    let (changes, _) = writer.finish(source(), Some(since), containers).unwrap();

    let open = |archive| Archive::open(Cursor::new(archive)).unwrap();
    assert!(open(&changes[..]).complete().unwrap_err().to_string().contains("the backup of 2026-01-01T00:00:00Z"));
    let whole = open(&changes[..]).on(open(&before[..])).unwrap();
    whole.complete().unwrap();
    let expected = Contents::from([("same".to_owned(), now), ("gone".to_owned(), new)]);
    assert_eq!(read_all(whole).unwrap().1, expected);
    let other = written(&[("same", some(&["a1"]))]);
    assert!(open(&changes[..]).on(open(&other[..])).unwrap_err().to_string().contains("a different backup"));
}

#[test]
fn a_changed_byte_is_noticed_or_means_nothing() {
    let archive = small();
    let whole = read(&archive).unwrap();
    let mut refused = 0;
    for at in 0..archive.len() {
        let mut changed = archive.clone();
        changed[at] ^= 1 << (at % 8);
        match read(&changed) {
            Ok(read) => assert!(read == whole, "byte {at} has changed what is read"),
            Err(_) => refused += 1,
        }
    }
    // What follows the content of a file up to the next block of 512 bytes is never read.
    assert!(refused > 2_000, "{refused} of {}", archive.len());
}

#[test]
fn an_archive_that_is_cut_short_is_refused() {
    let archive = small();
    let end = archive.iter().rposition(|byte| *byte != 0).unwrap();
    for length in 0..=end {
        read(&archive[..length]).unwrap_err();
    }
    let begun = files(&archive).into_iter().take(1).collect::<Vec<_>>();
    assert_refused(&packed(&begun, |_| ()), &["truncated", MANIFEST]);
    assert_refused(b"", &["truncated", "empty"]);
}

#[test]
fn entries_that_are_no_files_of_a_backup_are_refused() {
    let files = files(&small());
    let with = |name: &str, kind| packed(&files, |archive| archive.append(&header(name, kind), &[][..]).unwrap());
    for (name, kind, why) in [
        ("link", tar::EntryType::Symlink, "Symlink"),
        ("hard", tar::EntryType::Link, "Link"),
        ("folder/", tar::EntryType::Directory, "Directory"),
        ("/dev/sda", tar::EntryType::Block, "Block"),
        ("long", tar::EntryType::GNULongName, "GNULongName"),
        ("pax", tar::EntryType::XHeader, "XHeader"),
        ("sparse", tar::EntryType::GNUSparse, "GNUSparse"),
        ("/etc/passwd", tar::EntryType::Regular, "does not list it"),
        ("../../escaped", tar::EntryType::Regular, "does not list it"),
        (MANIFEST, tar::EntryType::Regular, "duplicate entry"),
    ] {
        assert_refused(&with(name, kind), &[name, why]);
    }
    // Whoever unpacks an archive and packs it again may do so in any order.
    let turned: Vec<_> = files.iter().rev().cloned().collect();
    assert!(read(&packed(&turned, |_| ())).unwrap() == read(&small()).unwrap());
}

/// The archive with another manifest, whose SHA-256 is right.
fn with_manifest(change: impl FnOnce(String) -> String) -> Vec<u8> {
    let mut files = files(&small());
    let found = files.iter_mut().find(|(name, _)| name == MANIFEST).unwrap();
    let text = change(String::from_utf8(found.1.clone()).unwrap());
    found.1 = text.clone().into_bytes();
    let sum = files.iter_mut().find(|(name, _)| name == MANIFEST_SUM).unwrap();
    use sha2::Digest;
    let hex = hex::encode(sha2::Sha256::digest(&text));
    sum.1 = format!("{hex}  {MANIFEST}\n").into_bytes();
    packed(&files, |_| ())
}

#[test]
fn manifests_that_no_backup_writes_are_refused() {
    assert!(read(&with_manifest(|text| text.replacen('{', "{\"later\": 1,", 1))).is_ok(), "unknown fields are skipped");
    for (from, to, words) in [
        ("\"format\": 1", "\"format\": 6", ["format 6", "release 0.1.0"]),
        ("\"format\": 1", "\"format\": \"x\"", [MANIFEST, "corrupt"]),
        (
            "\"format\": 1",
            r#""format": 3, "volumes": [{"file": "../x", "range": {"first": 0, "last": 1}, "bytes": 1, "sha256": "", "manifestSha256": ""}]"#,
            ["../x", "not the name of a volume"],
        ),
        ("\"name\": \"empty\"", "\"name\": \"orders\"", ["orders", "twice"]),
        ("\"name\": \"empty\"", "\"name\": \"../x\"", [MANIFEST, "../x"]),
        ("\"total\"", "\"a b\"", ["index", "a b"]),
        ("\"/order/@customer\"", "\"order\"", ["customers", "order"]),
        ("\"documents\": 2", "\"documents\": 3", ["manifest", "count of 2, expected 3"]),
        ("\"lineBytes\": ", "\"lineBytes\": 999999999", ["documents-00000001", "larger"]),
        ("\"lineBytes\": ", "\"lineBytes\": 1", ["documents-00000001", "line and byte counts"]),
        ("documents-00000002", "documents-00000001", ["documents-00000001", "twice"]),
        ("documents-00000002", "../../etc/passwd", ["../../etc/passwd", "missing"]),
    ] {
        let archive = with_manifest(|text| {
            assert!(text.contains(from), "{from} is not in {text}");
            text.replacen(from, to, 1)
        });
        assert_refused(&archive, &words);
    }
}

#[test]
fn other_files_are_called_what_they_are() {
    assert_refused(&packed(&[("a.txt".into(), b"a".into())], |_| ()), &["not a backup", MANIFEST]);
    assert_refused(&[b"<order>".repeat(200), vec![]].concat(), &["not a backup", "tar"]);
    assert_refused(&[&[0x1f, 0x8b, 8, 0][..], &[0; 600]].concat(), &["compressed"]);
}

#[test]
fn only_binary_documents_raise_the_format() {
    let head = |name: &str| Document { media_type: Some("image/png".into()), ..document(name, "") };
    let large: Vec<u8> = (0..=LINE_BYTES_MAX).map(|at| (at % 251) as u8).collect();
    let contents = [Vec::new(), b"{\0\xFF\n".to_vec(), large];
    let names = ["a", "b", "c"];
    let documents: Vec<Document> =
        names.iter().zip(&contents).map(|(name, bytes)| head(name).with_content(bytes.clone()).unwrap()).collect();
    let mut writer = Writer::new(Vec::new(), 0);
    writer.begin(container("c", 1, &documents)).unwrap();
    for (name, bytes) in names.iter().zip(&contents) {
        let mut streamed = writer.add_streamed(head(name)).unwrap();
        bytes.chunks(65_537).for_each(|chunk| streamed.append_binary(chunk).unwrap());
        streamed.finish().unwrap();
    }
    let streamed = writer.finish(source(), None, vec![container("c", 1, &documents)]).unwrap().0;
    for bytes in [streamed, written(&[("c", documents)])] {
        let archive = Archive::open(Cursor::new(bytes)).unwrap();
        assert_eq!((archive.manifest().format, archive.documents(0).count()), (2, 3));
        for (entry, expected) in archive.documents(0).map(Result::unwrap).zip(&contents) {
            assert_eq!(
                (entry.media_type.as_deref(), entry.content.bytes()),
                (Some("image/png"), expected.len() as u64)
            );
            assert!(entry.content.into_bytes().unwrap() == *expected);
        }
    }
    let plain = written(&[("c", vec![document("a", "<a/>")])]);
    assert_eq!(Archive::open(Cursor::new(plain)).unwrap().manifest().format, 1);
    let damaged = written(&[("c", vec![Document { content: "not Base64".into(), ..head("a") }])]);
    assert!(Archive::open(Cursor::new(damaged)).unwrap().documents(0).next().unwrap().is_err());
}

/// Archives of earlier releases are read for ever. A new format adds its own files, and leaves those that are there.
#[test]
fn archives_of_every_release_are_read() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden");
    let bytes = |name: &str| std::fs::read(folder.join(name)).unwrap();
    let (complete, changes) = (bytes("format-1.tar"), bytes("format-1-changes.tar"));
    let open = |archive| Archive::open(Cursor::new(archive)).unwrap();
    for (archive, expected) in [
        (open(&complete[..]), "format-1.json"),
        (open(&changes[..]).on(open(&complete[..])).unwrap(), "format-1-changes.json"),
    ] {
        let seen = serde_json::to_string_pretty(&read_all(archive).unwrap().1).unwrap() + "\n";
        let expected = String::from_utf8(bytes(expected)).unwrap();
        assert!(seen == expected, "--- expected\n{expected}\n--- seen\n{seen}");
    }
}

fn opened(bytes: &[u8]) -> Archive<Input> {
    Archive::open(Input::new(Cursor::new(bytes.to_vec()))).unwrap()
}

fn documents_of(archive: &Archive<Input>) -> Result<Vec<Document>, BackupError> {
    archive.documents(0).map(|entry| Ok(entry?.load()?)).collect()
}

/// A full backup and an incremental one for each further step. Also returns the documents after the last step.
fn chain_of(steps: &[Vec<Document>]) -> (Vec<Vec<u8>>, Vec<Document>) {
    let mut state = BTreeMap::new();
    let mut since = None;
    let mut archives = Vec::new();
    for step in steps {
        let changes: BTreeMap<_, _> = step.iter().map(|change| (change.name.clone(), change.clone())).collect();
        state.extend(changes.clone());
        state.retain(|_, document| !document.deleted);
        let container = container("orders", 1, &state.values().cloned().collect::<Vec<_>>());
        let mut writer = Writer::new(Vec::new(), 0);
        writer.begin(container.clone()).unwrap();
        changes.values().for_each(|change| writer.add(change).unwrap());
        let (bytes, manifest) = writer.finish(source(), since, vec![container]).unwrap();
        since = Some(Since { time: manifest.source.time.clone(), sha256: manifest.sha256() });
        archives.push(bytes);
    }
    (archives, state.into_values().collect())
}

fn joined(archives: &[Vec<u8>]) -> Result<Archive<Input>, BackupError> {
    let mut chain = Chain::new(opened(&archives[0]), &std::env::temp_dir());
    archives[1..].iter().try_for_each(|bytes| chain.push(opened(bytes)))?;
    chain.finish()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_chain_of_any_length_restores_its_last_state(
        steps in prop::collection::vec(prop::collection::vec((0..40_u8, prop::option::of(any::<u8>())), 0..4), 1..320),
    ) {
        let change = |(name, content): (u8, Option<u8>)| match content {
            Some(content) => document(&name.to_string(), &format!("<a>{content}</a>")),
            None => Document::deletion(DocumentName::parse(&name.to_string()).unwrap()),
        };
        let steps: Vec<Vec<_>> = steps.into_iter().map(|step| step.into_iter().map(change).collect()).collect();
        let (archives, expected) = chain_of(&steps);
        let archive = joined(&archives).unwrap();
        archive.complete().unwrap();
        prop_assert_eq!(documents_of(&archive).unwrap(), expected);
        let last = opened(archives.last().unwrap());
        prop_assert_eq!(archive.sha256(), last.sha256());
    }
}

#[test]
fn merging_a_chain_keeps_large_documents_and_notices_a_gap() {
    let mut steps = vec![vec![document("small", "<a/>")]; MERGED_ARCHIVES_MAX + 2];
    steps[2].push(document("text", &format!("<a>{}</a>", "€".repeat(LINE_BYTES_MAX as usize / 3 + 1))));
    let binary = Document { media_type: Some("image/png".into()), ..document("binary", "") };
    steps[3].push(binary.with_content(vec![0xff; LINE_BYTES_MAX as usize]).unwrap());
    let (mut archives, expected) = chain_of(&steps);
    assert!(documents_of(&joined(&archives).unwrap()).unwrap() == expected);
    archives.remove(3);
    assert!(matches!(joined(&archives), Err(BackupError::Base { .. })));
}

fn encrypted(plain: &[u8], keys: &[&KeyPair]) -> Vec<u8> {
    let mut recipients = Recipients::default();
    keys.iter().for_each(|key| recipients.add(&key.public_key).unwrap());
    let mut output = recipients.wrap(Vec::new()).unwrap();
    output.write_all(plain).unwrap();
    output.finish().unwrap()
}

fn decrypted(bytes: &[u8], identity_file: Option<&str>) -> Result<Vec<Document>, BackupError> {
    let mut identities = Identities::default();
    identity_file.map(|text| identities.add(text)).transpose()?;
    documents_of(&Archive::open(identities.unwrap(Input::new(Cursor::new(bytes.to_vec())))?)?)
}

/// Documents that compress badly, and so span several chunks of age.
fn noisy_documents() -> Vec<Document> {
    let word = |number: u64| format!("{:x}", number.wrapping_mul(0x9E37_79B9_7F4A_7C15));
    (10..50)
        .map(|name| document(&name.to_string(), &(0..999).map(|at| word(name * 999 + at)).collect::<String>()))
        .collect()
}

#[test]
fn an_encrypted_archive_opens_with_each_of_its_keys_and_no_other() {
    let [first, second, other] = [(); 3].map(|()| KeyPair::generate());
    let documents = noisy_documents();
    let plain = written(&[("orders", documents.clone())]);
    let bytes = encrypted(&plain, &[&first, &second]);
    assert!(!bytes.windows(MANIFEST.len()).any(|window| window == MANIFEST.as_bytes()));
    let from_notepad = format!("\u{feff}{} \r\n", second.identity_file.replace('\n', "\r\n"));
    for key in [&first.identity_file, &from_notepad] {
        assert_eq!(decrypted(&bytes, Some(key)).unwrap(), documents);
    }
    assert_eq!(decrypted(&plain, Some(&first.identity_file)).unwrap(), documents);
    assert!(matches!(decrypted(&bytes, None), Err(BackupError::Encrypted)));
    assert!(matches!(decrypted(&bytes, Some(&other.identity_file)), Err(BackupError::WrongKey)));
    assert!(matches!(decrypted(&bytes, Some(&first.public_key)), Err(BackupError::SecretKey)));
    for wrong in [first.identity_file.as_str(), "", "age1short", "ssh-ed25519 AAAA"] {
        assert!(!Recipients::default().add(wrong).unwrap_err().to_string().contains("AGE-SECRET"));
    }
}

#[test]
fn a_changed_or_truncated_encrypted_archive_is_reported_as_corrupt() {
    let key = KeyPair::generate();
    let whole = encrypted(&written(&[("orders", noisy_documents())]), &[&key]);
    for place in [150, 200, 70_000, whole.len() / 2, whole.len() - 1] {
        let mut changed = whole.clone();
        changed[place] ^= 1;
        for bytes in [&changed, &whole[..place]] {
            let read = decrypted(bytes, Some(&key.identity_file));
            assert!(matches!(read, Err(BackupError::Damaged { .. })), "{place}: {:?}", read.err());
        }
    }
}

/// Fails after this many reads.
struct Failing(Cursor<Vec<u8>>, usize);

impl Read for Failing {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.1 = self.1.checked_sub(1).ok_or_else(|| std::io::Error::other("connection reset"))?;
        self.0.read(buffer)
    }
}

impl Seek for Failing {
    fn seek(&mut self, target: std::io::SeekFrom) -> std::io::Result<u64> {
        self.0.seek(target)
    }
}

#[test]
fn a_failing_input_is_never_reported_as_a_damaged_archive() {
    let key = KeyPair::generate();
    let mut identities = Identities::default();
    identities.add(&key.identity_file).unwrap();
    let plain = written(&[("orders", noisy_documents())]);
    for bytes in [encrypted(&plain, &[&key]), plain] {
        for reads in 0.. {
            let input = identities.unwrap(Input::new(Failing(Cursor::new(bytes.clone()), reads)));
            match input.and_then(Archive::open).and_then(|archive| documents_of(&archive)) {
                Ok(_) => break,
                Err(error) => assert_eq!(error.to_string(), "connection reset", "after {reads} reads"),
            }
        }
    }
}

#[test]
fn a_chain_joins_its_histories_without_what_was_purged() {
    let line = |name: &str, version: u64| Document { version, replaced_by: version + 1, ..document(name, "<v/>") };
    let last = MERGED_ARCHIVES_MAX as u64 + 3;
    let mut since = None;
    let mut archives = Vec::new();
    for number in 1..=last {
        let history = History { oldest: 0, extends_base: number > 1, layers: Vec::new() };
        let container = Container { history: Some(history), ..container("c", 1, &[]) };
        let mut writer = Writer::new(Vec::new(), 0);
        writer.begin_history(&container).unwrap();
        writer.add(&line("kept", number)).unwrap();
        let purge = Document { version: number, ..Document::deletion(DocumentName::parse("purged").unwrap()) };
        writer.add(&if number == last - 1 { purge } else { line("purged", number) }).unwrap();
        assert!(writer.add(&line("purged", number)).is_err(), "a version is written once");
        let (bytes, manifest) = writer.finish(source(), since, vec![container]).unwrap();
        since = Some(Since { time: manifest.source.time.clone(), sha256: manifest.sha256() });
        archives.push(bytes);
    }
    let lines = joined(&archives).unwrap().history(0).map(|line| line.unwrap().load().unwrap());
    let found = Vec::from_iter(lines.map(|line| (line.name.to_string(), line.version, line.deleted)));
    let purged = [("purged".to_owned(), last - 1, true), ("purged".to_owned(), last, false)];
    assert_eq!(found, Vec::from_iter((1..=last).map(|version| ("kept".to_owned(), version, false)).chain(purged)));
}
