//! Events as operators read them. Pure.
//!
//! The stored text of an event is part of the replicated state, so every release must produce the same bytes. Its
//! grammar is therefore corrected when it is shown.

/// Phrases that follow a count in stored events, with their singular. Longer phrases precede their prefixes.
const SINGULARS: [(&str, &str); 9] = [
    ("copies leave", "copy leaves"),
    ("copies move", "copy moves"),
    ("copies are", "copy is"),
    ("copies", "copy"),
    ("more copies", "more copy"),
    ("documents", "document"),
    ("leaders", "leader"),
    ("shards", "shard"),
    ("users", "user"),
];

/// The text with the singular after each count of one.
pub(crate) fn shown(stored: &str) -> String {
    let mut text = format!(" {stored}");
    if text.contains(" 1 ") {
        for (plural, singular) in SINGULARS {
            text = text.replace(&format!(" 1 {plural}"), &format!(" 1 {singular}"));
        }
    }
    text.split_off(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_one_is_followed_by_the_singular() {
        for (stored, expected) in [
            ("1 copies leave node3: node3 is lost", "1 copy leaves node3: node3 is lost"),
            ("11 copies leave node1", "11 copies leave node1"),
            ("1 shards placed with 1 copies each", "1 shard placed with 1 copy each"),
            ("its disk is lost: 1 copies are made again", "its disk is lost: 1 copy is made again"),
            ("", ""),
        ] {
            assert_eq!(shown(stored), expected);
        }
    }
}
