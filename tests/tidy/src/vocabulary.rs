//! Phrases that user-facing text avoids, because readers search for the standard term.

/// Each phrase, with what to write instead.
const NONSTANDARD: &[(&str, &str)] = &[
    ("anew", "again"),
    ("ends with code", "exits with status"),
    ("leaderships", "leaders"),
    ("mend", "fix"),
    ("mended", "fixed"),
    ("mends", "fixes"),
    ("number of copies", "replication factor"),
    ("the bound", "the limit"),
];

/// The first nonstandard phrase in the text, with what to write instead.
#[must_use]
pub fn nonstandard(text: &str) -> Option<String> {
    let text = text.to_lowercase();
    let words: Vec<&str> = text.split(|character: char| !character.is_alphanumeric() && character != '_').collect();
    let spaced = format!(" {} ", words.join(" "));
    if let Some((phrase, instead)) = NONSTANDARD.iter().find(|(phrase, _)| spaced.contains(&format!(" {phrase} "))) {
        return Some(format!("write \"{instead}\" for \"{phrase}\""));
    }
    let negates_a_noun = |window: &[&str]| {
        let is_comparative = window[3].ends_with("er") && window[4] == "than";
        window[1..3] == ["is", "no"]
            && window[0] != "there"
            && !is_comparative
            && !["longer", "more"].contains(&window[3])
    };
    let padded: Vec<&str> = spaced.split(' ').chain([""]).collect();
    padded.windows(5).any(negates_a_noun).then(|| "write \"is not a\" for \"is no\"".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_nonstandard_phrases_are_found() {
        for text in ["Mend it.", "x is no number", "{name} is no folder", "past the bound, it fails"] {
            assert!(nonstandard(text).is_some(), "{text}");
        }
        for text in ["recommended", "the boundary", "There is no leader", "it is no longer", "it is no older than"] {
            assert_eq!(nonstandard(text), None, "{text}");
        }
    }
}
