//! Index definitions and shard key paths. The cluster stores them as text, so what is accepted must be read back unchanged.

use phoenixmldb_fuzz::Target;
use phoenixmldb_types::{IndexDefinition, ShardKeyPath};

const SEEDS: &[&str] = &[
    "total",
    "prices: total, @price, //line/price as decimal",
    "/order/date as xs:dateTime",
    "note as text in en without stop words",
    "state: metadata(status), metadata('billing:status') as string",
    "/Q{urn:shop}order/@Q{urn:shop a}größe",
];

const PIECES: &[&str] = &[
    " as ",
    "text",
    " in ",
    "el",
    " without stop words",
    "xs:",
    ":",
    ",",
    " ",
    "\t",
    "/",
    "//",
    "@",
    "Q{",
    "Q{}",
    "{",
    "}",
    "metadata(",
    "(",
    ")",
    "'",
    "\"",
    "é",
    "\u{a0}",
    "\u{1F600}",
    "\0",
];

fn check(text: &str) {
    if let Ok(definition) = IndexDefinition::parse(text) {
        let stored = serde_json::to_string(&definition).unwrap();
        assert_eq!(serde_json::from_str::<IndexDefinition>(&stored).unwrap(), definition);
        if let Some(index) = definition.only_path() {
            let stored = serde_json::to_string(index).unwrap();
            assert_eq!(&serde_json::from_str::<phoenixmldb_types::Index>(&stored).unwrap(), index);
        }
    }
    match ShardKeyPath::parse(text) {
        Ok(path) => assert_eq!(ShardKeyPath::parse(&path.to_string()), Ok(path)),
        Err(error) => assert!(!error.help().is_empty()),
    }
}

#[test]
fn index_definitions_survive_mutation() {
    let target: Target<'_, str> = Target { kind: "index", seeds: SEEDS, pieces: PIECES };
    target.fuzz(check);
}
