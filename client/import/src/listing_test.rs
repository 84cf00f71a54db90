//! What files, folders and archives become, and that what is exported is found again.

use crate::documents::Reading;
use crate::folder::{Folder, earlier_document};
use crate::kinds::Looking;
use crate::listing::Listing;
use crate::naming::Naming;
use crate::source::{Failure, Refusal, Source};
use crate::split::path::SplitPath;
use phoenixmldb_types::DocumentName;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

fn write(home: &Path, files: &[(&str, &[u8])]) {
    for (name, text) in files {
        fs_err::create_dir_all(home.join(name).parent().unwrap()).unwrap();
        fs_err::write(home.join(name), text).unwrap();
    }
}

fn listed(paths: &[PathBuf], naming: &Naming, split: Option<&SplitPath>) -> Listing {
    Listing::of(paths, Looking { naming, is_csv: false, takes_all: false, splits: split.is_some() }).unwrap()
}

fn list(path: &Path) -> Listing {
    listed(&[path.to_owned()], &Naming::default(), None)
}

fn read(listing: &Listing, mut naming: Naming, reading: &Reading) -> Vec<Result<Source, Refusal>> {
    let mut all = Vec::new();
    for found in &listing.found {
        let ended = reading.documents(found, &mut naming, &mut |source| {
            all.push(source.map_err(|failure| match failure {
                Failure::Rejected(refusal) => refusal,
                Failure::Stopped(stop) => Refusal::new(
                    stop.what,
                    format!("stopped at line {}, {:?} bytes: {}", stop.line, stop.unread_bytes, stop.why),
                ),
            }));
            ControlFlow::Continue(())
        });
        assert!(ended.is_continue());
    }
    all
}

fn stored(listing: &Listing, naming: Naming, split: Option<&SplitPath>) -> Vec<Result<Source, Refusal>> {
    read(listing, naming, &Reading { split: split.cloned(), ..Reading::default() })
}

fn texts(listing: &Listing) -> Vec<(String, String)> {
    let text = |source: Source| (source.name, String::from_utf8_lossy(&source.content).into_owned());
    stored(listing, Naming::default(), None).into_iter().map(|source| text(source.unwrap())).collect()
}

fn names(listing: &Listing) -> Vec<String> {
    texts(listing).into_iter().map(|(name, _)| name).collect()
}

/// The last part of each path, and the reason.
fn reasons(home: &Path, refusals: &[Refusal]) -> Vec<String> {
    let path = |what: &str| what.replace(&format!("{}/", home.display()), "");
    refusals.iter().map(|refusal| format!("{}: {}", path(&refusal.what), refusal.why)).collect()
}

#[test]
fn folders_become_prefixes_and_json_lines_become_documents() {
    let home = tempfile::tempdir().unwrap();
    let files: [(&str, &[u8]); 5] = [
        ("a/b.xml", b"<b/>"),
        ("c.JSON", b"{}"),
        ("r.ndjson", b"{}\n\n{\"a\":1}\n"),
        ("v1.2/log", b"{}\n{}"),
        ("w.json", b"{}\n\n[]"),
    ];
    write(home.path(), &files);
    let naming = Naming::new("2026/", false, None);
    let listing = listed(&[home.path().to_owned()], &naming, None);
    let expected = "a/b.xml c.JSON r/1.json r/3.json v1.2/log/1.json v1.2/log/2.json w/1.json w/3.json";
    assert_eq!(names(&listing), expected.split(' ').map(|name| format!("2026/{name}")).collect::<Vec<_>>());
}

#[test]
fn every_file_is_a_document_or_has_a_reason() {
    let home = tempfile::tempdir().unwrap();
    let utf16: Vec<u8> = "\u{FEFF}<a/>".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files: [(&str, &[u8]); 18] = [
        ("cut.article", b"<article><p>"),
        ("rows.csv", b"a,b"),
        ("log.ndjson.xz", XZ),
        ("topic.dtd", b"<?xml version='1.0' encoding='UTF-8'?><!ELEMENT topic ANY>"),
        ("drawing.svg", b"<svg/>"),
        ("o1", b" \n{\"a\":1}"),
        ("old.mei", &utf16),
        ("page.html", b"<!DOCTYPE html><p>one<br>two"),
        ("setup.ini", b"[a]\nb=1"),
        ("notes.txt", b"I <3 XML"),
        ("empty.xml", b""),
        ("broken.xml", b"<a>"),
        ("broken.dita", b"<a>"),
        ("broken", b"<?xml version='1.0'?><a>"),
        ("blank.ndjson", b"\n\n"),
        ("old.zip", b"PK\x05\x06\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"),
        ("._a.xml", b"\0\x05\x16\x07\0\x02"),
        ("what?.xml", b"<a/>"),
    ];
    write(home.path(), &files);
    let listing = list(home.path());
    let expected = [
        "._a.xml: macOS metadata file",
        "blank.ndjson: empty",
        "notes.txt: neither XML nor JSON",
        "old.zip: an archive, which is imported only when named explicitly",
        "page.html: not well-formed: ",
        "rows.csv: CSV, which is imported only with --csv",
        "setup.ini: not well-formed: ",
        "topic.dtd: a DTD",
    ];
    let passed = reasons(home.path(), &listing.passed_over);
    assert!(passed.iter().zip(expected).all(|(file, expected)| file.starts_with(expected)), "{passed:#?}");
    assert_eq!(passed.len(), expected.len());
    // Whatever says to be XML is stored, so that the cluster reports its fault.
    assert_eq!(
        names(&listing),
        ["broken", "broken.dita", "broken.xml", "drawing.svg", "log/1.json", "log/2.json", "o1", "old.mei"]
    );
    let refused = reasons(home.path(), &listing.refused);
    assert!(refused.len() == 3 && refused[0].starts_with("cut.article: not well-formed"), "{refused:?}");
    assert_eq!(refused[1], "empty.xml: the file is empty");
    assert!(refused[2].contains("add --rename to import it as \"what_.xml\""), "{refused:?}");

    let renaming = Naming::new("", true, None);
    let listing = listed(&[home.path().join("what?.xml")], &renaming, None);
    assert_eq!((names(&listing), listing.renamed[0].1.as_str()), (vec!["what_.xml".to_owned()], "what_.xml"));
}

#[test]
fn renaming_decodes_colons_and_percent_signs_only_in_an_export() {
    let home = tempfile::tempdir().unwrap();
    write(home.path(), &[("in/T12%3A00.xml", b"<a/>"), ("in/a%25b.xml", b"<a/>"), ("in/c%20d.xml", b"<a/>")]);
    write(home.path(), &[("in/user%3a17", b"<a/>")]);
    let renamed = || names(&listed(&[home.path().join("in")], &Naming::new("", true, None), None));
    assert_eq!(renamed(), ["T12_3A00.xml", "a_25b.xml", "c d.xml", "user:17"]);
    write(home.path(), &[("%container", b"{}")]);
    assert_eq!(renamed(), ["T12:00.xml", "a%b.xml", "c d.xml", "user:17"]);
}

#[test]
fn a_bad_line_does_not_spoil_the_others() {
    let home = tempfile::tempdir().unwrap();
    let utf16: Vec<u8> = "\u{FEFF}{\"a\":\"\u{010A}\"}\r\n[2]".encode_utf16().flat_map(u16::to_be_bytes).collect();
    let marked = b"\xEF\xBB\xBF{}\n[3]";
    write(home.path(), &[("a.ndjson", b"{\"n\":\"caf\xE9\"}\n{}"), ("b.jsonl", &utf16), ("c.jsonl", marked)]);
    let all = stored(&list(home.path()), Naming::default(), None);
    let texts: Vec<_> = all.into_iter().map(|source| source.unwrap().content).collect();
    assert_eq!(texts, [&b"{\"n\":\"caf\xE9\"}"[..], b"{}", "{\"a\":\"\u{010A}\"}".as_bytes(), b"[2]", b"{}", b"[3]"]);
}

#[test]
fn two_files_never_become_one_document() {
    let home = tempfile::tempdir().unwrap();
    let files: [(&str, &[u8]); 8] = [
        ("2025/1.xml", b"<a/>"),
        ("2026/1.xml", b"<b/>"),
        ("2026/2.xml", b"<c/>"),
        ("log.ndjson", b"{}\n\n{}"),
        ("log/1.json", b"{}"),
        ("log/2.json", b"{}"),
        ("log/4.json", b"{}"),
        ("2025/a?.xml", b"<b/>"),
    ];
    write(home.path(), &files);
    write(home.path(), &[("2025/a_.xml", b"<b/>")]);
    let naming = Naming::new("", true, None);
    let clashes = |paths: &[&str]| -> Vec<String> {
        let paths: Vec<PathBuf> = paths.iter().map(|path| home.path().join(path)).collect();
        listed(&paths, &naming, None).clashes(&Reading::default()).into_iter().map(|(.., name)| name).collect()
    };
    assert_eq!(clashes(&["2025"]), ["a_.xml"]);
    assert_eq!(clashes(&["2025/1.xml", "2026"]), ["1.xml"]);
    assert_eq!(clashes(&["2026", "2026/2.xml", "2026/../2026"]), [""; 0]);
    assert_eq!(clashes(&["log.ndjson", "log", "2026"]), [""; 0]);
    write(home.path(), &[("all/log.ndjson", b"{}\n\n{}"), ("all/log/1.json", b"{}"), ("all/log/2.json", b"{}")]);
    assert_eq!(clashes(&["all"]), ["log/1.json"]);
}

#[test]
fn one_large_file_becomes_many_documents() {
    let home = tempfile::tempdir().unwrap();
    let files: [(&str, &[u8]); 3] = [
        ("feed.xml", b"<feed><entry id='b'/><entry id='a'/></feed>"),
        ("feeds/more.json", b"{\"entry\":[{\"id\":1},{\"id\":2}]}"),
        ("none.xml", b"<a/>"),
    ];
    write(home.path(), &files);
    let split: SplitPath = "/*/entry".parse().unwrap();
    let listing = listed(&[home.path().to_owned()], &Naming::default(), Some(&split));
    let all = stored(&listing, Naming::default(), Some(&split));
    let told: Vec<String> = all.into_iter().map(|all| all.map_or_else(|no| no.why, |source| source.name)).collect();
    assert_eq!(told, ["feed/1.xml", "feed/2.xml", "feeds/more/1.json", "no element matches /*/entry"]);
    let template = crate::template::Template::parse("{/entry/@id}.xml", phoenixmldb_xdm::atomic::Moment::DEFAULT);
    let naming = || Naming::new("", false, Some(template.unwrap()));
    let listing = listed(&[home.path().join("feed.xml")], &Naming::default(), Some(&split));
    let all = stored(&listing, naming(), Some(&split));
    assert_eq!(all.into_iter().map(|source| source.unwrap().name).collect::<Vec<_>>(), ["b.xml", "a.xml"]);
}

#[test]
fn a_split_path_applies_to_each_json_line() {
    let home = tempfile::tempdir().unwrap();
    let at = |name: &str| home.path().join(name);
    let lines = b"{\"s\":{\"n\":1}}\n{\"s\" 2}\n{\"s\":{\"n\":3}}\n";
    write(home.path(), &[("a.ndjson", lines), ("a.json", lines), ("array.ndjson", b"[\n{},\n{}\n]\n")]);
    gzip(&at("a.ndjson"), &at("a.gz"));
    let split = |file: &str, path: &str| -> Vec<String> {
        let path: SplitPath = path.parse().unwrap();
        let all = stored(&listed(&[at(file)], &Naming::default(), Some(&path)), Naming::default(), Some(&path));
        let text = |source: Source| String::from_utf8_lossy(&source.content).into_owned();
        all.into_iter().map(|source| source.map_or_else(|refusal| refusal.why, text)).collect()
    };
    for file in ["a.ndjson", "a.json", "a.gz"] {
        let all = split(file, "/map/s");
        assert_eq!((all.first().unwrap().as_str(), all.last().unwrap().as_str()), ("{\"n\":1}", "{\"n\":3}"), "{file}");
        assert!(all[1].starts_with("the rest of the value"), "{file}: {all:?}");
    }
    assert_eq!(split("array.ndjson", "/array/_"), ["{}", "{}"]);
    assert_eq!(
        split("array.ndjson", "/map/s"),
        ["it is an array, whose paths begin with /array; lines 1 to 4 were not stored"]
    );
}

/// Packs a folder as people do.
fn tar(folder: &Path, file: &Path) {
    let mut archive = tar::Builder::new(fs_err::File::create(file).unwrap());
    archive.append_dir_all(".", folder).unwrap();
    archive.finish().unwrap();
}

fn gzip(file: &Path, packed: &Path) {
    let mut out = flate2::write::GzEncoder::new(fs_err::File::create(packed).unwrap(), flate2::Compression::fast());
    out.write_all(&fs_err::read(file).unwrap()).unwrap();
    out.finish().unwrap();
}

#[test]
fn archives_are_read_as_folders() {
    let home = tempfile::tempdir().unwrap();
    let files: [(&str, &[u8]); 5] = [
        ("in/2026/o1.xml", b"<a/>"),
        ("in/2026/o1.xml%metadata", b"{\"status\":\"paid\"}"),
        ("in/log.ndjson", b"{}\n[]"),
        ("in/notes.txt", b"no"),
        ("in/%container", b"{\"format\":1,\"stripWhitespace\":true}"),
    ];
    write(home.path(), &files);
    let at = |name: &str| home.path().join(name);
    tar(&at("in"), &at("all.tar"));
    gzip(&at("all.tar"), &at("all.tgz"));
    gzip(&at("in/log.ndjson"), &at("log.ndjson.gz"));
    for archive in ["in", "all.tar", "all.tgz"] {
        let listing = list(&at(archive));
        assert_eq!((listing.settings.len(), listing.passed_over.len(), listing.refused.len()), (1, 1, 0), "{archive}");
        let all = stored(&listing, Naming::default(), None).into_iter().map(|source| source.unwrap());
        let all: Vec<_> = all.map(|source| (source.name, source.metadata.map(|values| values.len()))).collect();
        let expected = [("2026/o1.xml", Some(1)), ("log/1.json", None), ("log/2.json", None)];
        assert_eq!(all, expected.map(|(name, values)| (name.to_owned(), values)), "{archive}");
    }
    write(
        home.path(),
        &[("log.ndjson.xz", XZ), ("log.ndjson.bz2", BZIP2), ("cut.ndjson.xz", &XZ[..40]), ("short.xz", &XZ[..28])],
    );
    for packed in ["log.ndjson.gz", "log.ndjson.xz", "log.ndjson.bz2"] {
        assert_eq!(names(&list(&at(packed))), ["log/1.json", "log/2.json"], "{packed}");
    }
    // A file that was not copied as a whole is never taken for a whole one, wherever it ends.
    let last = stored(&list(&at("cut.ndjson.xz")), Naming::default(), None).pop().unwrap();
    assert!(last.unwrap_err().why.contains("truncated"));
    assert!(list(&at("short.xz")).refused[0].why.contains("truncated"));
    write(home.path(), &[("all my.7z", b"7z\xBC\xAF\x27\x1C")]);
    let refused = &list(&at("all my.7z")).refused[0].why;
    assert!(
        refused.contains("unsupported compression format 7z") && refused.contains("decompress it: 7z x -so '"),
        "{refused}"
    );
}

#[test]
fn zeros_after_the_last_compressed_member_are_ignored() {
    let home = tempfile::tempdir().unwrap();
    let at = |name: &str| home.path().join(name);
    write(home.path(), &[("lines", b"{}\n[]\n")]);
    gzip(&at("lines"), &at("lines.gz"));
    let (gzipped, frame) = (fs_err::read(at("lines.gz")).unwrap(), zstd::encode_all(&b"{}\n[]\n"[..], 1).unwrap());
    for member in [gzipped.as_slice(), frame.as_slice(), BZIP2] {
        let mut bytes = member.repeat(2);
        bytes.resize(10_240, 0);
        fs_err::write(at("log"), &bytes).unwrap();
        assert_eq!(names(&list(&at("log"))), ["log/1.json", "log/2.json", "log/3.json", "log/4.json"]);
        bytes.extend_from_slice(b"anything else is damage");
        fs_err::write(at("log"), &bytes).unwrap();
        assert!(stored(&list(&at("log")), Naming::default(), None).pop().unwrap().is_err());
    }
}

/// `{}` and `[]` in lines of their own, as `xz` and `bzip2` pack them.
const XZ: &[u8] = b"\xfd7zXZ\0\0\x04\xe6\xd6\xb4F\x02\0!\x01\x16\0\0\0t/\xe5\xa3\x01\0\x05{}\n[]\n\0\0\0\xbb[\x9dLm\xbb\xa2\x04\0\x01\
    \x1e\x06\xc1/\xa4\x1d\x1f\xb6\xf3}\x01\0\0\0\0\x04YZ";
const BZIP2: &[u8] = b"BZh91AY&SY\xd0C\xca\x10\0\0\x02B\x80\0\x10\0\n\0\n \x000\xcd\0\xc3F)7\x17rE8P\x90\xd0C\xca\x10";

#[test]
fn a_zstd_file_may_begin_with_a_skippable_frame() {
    let home = tempfile::tempdir().unwrap();
    let mut bytes = b"\x50\x2A\x4D\x18\x04\0\0\0skip".to_vec();
    bytes.extend(zstd::encode_all(&b"{}\n[]\n"[..], 1).unwrap());
    let file = home.path().join("log.zst");
    fs_err::write(&file, bytes).unwrap();
    assert_eq!(names(&list(&file)), ["log/1.json", "log/2.json"]);
}

#[test]
fn a_dump_is_split_with_the_dtd_beside_it() {
    let home = tempfile::tempdir().unwrap();
    let dump = b"<?xml version='1.0' encoding='ISO-8859-1'?>\n<!DOCTYPE all SYSTEM 'dtd\\all.dtd'>\n<all>\n<r>J&ouml;rg \xE9</r>\n<r/>\n<r>\n&x;</r>\n<r>";
    let dtd =
        "<!ENTITY % sets SYSTEM 'sets.ent'>%sets;<!ATTLIST all xmlns CDATA #FIXED 'urn:a'><!ATTLIST r by CDATA 'Zoé'>";
    write(
        home.path(),
        &[("all.xml", dump), ("in/dtd/all.dtd", dtd.as_bytes()), ("in/dtd/sets.ent", b"<!ENTITY ouml '&#246;'>")],
    );
    gzip(&home.path().join("all.xml"), &home.path().join("in/all.xml.gz"));
    let split: SplitPath = "/Q{urn:a}all/r".parse().unwrap();
    for path in ["in", "in/all.xml.gz"] {
        let listing = listed(&[home.path().join(path)], &Naming::default(), Some(&split));
        let text = |source: Source| String::from_utf8(source.content.into()).unwrap();
        let all = stored(&listing, Naming::default(), Some(&split)).into_iter();
        let all: Vec<String> = all.map(|source| source.map_or_else(|refusal| refusal.why, text)).collect();
        assert_eq!(all[..2], [r#"<r xmlns="urn:a" by="Zoé">Jörg é</r>"#, r#"<r xmlns="urn:a" by="Zoé"/>"#]);
        assert!(all[2].contains("&x; is not declared") && all[2].ends_with("(line 7, column 4)"), "{all:#?}");
        assert!(all.len() == 4 && all[3].starts_with("stopped at line 8, Some(3) bytes"), "{all:#?}");
    }
}

#[test]
fn values_on_one_line_are_numbered_and_their_wrappers_converted() {
    let home = tempfile::tempdir().unwrap();
    let price = r#"{"p":{"$numberDecimal":"9.50"}}"#;
    write(
        home.path(),
        &[("a.json", format!("{price}[1][2]\n\n\n\n[3]").as_bytes()), ("one.json", format!("{price}\n").as_bytes())],
    );
    let listing = list(home.path());
    assert_eq!(names(&listing), ["a/1.json", "a/2.json", "a/3.json", "a/5.json", "one.json"]);
    assert_eq!([&texts(&listing)[0].1, texts(&listing)[4].1.trim()], [r#"{"p":9.50}"#; 2]);
    let kept = read(&listing, Naming::default(), &Reading { keeps_extended_json: true, ..Reading::default() });
    assert_eq!(kept[0].as_ref().unwrap().content, price);
}

fn zip(file: &Path, entries: &[(&str, &str)]) {
    let mut archive = zip::ZipWriter::new(fs_err::File::create(file).unwrap());
    for (name, text) in entries {
        archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(text.as_bytes()).unwrap();
    }
    archive.finish().unwrap();
}

#[test]
fn the_archives_of_marklogic_have_documents_with_metadata() {
    let mlcp = |format: &str, rest: &str| {
        let element = "com.marklogic.contentpump.DocumentMetadata";
        format!("<{element}><format><name>{format}</name></format>{rest}</{element}>")
    };
    let of_article = mlcp(
        "xml",
        "<collectionsList><string>news</string></collectionsList><quality>0</quality><permissionsList>\
         <P><capability><name>read</name></capability><role>staff</role></P>\
         <P><capability reference='../../P/capability'/><role>guest</role></P></permissionsList>\
         <meta><entry><string>batch</string><string>7</string></entry></meta>\
         <properties>&lt;p>&lt;state>done&lt;/state>&lt;/p></properties>",
    );
    let flux = "<m xmlns='http://marklogic.com/rest-api'><collections><collection>a b</collection></collections>\
        <properties><tag xmlns=''>1</tag><tag xmlns=''>2</tag></properties><quality>5</quality>\
        <metadata-values><metadata-value key='dbxml:name'>x</metadata-value></metadata-values></m>";
    let home = tempfile::tempdir().unwrap();
    let (text, naked) = (mlcp("text()", ""), mlcp("xml", ""));
    let entries = [
        ("/a/1.xml.metadata", of_article.as_str()),
        ("/a/1.xml", "<a/>"),
        ("/a%20b.txt.metadata", &text),
        ("/a%20b.txt", "<b/>"),
        ("/a/.naked", &naked),
        ("/a/2.xml.naked", &naked),
        ("/lost.xml.metadata", &naked),
    ];
    zip(&home.path().join("1.zip"), &entries);
    zip(&home.path().join("2.zip"), &[("http://x/d.JSON.metadata", flux), ("http://x/d", "{}"), ("/logo.png", "PNG")]);
    let (listing, reading) = (list(home.path()), Reading::default());
    let shown = |source: Source| format!("{} {:?} {:?}", source.name, source.media_type, source.metadata.unwrap());
    let all: Vec<String> =
        read(&listing, Naming::default(), &reading).into_iter().map(|source| shown(source.unwrap())).collect();
    let expected = [
        r#"a/1.xml None {"batch": "7", "collection:news": "true", "marklogic:permissions": "guest:read,staff:read", "property:state": "done"}"#,
        r#"a%20b.txt Some("text/plain") {}"#,
        r#"http:/x/d None {"collection:a b": "true", "marklogic:properties": "<properties xmlns=\"http://marklogic.com/rest-api\"><tag xmlns=\"\">1</tag><tag xmlns=\"\">2</tag></properties>", "marklogic:quality": "5", "marklogic:uri": "http://x/d"}"#,
        r#"logo.png Some("image/png") {}"#,
    ];
    assert_eq!(all, expected);
    assert_eq!(listing.naked_properties, ["/a/2.xml"]);
    assert_eq!(
        reasons(home.path(), &listing.refused),
        ["1.zip/lost.xml.metadata: the archive has this metadata, but not its document"]
    );
    zip(&home.path().join("3.zip"), &[("a/1.xml.metadata", flux), ("a/1.xml", "<other/>")]);
    let mut listing = list(home.path());
    assert_eq!((listing.clashes(&reading), listing.found.len()), (vec![], 4));
    assert!(listing.refused[1].why.starts_with("its URI a/1.xml has the same name as /a/1.xml"));
    let unapplied = reading.findings.take().1;
    let unapplied: Vec<_> =
        unapplied.iter().map(|found| (found.what.split([' ', ',']).next().unwrap(), found.example.as_str())).collect();
    assert_eq!(unapplied, [("metadata", "http://x/d"), ("permissions", "/a/1.xml"), ("quality", "http://x/d")]);
}

/// Names that are likely to clash: few letters, in both cases, with points, and with long parts.
fn any_name() -> impl Strategy<Value = String> {
    let part = prop_oneof![
        8 => "[aAbé.]{1,3}".prop_map(String::from),
        2 => "[ab \"',()&=+@%:\u{301}\u{1112}\u{1161}\u{915}\u{94D}\u{200D}]{1,4}".prop_map(String::from),
        2 => Just("a.ndjson".to_owned()),
        1 => "[aé]{1}".prop_map(|letter| letter.repeat(241)),
        1 => "\\.{1,3}".prop_map(|points| "a".repeat(240) + &points),
    ];
    prop::collection::vec(part, 1..4).prop_map(|parts| parts.join("/"))
}

fn any_documents() -> impl Strategy<Value = BTreeMap<String, (String, BTreeMap<String, String>)>> {
    let text = prop_oneof!["<a>[a-z]{0,3}</a>", r#"\{"a":[0-9]\}"#, r#"\{"a":\{"\$oid":"1"\}\}"#];
    let metadata = prop::collection::btree_map("[a-c]{1,2}", any::<String>(), 0..3);
    let all = prop::collection::btree_map(any_name(), (text, metadata), 0..12);
    all.prop_map(|all| {
        let name = |name: String| DocumentName::parse(&name).ok().map(String::from);
        all.into_iter().filter_map(|(text, document)| Some((name(text)?, document))).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn what_is_exported_is_found_again(expected in any_documents()) {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().join("out");
        let mut folder = Folder::open(&root).unwrap();
        for (name, (text, metadata)) in &expected {
            folder.write(&DocumentName::parse(name).unwrap(), text.as_bytes(), metadata, None).unwrap();
            prop_assert!(earlier_document(&root, name).is_some());
        }
        prop_assert_eq!(earlier_document(&root, "other"), None);
        tar(&root, &home.path().join("out.tar"));
        for exported in [root, home.path().join("out.tar")] {
            let mut listing = list(&exported);
            prop_assert_eq!(listing.clashes(&Reading::default()), []);
            prop_assert_eq!((&listing.passed_over, &listing.refused), (&vec![], &vec![]));
            let found = stored(&listing, Naming::default(), None).into_iter().map(|source| source.unwrap());
            let found: BTreeMap<_, _> = found
                .map(|source| (source.name, (String::from_utf8(source.content.into()).unwrap(), source.metadata.unwrap_or_default())))
                .collect();
            prop_assert_eq!(found, expected.clone());
        }
        prop_assert_eq!(fs_err::read_dir(home.path()).unwrap().count(), 2, "something lies outside");
    }
}
