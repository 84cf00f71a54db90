//! The reader of backups. Checksums stop most edits of an archive early, so manifests and lines of documents are also
//! mutated on their own, and packed with correct checksums.

use phoenixmldb_backup::{Archive, BackupError};
use phoenixmldb_fuzz::Target;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::io::Cursor;

const PART: &str = "documents-00000001.ndjson.zst";

const LINES: &[u8] = br#"{"name":"a/1.xml","version":"7","createdMs":1,"modifiedMs":2,"metadata":{"k":"v"},"content":"<a b=\"\u00e9\"/>"}
{"name":"b.json","content":"[\"\ud83d\ude00\"]\n"}
"#;

const JSON_PIECES: &[&[u8]] = &[
    b"{",
    b"}",
    b"[",
    b"]",
    b",",
    b"\"",
    b"\\",
    b"\\ud800",
    b"\n",
    b"null",
    b"-1",
    b"18446744073709551615",
    b"\"deleted\":true,",
];

fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// The compressed file for these lines, and a manifest that lists it.
fn part_and_manifest(lines: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let part = zstd::encode_all(lines, 1).unwrap();
    let documents = lines.iter().filter(|byte| **byte == b'\n').count();
    let listed = json!({
        "file": PART, "bytes": part.len(), "sha256": sha256(&part), "lineBytes": lines.len(), "documents": documents,
    });
    let manifest = json!({
        "format": 1, "release": "0.1.0", "clusterId": "c", "incarnation": "i", "timestamp": "9", "time": "t",
        "nodes": [], "shards": [],
        "containers": [
            {
                "name": "orders", "id": 1, "stripWhitespace": false, "shardKeyPath": "/a/@b", "indexes": ["n: a, @b"],
                "documents": documents, "bytes": 20, "layers": [[listed]],
            },
            {
                "name": "empty", "id": 2, "stripWhitespace": true, "shardKeyPath": null, "indexes": [],
                "documents": 0, "bytes": 0, "layers": [],
            },
        ],
    });
    (part, manifest.to_string().into_bytes())
}

fn packed(part: &[u8], manifest: &[u8]) -> Vec<u8> {
    let sum = format!("{}  manifest.json\n", sha256(manifest));
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in [(PART, part), ("manifest.json", manifest), ("manifest.json.sha256", sum.as_bytes())] {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, content).unwrap();
    }
    archive.into_inner().unwrap()
}

/// Reads everything, and returns the number of documents.
fn read(archive: &[u8]) -> Result<usize, BackupError> {
    let archive = Archive::open(Cursor::new(archive))?;
    std::hint::black_box((archive.manifest().documents(), archive.manifest().bytes()));
    let mut count = 0;
    for container in 0..archive.manifest().containers.len() {
        for entry in archive.documents(container) {
            entry?.load()?;
            count += 1;
        }
    }
    Ok(count)
}

#[test]
fn backups_survive_mutation() {
    let (part, manifest) = part_and_manifest(LINES);
    let whole = packed(&part, &manifest);
    assert_eq!(read(&whole).unwrap(), 2);
    let pieces = [crate::ARCHIVE_PIECES, JSON_PIECES].concat();
    let seeds = [&whole[..], &manifest[..], LINES];
    let target: Target<'_, [u8]> = Target { kind: "backup", seeds: &seeds, pieces: &pieces };
    target.fuzz(|input| {
        let (lines, listing) = part_and_manifest(input);
        for archive in [input.to_vec(), packed(&part, input), packed(&lines, &listing)] {
            drop(read(&archive));
        }
    });
}
