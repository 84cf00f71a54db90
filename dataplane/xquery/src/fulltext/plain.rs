//! The simple form of a search, as people type it into a field.
//!
//! ```text
//!  wireless headphones            both words
//!  "noise canceling"              the words in a row
//!  wireless AND NOT wired         AND, OR and NOT in capitals, and parentheses
//!  wireless -wired                short for NOT
//!  wire*  *less  wi*ss            any characters in a word
//! ```

use super::box_options::BoxOptions;
use super::phrase::Phrase;
use super::selection::{Fuzziness, MatchOptions, Selection, Which};
use super::words::{is_digit, word_ranges, words};
use crate::limits::LENIENT_SEARCH_TOKENS_MAX;
use phoenixmldb_xdm::error::{Result, fail, quoted};

/// Maximum nesting of parentheses and `NOT`, in levels. Parsing and matching recurse once per level.
const DEPTH_MAX: usize = 100;

const _: () = assert!(LENIENT_SEARCH_TOKENS_MAX < DEPTH_MAX, "a lenient search cannot be nested too deeply");

/// Any of these opens or closes a phrase, because languages disagree about their direction.
const QUOTES: [char; 12] = ['"', '“', '”', '„', '‟', '«', '»', '＂', '「', '」', '『', '』'];

struct Reader<'a> {
    whole: &'a str,
    options: BoxOptions,
    /// The tokens that have not been read yet.
    rest: &'a [Token<'a>],
    values: Vec<Vec<String>>,
    depth: usize,
}

/// Reads a search, which may have been joined with options. Returns it with its texts. Error: FTST0001.
pub fn parse(text: &str) -> Result<(Selection, Vec<Vec<String>>)> {
    // An unmatched typographic quote in a search box must not become an error.
    parse_with(text, &QUOTES).or_else(|error| parse_with(text, &['"']).map_err(|_| error))
}

fn parse_with(text: &str, quotes: &'static [char]) -> Result<(Selection, Vec<Vec<String>>)> {
    let (options, whole) = BoxOptions::split(text);
    let tokens = tokens(whole, quotes);
    let tokens = if options.is_lenient { balanced(tokens) } else { tokens.collect() };
    let mut reader = Reader { whole, options, rest: &tokens, values: Vec::new(), depth: 0 };
    let mut selection = reader.all()?;
    // "The Who" is searched for as it is.
    if selection.is_none() && reader.options.matching.stop_words.take() == Some(true) {
        reader.rest = &tokens;
        selection = reader.all()?;
    }
    let selection = selection.unwrap_or_else(|| Selection::Or(Vec::new()));
    Ok((selection.with_options(reader.options.matching), reader.values))
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Token<'a> {
    And,
    Or,
    Not,
    Open,
    Close,
    Quoted(&'a str),
    Unclosed,
    Word(&'a str),
    End,
}

fn tokens<'a>(mut text: &'a str, quotes: &'static [char]) -> impl Iterator<Item = Token<'a>> {
    let are_paired = text.matches('"').count().is_multiple_of(2);
    std::iter::from_fn(move || {
        let (token, rest) = first_token(text.trim_start(), quotes, are_paired)?;
        text = rest;
        Some(token)
    })
}

/// The first token of a text, and what follows it. If the straight quotes of the search `are_paired`, each pair encloses
/// a phrase: none of them is an inch mark, or closes a typographic quote.
fn first_token<'a>(text: &'a str, quotes: &[char], are_paired: bool) -> Option<(Token<'a>, &'a str)> {
    let is_reserved = |rest: &str| are_paired && rest.starts_with('"');
    let first = text.chars().next()?;
    let after = &text[first.len_utf8()..];
    Some(match first {
        '(' => (Token::Open, after),
        ')' => (Token::Close, after),
        // Before a digit it is a sign.
        '-' if after.starts_with(|c: char| c.is_alphabetic() || "(*".contains(c) || quotes.contains(&c)) => {
            (Token::Not, after)
        }
        _ if quotes.contains(&first) => {
            // A phrase in straight quotes may contain typographic ones.
            let straight = if first == '"' { after.split_once('"') } else { None };
            let other = || after.split_once(quotes).filter(|(inside, _)| !is_reserved(&after[inside.len()..]));
            match straight.or_else(other) {
                Some((inside, rest)) => (Token::Quoted(inside), rest),
                None if first == '"' => (Token::Unclosed, after),
                None => (Token::Word(&text[..first.len_utf8()]), after),
            }
        }
        _ => {
            let end = text.find(|c: char| c.is_whitespace() || "()".contains(c) || quotes.contains(&c));
            let (word, rest) = text.split_at(end.unwrap_or(text.len()));
            let after_inch_mark = rest.strip_prefix(['"', '”']).filter(|after| {
                !is_reserved(rest) && word.ends_with(is_digit) && !after.starts_with(char::is_alphabetic)
            });
            let token = match word {
                "AND" => Token::And,
                "OR" => Token::Or,
                "NOT" => Token::Not,
                word => Token::Word(word),
            };
            (token, after_inch_mark.unwrap_or(rest))
        }
    })
}

/// The tokens that a lenient search reads, without unmatched quotation marks and parentheses.
fn balanced<'a>(tokens: impl Iterator<Item = Token<'a>>) -> Vec<Token<'a>> {
    let mut kept = Vec::new();
    let mut open = Vec::new();
    for token in tokens.take(LENIENT_SEARCH_TOKENS_MAX) {
        if token == Token::Open {
            open.push(kept.len());
        }
        let is_unmatched = token == Token::Unclosed || token == Token::Close && open.pop().is_none();
        if !is_unmatched {
            kept.push(token);
        }
    }
    for at in open.into_iter().rev() {
        kept.remove(at);
    }
    kept
}

/// Joins the operands that have words. The others, such as the `&` of `salt & pepper`, are `None`.
fn joined(parts: Vec<Option<Selection>>, join: fn(Vec<Selection>) -> Selection) -> Option<Selection> {
    let mut parts: Vec<Selection> = parts.into_iter().flatten().collect();
    if parts.len() > 1 { Some(join(parts)) } else { parts.pop() }
}

/// Translates a term with asterisks into the wildcards of `contains text`. `None` if it has no wildcard.
fn with_wildcards(term: &str) -> Option<String> {
    if term.chars().all(|c| c == '*') {
        return Some(".*".to_owned());
    }
    let mut pattern = String::new();
    let mut has_wildcard = false;
    let mut parts = term.split('*').peekable();
    while let Some(part) = parts.next() {
        let next = parts.peek().copied();
        // After punctuation the wildcard would be a word of its own, which `C++*` is not meant to require.
        let end = if next == Some("") { word_ranges(part).last().map_or(0, |word| word.end) } else { part.len() };
        pattern += &part[..end].replace('\\', "\\\\").replace('.', "\\.");
        match next {
            // A product.
            Some(next) if part.ends_with(is_digit) && next.starts_with(is_digit) => pattern.push('*'),
            Some(_) => {
                pattern += ".*";
                has_wildcard = true;
            }
            None => {}
        }
    }
    (has_wildcard && words(term).next().is_some()).then_some(pattern)
}

impl<'a> Reader<'a> {
    fn wrong(&self, why: &str) -> Box<phoenixmldb_xdm::Error> {
        let advice = "to accept any input, pass the option map { 'lenient': true() }";
        fail("FTST0001", format!("invalid search string {}: {why}; {advice}", quoted(self.whole)))
    }

    fn peek(&self) -> Token<'a> {
        self.rest.first().copied().unwrap_or(Token::End)
    }

    fn next(&mut self) -> Token<'a> {
        self.rest.split_off_first().copied().unwrap_or(Token::End)
    }

    fn all(&mut self) -> Result<Option<Selection>> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let selection = self.any_of()?;
        if self.rest.is_empty() { Ok(selection) } else { Err(self.wrong("unmatched closing parenthesis")) }
    }

    fn any_of(&mut self) -> Result<Option<Selection>> {
        let mut parts = vec![self.all_of()?];
        while self.peek() == Token::Or {
            self.next();
            parts.push(self.all_of()?);
        }
        Ok(joined(parts, Selection::Or))
    }

    /// Operands that stand side by side are all required or, with the option `any-word`, alternatives.
    fn all_of(&mut self) -> Result<Option<Selection>> {
        let mut required = Vec::new();
        let mut alternatives: Vec<Vec<Option<Selection>>> = Vec::new();
        let mut follows_and = false;
        loop {
            let is_required = !self.options.matches_any_word || self.peek() == Token::Not;
            let operand = self.one()?;
            match alternatives.last_mut() {
                _ if is_required => required.push(operand),
                Some(joined) if follows_and => joined.push(operand),
                Some(_) | None => alternatives.push(vec![operand]),
            }
            follows_and = self.peek() == Token::And;
            match self.peek() {
                Token::And => {
                    self.next();
                }
                Token::Or | Token::Close | Token::End => break,
                Token::Not | Token::Open | Token::Quoted(_) | Token::Unclosed | Token::Word(_) => {}
            }
        }
        let alternatives = alternatives.into_iter().map(|parts| joined(parts, Selection::And)).collect();
        required.insert(0, joined(alternatives, Selection::Or));
        Ok(joined(required, Selection::And))
    }

    fn nested(&mut self, parse: fn(&mut Self) -> Result<Option<Selection>>) -> Result<Option<Selection>> {
        if self.depth == DEPTH_MAX {
            return Err(self.wrong(&format!("parentheses and NOT are nested more than {DEPTH_MAX} levels deep")));
        }
        self.depth += 1;
        let inside = parse(self);
        self.depth -= 1;
        inside
    }

    fn one(&mut self) -> Result<Option<Selection>> {
        if self.options.is_lenient && matches!(self.peek(), Token::And | Token::Or | Token::Close | Token::End) {
            return Ok(None);
        }
        match self.next() {
            Token::Not => {
                // Excluding a word must not exclude those that resemble it.
                let fuzziness = self.options.matching.fuzziness.map(|_| Fuzziness::Errors(0));
                let exact = MatchOptions { fuzziness, ..MatchOptions::default() };
                Ok(self.nested(Self::one)?.map(|inside| Selection::Not(Box::new(inside.with_options(exact)))))
            }
            Token::Open => {
                let inside = self.nested(Self::any_of)?;
                match self.next() {
                    Token::Close => Ok(inside),
                    _ => Err(self.wrong("a parenthesis is not closed")),
                }
            }
            Token::Quoted(text) => Ok(self.words(text.to_owned(), MatchOptions::default())),
            Token::Word(word) => Ok(self.term(word)),
            Token::Unclosed => Err(self.wrong("unmatched quotation mark")),
            Token::And | Token::Or | Token::Close | Token::End => Err(self.wrong("a word is missing")),
        }
    }

    fn term(&mut self, term: &str) -> Option<Selection> {
        let wildcards = MatchOptions { wildcards: Some(true), ..MatchOptions::default() };
        let is_valid = |pattern: &String| {
            Phrase::all_of(std::slice::from_ref(pattern), Which::Any, &wildcards.or(self.options.matching)).is_ok()
        };
        match with_wildcards(term).filter(|pattern| !self.options.is_lenient || is_valid(pattern)) {
            Some(pattern) => self.words(pattern, wildcards),
            None => self.words(term.to_owned(), MatchOptions::default()),
        }
    }

    fn words(&mut self, text: String, options: MatchOptions) -> Option<Selection> {
        let matching = self.options.matching;
        let is_ignored =
            |word: &str| matching.stop_words == Some(true) && matching.language().is_stop_word(&word.to_lowercase());
        if options.wildcards.is_none() && words(&text).all(is_ignored) {
            return None;
        }
        self.values.push(vec![text]);
        Some(Selection::Words { value: self.values.len() - 1, which: Which::Any, options })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fulltext::search::Search;
    use phoenixmldb_xdm::QueryBudget;

    #[test]
    fn a_search_is_what_people_type() {
        let text = "Wireless headphones with noise canceling";
        for (search, expected) in [
            ("wireless headphones", true),
            ("wireless speakers", false),
            ("wireless OR speakers", true),
            ("wireless AND NOT wired", true),
            ("wireless NOT noise", false),
            ("\"noise canceling\"", true),
            ("\"canceling noise\"", false),
            ("(speakers OR headphones) AND wire*", true),
            ("noise-canceling", true),
            ("wireless & headphones - \"\" (+) NOT !", true),
            ("&", false),
            ("wireless -wired", true),
            ("wireless -\"noise canceling\"", false),
            ("*less wi*ss", true),
            ("*wired", false),
            ("", false),
            ("“noise canceling”", true),
            ("„canceling noise“", false),
            ("wireless -«noise canceling»", false),
            ("\"with “noise” canceling\"", true),
            ("“wireless noise", true),
            ("wired OR “", false),
            ("27\" OR wireless", true),
            ("noise–cancel* canceling.*", true),
        ] {
            let (selection, values) = parse(search).unwrap();
            let found = Search::new(&selection, &values).unwrap().finds(text, &QueryBudget::default()).unwrap();
            assert_eq!(found, expected, "{search}");
        }
    }

    fn finds_leniently(search: &str, text: &str) -> bool {
        let (selection, values) = parse(&BoxOptions::join(search, [("lenient", "true")]).unwrap()).unwrap();
        Search::new(&selection, &values).unwrap().finds(text, &QueryBudget::default()).unwrap()
    }

    #[test]
    fn a_lenient_search_ignores_unmatched_operators_and_the_excess() {
        for (search, expected) in [
            ("\"theo", true),
            ("OR theo AND AND NOT", true),
            (") theo ((1", true),
            ("theo () -(", true),
            ("theo (2", false),
            ("theo -(1 OR 2)", false),
            ("AND", false),
            ("  ", false),
            (&format!("{} missing", "theo ".repeat(100_000)), true),
            (&"NOT (".repeat(100_000), false),
            (&format!("theo OR {}*", "\u{fdfa}".repeat(300)), true),
        ] {
            assert_eq!(finds_leniently(search, "Dear Theo, 1"), expected, "{search:.40}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_lenient_search_never_fails(search in r#"(AND |OR |NOT |[-()"“»*.\\{ a1학\x{fdd0}]|\PC){0,90}"#) {
            finds_leniently(&search, "a 1");
        }
    }

    #[test]
    fn a_wrong_search_says_what_is_missing() {
        for (search, why) in [
            ("a AND", "a word is missing"),
            ("(a", "not closed"),
            ("a)", "unmatched closing parenthesis"),
            ("\"a", "unmatched quotation mark"),
            (&"(".repeat(1_000), "more than 100 levels"),
            (&format!("{}red", "NOT ".repeat(100_000)), "more than 100 levels"),
            (&format!("{}red", "NOT (".repeat(51)), "more than 100 levels"),
        ] {
            let error = parse(search).unwrap_err().to_string();
            assert!(error.contains(why), "{search}: {error}");
        }
    }

    #[test]
    fn paired_straight_quotes_always_enclose_a_phrase() {
        for (search, expected) in [
            ("win10\"11 pro\"", &["win10", "11 pro"][..]),
            ("27\" OR 32\"", &["27", " OR 32"][..]),
            ("“a \"b c\"", &["a", "b c"][..]),
            ("(“a) b”", &["“a", "b”"][..]),
        ] {
            assert_eq!(parse(search).unwrap().1.concat(), expected, "{search}");
        }
    }
}
