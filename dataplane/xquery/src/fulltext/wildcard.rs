//! Words with wildcards: `.` is any character, and `?`, `*`, `+` or `{n,m}` after it says how many. A backslash makes the
//! next character literal.
//!
//! They are not compiled to regular expressions, which take up to a megabyte for a word of a few bytes.

use super::words::Form;
use crate::limits::WILDCARD_PIECES_MAX;
use phoenixmldb_xdm::error::{Result, fail, quoted};

#[derive(Debug)]
pub(super) struct Wildcard {
    /// The literal text before the first wildcard, which rules out most words at once.
    prefix: String,
    pieces: Vec<Piece>,
}

#[derive(Clone, Copy, Debug)]
enum Piece {
    Char(char),
    /// Between `min` and `max` arbitrary characters.
    Gap {
        min: usize,
        max: usize,
    },
}

/// Reads the `2,5` of `.{2,5}`.
fn range(text: &str) -> Option<Piece> {
    let number = |digits: &str| digits.parse::<usize>().ok().filter(|_| !digits.starts_with('+'));
    let (min, max) = text.split_once(',')?;
    let (min, max) = number(min).zip(number(max))?;
    (min <= max).then_some(Piece::Gap { min, max })
}

impl Wildcard {
    /// Error: FTDY0020.
    pub(super) fn parse(word: &str, form: Form) -> Result<Self> {
        let wrong = |why: &str| fail("FTDY0020", format!("invalid wildcard syntax in {}: {why}", quoted(word)));
        // A word that is only partly known has no stem.
        let form = Form { stems_of: None, ..form };
        let mut pieces = Vec::new();
        let mut literal = String::new();
        let mut chars = word.chars().peekable();
        loop {
            match chars.next() {
                Some('\\') => literal.push(chars.next().ok_or_else(|| wrong("trailing backslash"))?),
                Some(other) if other != '.' => literal.push(other),
                dot => {
                    pieces.extend(form.of(&literal).chars().take(WILDCARD_PIECES_MAX + 1).map(Piece::Char));
                    literal.clear();
                    if pieces.len() > WILDCARD_PIECES_MAX {
                        return Err(wrong(&format!("the word is longer than {WILDCARD_PIECES_MAX} characters")));
                    }
                    if dot.is_none() {
                        break;
                    }
                    pieces.push(match chars.next_if(|next| "?*+{".contains(*next)) {
                        None => Piece::Gap { min: 1, max: 1 },
                        Some('?') => Piece::Gap { min: 0, max: 1 },
                        Some('*') => Piece::Gap { min: 0, max: usize::MAX },
                        Some('+') => Piece::Gap { min: 1, max: usize::MAX },
                        Some(_) => {
                            let inside: String = chars.by_ref().take_while(|next| *next != '}').collect();
                            range(&inside).ok_or_else(|| wrong("a range must have the form .{2,5}"))?
                        }
                    });
                }
            }
        }
        let literal = |piece: &Piece| if let Piece::Char(letter) = piece { Some(*letter) } else { None };
        let prefix: String = pieces.iter().map_while(literal).collect();
        let pieces = pieces.split_off(prefix.chars().count());
        Ok(Self { prefix, pieces })
    }

    pub(super) fn is_match(&self, word: &str) -> bool {
        let Some(rest) = word.strip_prefix(&self.prefix) else { return false };
        let length = rest.chars().count();
        // For each number of characters: whether the pieces so far can match exactly that many.
        let mut reached = vec![false; length + 1];
        reached[0] = true;
        let mut next = reached.clone();
        for piece in &self.pieces {
            next.fill(false);
            match *piece {
                Piece::Char(wanted) => {
                    for (at, letter) in rest.chars().enumerate() {
                        next[at + 1] = reached[at] && letter == wanted;
                    }
                }
                Piece::Gap { min, max } => {
                    let mut nearest = None;
                    for (start, is_reached) in next.iter_mut().skip(min).enumerate() {
                        if reached[start] {
                            nearest = Some(start);
                        }
                        *is_reached = nearest.is_some_and(|nearest| start + min - nearest <= max);
                    }
                }
            }
            std::mem::swap(&mut reached, &mut next);
        }
        reached[length]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn wildcards_match_what_the_regular_expression_matches(
            pattern in r"([abя]|\.[?*+]?|\.\{[0-2],[2-4]\}){1,5}",
            word in "[abя]{0,6}",
        ) {
            let expected = regex::Regex::new(&format!("^{pattern}$")).unwrap().is_match(&word);
            assert_eq!(Wildcard::parse(&pattern, Form::default()).unwrap().is_match(&word), expected);
        }
    }

    #[test]
    fn escapes_are_literal_and_extreme_patterns_are_handled() {
        let parse = |pattern: &str| Wildcard::parse(pattern, Form::default());
        assert!(parse(r"3\.5").unwrap().is_match("3.5") && !parse(r"3\.5").unwrap().is_match("345"));
        assert!(!parse("a.{4000000000,4000000000}").unwrap().is_match("ab"));
        assert!(parse("a.{5,2}").is_err() && parse(&"a.".repeat(WILDCARD_PIECES_MAX)).is_err());
    }
}
