//! Recognizes the words on which the Greek stemmer of rust-stemmers 1.2 panics.
//!
//! Step 5c of that stemmer applies two rules in a row to a word that consists of one of [`ROOTS`], one of [`MIDDLES`]
//! and "ετε", and the second rule slices beyond the end of the word. Current Snowball releases correct this, but they
//! also change other stems, on which stored indexes depend.

const ROOTS: &str =
    "αβαρ βεν εναρ αβρ αδ αθ αν απλ βαρον ντρ σκ κοπ μπορ νιφ παγ παρακαλ σερπ σκελ συρφ τοκ υ δ εμ θαρρ θ";

const MIDDLES: &str = "αιρ φορ ταθ διαθ ενδ ευρ τιθ υπερθ ραθ ενθ ροθ πυρ αιν συνδ συν συνθ χωρ πον καθ ευθ εκθ νετ ρον \
                       αρκ βαρ βολ ωφελ";

/// Maps a lowercase letter exactly as the stemmer does before its first step.
fn unaccented(letter: char) -> char {
    match letter {
        'ά' => 'α',
        'έ' => 'ε',
        'ή' | 'ΐ' | 'ϊ' => 'η',
        'ί' => 'ι',
        'ό' => 'ο',
        'ύ' | 'ΰ' | 'ϋ' => 'υ',
        'ώ' => 'ω',
        'ς' => 'σ',
        other => other,
    }
}

/// Whether the stemmer panics on this lowercase word.
pub(super) fn breaks_stemmer(word: &str) -> bool {
    let word: String = word.chars().map(unaccented).collect();
    let Some(rest) = word.strip_suffix("ετε") else { return false };
    let mut middles = ROOTS.split(' ').filter_map(|root| rest.strip_prefix(root));
    middles.any(|middle| MIDDLES.split(' ').any(|known| known == middle))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rust_stemmers::{Algorithm, Stemmer};

    #[test]
    fn exactly_the_words_that_break_the_stemmer_are_recognized() {
        let found = ["αντίθετε", "ανεύρετε", "ανυπέρθετε", "εμπύρετε", "παγαίνετε", "πηγαίνετε", "θέλετε", "ετε"];
        let built = ROOTS.split(' ').map(|root| format!("{root}τιθετε"));
        let built = built.chain(MIDDLES.split(' ').map(|middle| format!("αν{middle}ετε")));
        for word in built.chain(found.map(str::to_owned)) {
            let panics = std::panic::catch_unwind(|| Stemmer::create(Algorithm::Greek).stem(&word).len()).is_err();
            assert_eq!(breaks_stemmer(&word), panics, "{word}");
        }
    }
}
