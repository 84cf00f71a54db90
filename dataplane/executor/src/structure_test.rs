//! Columns give the summary that the documents give, without reading these.

use crate::fixture_test::{Replica, request};
use phoenixmldb_columns::limits::PATHS_MAX;
use phoenixmldb_protocol::transport::{FragmentRequest, Output};
use phoenixmldb_structure::{Description, Structure};
use phoenixmldb_xdm::{Atomic, QName};
use std::collections::BTreeMap;

const DOCUMENTS: usize = 240;

fn document(number: usize) -> String {
    let long = "x".repeat(100 + number % 5 * 100);
    let repeated = "<l q='1'/>".repeat(number % 4);
    match number % 6 {
        0 => {
            format!("<o type='a'><v>{}</v>{repeated}<n>{long}</n><m>a <b>c</b></m><w><i>{long}</i></w></o>", number % 7)
        }
        1 => format!("<o><v> </v><v>2<!-- -->0</v>{repeated}<n a='{long}'/><m> <b/> </m><w>{long}<!-- --></w></o>"),
        2 => format!("<o xmlns:a='urn:a' xmlns:b='urn:a'><a:p a:k='1'><c/></a:p><b:p b:k='2'><c/>{repeated}</b:p></o>"),
        3 => format!(r#"{{"v":{},"t":[1,"1",true,null,[],{{}},{{"e":"\u0000"}}],"n":"{long}"}}"#, number % 9),
        4 => r#"<map><v type="number">1.5</v><t><_/></t></map>"#.to_owned(),
        _ => "[]".to_owned(),
    }
}

/// The description of the documents with a prefix, and how many of them were read.
fn describe(replica: &Replica, folder: &str, at: u64) -> (Description, u64) {
    let request = FragmentRequest { folder: folder.to_owned(), ..request("$D", Output::Structure) };
    let (structure, read) = summarize(replica, &request, at);
    (structure.describe(&BTreeMap::new()), read)
}

fn summarize(replica: &Replica, request: &FragmentRequest, at: u64) -> (Structure, u64) {
    let parts = replica.parts(request, at).unwrap();
    let mut bytes = Vec::new();
    for value in parts.iter().flat_map(|part| &part.values) {
        let Atomic::Base64Binary(piece) = value else { panic!("{value:?}") };
        bytes.extend_from_slice(piece);
    }
    let read = parts.last().unwrap().summary.as_ref().unwrap().documents;
    (Structure::from_bytes(&bytes).unwrap(), read)
}

fn with_and_without_columns(count: usize, text: impl Fn(usize) -> String) -> [Replica; 2] {
    let replica = || Replica::new().with_documents(count, &text);
    [replica().with_columns(), replica()]
}

#[test]
fn columns_describe_a_snapshot_as_its_documents_do() {
    let mut replicas = with_and_without_columns(DOCUMENTS, document);
    let before = replicas[0].now;
    let (expected, read) = describe(&replicas[1], "", before);
    assert_eq!((expected.documents, read), (DOCUMENTS as u64, DOCUMENTS as u64));
    assert_eq!(describe(&replicas[0], "", before), (expected.clone(), 0));

    for replica in &mut replicas {
        replica.write(0, None);
        replica.write(3, Some("<changed/>"));
        replica.write(DOCUMENTS, Some("<added/>"));
    }
    let now = replicas[0].now;
    let (changed, _) = describe(&replicas[1], "", now);
    assert_eq!(describe(&replicas[0], "", now), (changed.clone(), 2));
    replicas[0].update_columns();
    assert_eq!(describe(&replicas[0], "", now), (changed, 0));
    assert_eq!(describe(&replicas[0], "", before).0, expected);
    assert_eq!(describe(&replicas[0], "none/", now).0, Description::default());
}

#[test]
fn columns_describe_names_and_subtrees_as_the_documents_do() {
    let replicas = with_and_without_columns(DOCUMENTS, document);
    for (path, steps, documents_with_l) in [("", 0, 80), ("/*/Q{urn:a}p", 2, 20)] {
        let variables = vec![(QName::local("path"), vec![Atomic::string(path)])];
        let request = FragmentRequest { variables, ..request("$D", Output::Structure) };
        let [by_columns, by_documents] = replicas.each_ref().map(|replica| summarize(replica, &request, replica.now));
        assert_eq!(by_columns.1, 0);
        let names = by_columns.0.describe_names(&BTreeMap::new(), steps);
        assert_eq!(names, by_documents.0.describe_names(&BTreeMap::new(), steps));
        assert_eq!(names.paths.iter().find(|name| name.path == "//l").unwrap().documents, documents_with_l);
    }
}

#[test]
fn objects_with_more_keys_than_columns_are_counted_exactly() {
    let keys = PATHS_MAX / 8;
    let text = |number: usize| {
        let members = (0..keys).map(|key| format!(r#""k{}":{{"n":{}}}"#, number * keys + key, key % 3));
        format!(r#"{{"id":{number},"by":{{{}}}}}"#, Vec::from_iter(members).join(","))
    };
    for replica in with_and_without_columns(12, text) {
        let (description, _) = describe(&replica, "", replica.now);
        let counts = Vec::from_iter(description.paths.iter().map(|path| (&*path.path, path.count, path.types[0].0)));
        let all = 12 * keys as u64;
        let expected = [
            ("/map", 12, "object"),
            ("/map/id", 12, "integer"),
            ("/map/by", 12, "object"),
            ("/map/by/*", all, "object"),
            ("/map/by/*/n", all, "integer"),
        ];
        assert_eq!(counts, expected);
    }
}
