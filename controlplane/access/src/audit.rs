//! Lines of the audit log. Each has a number, the hash of the line before, and its own hash, so that a changed or missing
//! line is found.
//!
//! ```text
//!  {"number":7,"before":"…","time":…,"user":"anna","call":"…","outcome":"OK","hash":"…"}
//!                    └─ hash of number 6                                           └─ of everything before it
//! ```
//!
//! This shows mistakes and careless changes. Who can write the file can also make all hashes anew: note the last hash
//! somewhere else to notice that.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// What stands between a line and its hash.
const HASH: &str = ",\"hash\":\"";

/// A call that somebody has to answer for.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// In milliseconds since 1970.
    pub time_ms: u64,
    /// The node that was called.
    pub node: String,
    /// The user; empty for a caller without a login.
    pub user: String,
    /// Where the call came from.
    pub address: String,
    /// Service and method, or a page.
    pub call: String,
    /// Containers, users or other names that the call was about.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub about: Vec<String>,
    /// `OK`, or the code of the refusal.
    pub outcome: String,
    /// Why a token was rejected.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

#[derive(Serialize, Deserialize)]
struct Numbered<E> {
    number: u64,
    before: String,
    #[serde(flatten)]
    entry: E,
}

/// Where a log ends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct End {
    /// The number of the last line; 0 without any.
    pub number: u64,
    pub hash: String,
}

/// The first line that is not as it was written.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Damage {
    #[error("line {line} has been modified")]
    Changed { line: usize },
    #[error("entries are missing between lines {} and {line}: entry {before} is followed by entry {number}", line - 1)]
    Missing { line: usize, before: u64, number: u64 },
}

fn hash(text: &str) -> String {
    hex::encode(Sha256::digest(text.as_bytes()))
}

impl End {
    /// The next line, with its end. The log ends with it then.
    pub fn append(&mut self, entry: &Entry) -> String {
        self.number += 1;
        let numbered = Numbered { number: self.number, before: std::mem::take(&mut self.hash), entry };
        let text = serde_json::to_string(&numbered).expect("an entry has only text and numbers");
        let text = text.trim_end_matches('}');
        self.hash = hash(text);
        format!("{text}{HASH}{}\"}}\n", self.hash)
    }

    /// Reads a line. Error: it is not as it was written.
    fn read(line: &str) -> Option<(Self, String)> {
        let (text, own) = line.rsplit_once(HASH)?;
        let own = own.strip_suffix("\"}")?;
        let numbered: Numbered<Entry> = serde_json::from_str(&format!("{text}}}")).ok()?;
        (hash(text) == own).then(|| (Self { number: numbered.number, hash: own.to_owned() }, numbered.before))
    }

    /// Where a log ends whose last line is this one. `None`: the line is damaged.
    #[must_use]
    pub fn after(line: &str) -> Option<Self> {
        Self::read(line.trim_end()).map(|(end, _)| end)
    }
}

/// Checks all lines of a log. Returns how many there are, and where it ends. A log that was rotated may begin with any
/// number.
pub fn verify(text: &str) -> Result<(usize, End), Damage> {
    let (mut end, mut lines) = (None::<End>, 0);
    for (line, written) in (1..).zip(text.lines()) {
        let (next, before) = End::read(written).ok_or(Damage::Changed { line })?;
        if let Some(last) = end.filter(|last| last.number + 1 != next.number || last.hash != before) {
            return Err(Damage::Missing { line, before: last.number, number: next.number });
        }
        (end, lines) = (Some(next), line);
    }
    Ok((lines, end.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(lines: u64) -> String {
        let mut end = End::default();
        let entry = |time_ms| Entry { time_ms, user: "anna\n}".into(), outcome: "OK".into(), ..Entry::default() };
        (0..lines).map(|time_ms| end.append(&entry(time_ms))).collect()
    }

    #[test]
    fn a_whole_log_is_whole_and_can_be_continued() {
        let text = log(3);
        let (lines, end) = verify(&text).unwrap();
        assert_eq!((lines, end.number), (3, 3));
        assert_eq!(End::after(text.lines().last().unwrap()), Some(end.clone()));
        let mut end = end;
        assert_eq!(verify(&(text + &end.append(&Entry::default()))).unwrap().0, 4);
        assert_eq!(verify("").unwrap().0, 0);
    }

    #[test]
    fn any_changed_byte_and_any_missing_line_is_found() {
        let text = log(4);
        for at in (0..text.len()).filter(|at| text.as_bytes()[*at] != b'\n') {
            let mut bytes = text.clone().into_bytes();
            bytes[at] = if bytes[at] == b'x' { b'y' } else { b'x' };
            assert!(verify(&String::from_utf8(bytes).unwrap()).is_err(), "byte {at}");
        }
        let lines: Vec<&str> = text.lines().collect();
        assert!(verify(&[lines[0], lines[2], lines[3]].join("\n")).is_err());
        assert!(verify(&[lines[1], lines[0]].join("\n")).is_err());
        assert_eq!(verify(&lines[1..].join("\n")).unwrap().0, 3, "the first ones may be in an older file");
    }
}
