//! The path of a document's file, and the name of the document in a file.
//!
//! A file usually has the name of its document. Some names would mean something else to the file system or to `import`.
//! Their files are marked with `%`:
//!
//! | document | file | because |
//! |---|---|---|
//! | `o1`, beside `o1/letter` | `o1%` | a folder has that name |
//! | `log.ndjson` | `log.ndjson%` | in a file with that name each line is a document |
//! | a part of more than 240 bytes | `aaa…%-/aaa…` | file systems limit the length of names |
//! | `a.xml`, beside `A.xml` | `%61.%78%6d%6c` | the file system ignores the case of letters |
//! | `"a".xml`, `con.xml` | `%22a%22.xml`, `%63%6f%6e.%78%6d%6c` | so does one of Windows, which does not take these |
//! | `100%`, `user:17` | `100%25`, `user%3a17` | `%` is the mark, and on Windows `:` names a drive or a stream |
//! | a name with letters and marks apart | `%e1%84%92…` | `import` composes them, as people expect it of their files |

use phoenixmldb_types::{DocumentName, escapes};
use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::path::Path;

/// Ends the name of a file that must not have its document's own name.
pub(crate) const MARKED: &str = "%";

/// Ends the name of a folder that holds the beginning of a long name. The rest is the name of what is in it.
const CONTINUED: &str = "%-";

/// Follows the name of a document's file in the name of the file with its metadata.
pub(crate) const METADATA: &str = "%metadata";

/// Follows the name of a binary document's file in the name of the file with its media type.
pub(crate) const MEDIA_TYPE: &str = "%media-type";

/// The file with the settings of the container.
pub(crate) const CONTAINER: &str = "%container";

/// Begins the name of a file that is still being written.
pub const PARTIAL: &str = "%partial";

/// Longest part of a path, in bytes: file systems allow 255, and the endings above need room.
const PART_BYTES_MAX: usize = 240;

/// Whether a file of this name holds settings, metadata, or a part of a document, and is no document itself.
#[must_use]
pub(crate) fn is_beside(file: &str) -> bool {
    file == CONTAINER || file.starts_with(PARTIAL) || file.ends_with(METADATA) || file.ends_with(MEDIA_TYPE)
}

/// The path of a file below a folder, with slashes on every system.
pub(crate) fn relative_name(file: &Path, folder: &Path) -> String {
    Vec::from_iter(file.strip_prefix(folder).unwrap_or(file).iter().map(|part| part.to_string_lossy())).join("/")
}

/// Replaces characters by their bytes in hexadecimal: `%61`.
fn escaped(text: &str, is_escaped: impl Fn(char) -> bool) -> String {
    let mut buffer = [0; 4];
    let mut all = String::with_capacity(text.len());
    for character in text.chars() {
        if is_escaped(character) {
            let bytes = character.encode_utf8(&mut buffer).bytes();
            all.extend(bytes.map(|byte| format!("%{byte:02x}")));
        } else {
            all.push(character);
        }
    }
    all
}

/// Exports are copied between systems, so these are escaped on all of them.
fn is_always_escaped(character: char) -> bool {
    matches!(character, '%' | ':')
}

/// Removes the difference between upper and lower case. Some letters have two small or two capital forms: three
/// conversions make them equal, too.
fn folded(text: &str) -> String {
    let small = text.chars().flat_map(char::to_lowercase);
    small.flat_map(char::to_uppercase).flat_map(char::to_lowercase).collect()
}

fn has_case(letter: char) -> bool {
    !letter.to_lowercase().eq([letter]) || !letter.to_uppercase().eq([letter])
}

/// Names that Windows keeps for devices, whatever their ending.
const DEVICES: [&str; 6] = ["con", "prn", "aux", "nul", "com", "lpt"];

fn is_device(part: &str) -> bool {
    let name = folded(part.split('.').next().unwrap_or_default());
    DEVICES.contains(&name.trim_end_matches(|digit: char| digit.is_ascii_digit()))
}

/// The paths in use on a file system that ignores the case of letters, and points at the end of a name.
#[derive(Debug, Default)]
pub(crate) struct Spellings(HashMap<String, String>);

impl Spellings {
    /// The name of a file or folder below the path `before`. It is `part` itself, unless the same name in another case
    /// is in use.
    fn written(&mut self, before: &str, part: &str) -> String {
        let taken = |part: &str, is_escaped: &dyn Fn(char) -> bool| {
            let name = part.trim_end_matches('.');
            escaped(name, |c| c == '"' || is_always_escaped(c) || is_escaped(c))
                + &escaped(&part[name.len()..], |_| true)
        };
        let own = taken(part, &|c| is_device(part) && has_case(c));
        match self.0.entry(folded(&format!("{before}/{own}"))) {
            Entry::Vacant(entry) => {
                entry.insert(own.clone());
                own
            }
            Entry::Occupied(entry) if *entry.get() == own => own,
            Entry::Occupied(_) => taken(part, &has_case),
        }
    }
}

/// The parts of the path to a document's file. No part is `.` or `..`: the path cannot lead out of the folder it is
/// joined to.
#[must_use]
pub(crate) fn path(name: &DocumentName, mut spellings: Option<&mut Spellings>) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    let is_apart = name.in_normal_form().is_some();
    for part in name.as_str().split('/') {
        let written = match &mut spellings {
            _ if is_apart => Cow::from(escaped(part, |_| true)),
            Some(spellings) => Cow::from(spellings.written(&parts.join("/"), part)),
            None => Cow::from(escaped(part, is_always_escaped)),
        };
        let mut rest = &*written;
        while rest.len() > PART_BYTES_MAX {
            let (first, behind) = rest.split_at(rest.floor_char_boundary(PART_BYTES_MAX));
            parts.push(format!("{first}{CONTINUED}"));
            rest = behind;
        }
        // The rest of a long name can be `.` or `..`.
        parts.push(if matches!(rest, "." | "..") { escaped(rest, |_| true) } else { rest.to_owned() });
    }
    parts
}

/// The name of the document in a file of that path below the imported folder, if `export` has marked or escaped it.
/// `None`: the path is the name.
#[must_use]
pub(crate) fn document(path: &str) -> Option<DocumentName> {
    let parts: Vec<&str> = path.split('/').collect();
    let name = if path.contains('%') { unescaped(&parts)? } else { return None };
    DocumentName::parse(&name).ok()
}

fn unescaped(parts: &[&str]) -> Option<String> {
    let (file, folders) = parts.split_last()?;
    let mut text = String::new();
    for folder in folders {
        match folder.strip_suffix(CONTINUED) {
            Some(part) => text.push_str(part),
            None => text.extend([*folder, "/"]),
        }
    }
    text.push_str(file.strip_suffix(MARKED).unwrap_or(file));
    escapes::unescaped(&text, '%')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> DocumentName {
        DocumentName::parse(text).unwrap()
    }

    fn back(parts: &[String]) -> String {
        document(&parts.join("/")).map_or_else(|| parts.join("/"), String::from)
    }

    #[test]
    fn a_file_has_the_name_of_its_document() {
        for text in ["o1.xml", "2026/05/größe_1", ".hidden/...", "log.ndjson"] {
            let parts = path(&name(text), None);
            assert_eq!((parts.join("/"), back(&parts)), (text.to_owned(), text.to_owned()));
        }
    }

    #[test]
    fn names_with_colons_and_percent_signs_are_found_again() {
        assert_eq!(path(&name("C:/100%"), None), ["C%3a", "100%25"]);
        for text in ["C:/100%", "a%20b", "a%metadata", "%container", "a%-/b", &"%".repeat(300)] {
            for parts in [path(&name(text), None), path(&name(text), Some(&mut Spellings::default()))] {
                assert!(!parts.iter().any(|part| is_beside(part)), "{parts:?}");
                assert_eq!(back(&parts), text);
            }
        }
    }

    #[test]
    fn long_names_are_divided_and_stay_below_the_folder() {
        for text in ["x".repeat(1024), "é".repeat(500), "x".repeat(240) + "..", "x".repeat(240) + "./a"] {
            let parts = path(&name(&text), None);
            assert!(parts.iter().all(|part| part.len() < 250 && !matches!(part.as_str(), "." | "..")), "{parts:?}");
            assert_eq!(back(&parts), text);
        }
    }

    #[test]
    fn names_that_differ_in_case_get_different_files() {
        let mut spellings = Spellings::default();
        let names = [
            "A/B.xml", "A/b.xml", "a/B.xml", "a/b.xml", "a/b.XML", "K", "k", "x.", "x", "X", "ß", "ẞ", "a \"b\"",
            "Com1.xml",
        ];
        let paths: Vec<Vec<String>> = names.iter().map(|text| path(&name(text), Some(&mut spellings))).collect();
        assert_eq!(paths[0], ["A", "B.xml"], "the first is as it is");
        let files: std::collections::BTreeSet<String> = paths.iter().map(|parts| folded(&parts.join("/"))).collect();
        assert_eq!(files.len(), names.len(), "{paths:?}");
        let again: Vec<Vec<String>> = names.iter().map(|text| path(&name(text), Some(&mut spellings))).collect();
        assert_eq!(again, paths);
        assert_eq!(paths.iter().map(|parts| back(parts)).collect::<Vec<_>>(), names);
    }

    #[test]
    fn names_with_letters_and_marks_apart_are_written_exactly() {
        let apart = name("\u{1112}\u{1161}\u{11AB}/a");
        let parts = path(&apart, None);
        assert_eq!(parts, ["%e1%84%92%e1%85%a1%e1%86%ab", "%61"]);
        assert_eq!(document(&parts.join("/")), Some(apart));
    }

    #[test]
    fn what_an_export_has_not_written_is_a_name_itself() {
        for path in ["a/b.xml", "100%.xml", "a%2", "a%+f", "%2e%2e/a"] {
            assert_eq!(document(path), None, "{path}");
        }
        assert_eq!(document("o1%"), Some(name("o1")));
        // Browsers save files so.
        assert_eq!(document("my%20order.xml"), Some(name("my order.xml")));
    }
}
