//! The simple form of a search, as people type it into a field.
//!
//! ```text
//!  wireless headphones            both words
//!  "noise canceling"              the words in a row
//!  wireless AND NOT wired         AND, OR and NOT in capitals, and parentheses
//!  wireless -wired                short for NOT
//!  wire*  *less  wi*ss            any characters in a word
//! ```

use super::selection::{MatchOptions, Selection, Which};
use super::words::{word_ranges, words};
use phoenixmldb_xdm::error::{Result, fail};

/// Maximum nesting of parentheses and `NOT`, in levels. Parsing and matching recurse once per level.
const DEPTH_MAX: usize = 100;

/// The part of a search that has not been read yet.
struct Reader<'a> {
    whole: &'a str,
    rest: &'a str,
    values: Vec<Vec<String>>,
    depth: usize,
}

/// Reads a search. Returns it with its texts. Error: FTST0001, with what is wrong.
pub fn parse(text: &str) -> Result<(Selection, Vec<Vec<String>>)> {
    let mut reader = Reader { whole: text, rest: text, values: Vec::new(), depth: 0 };
    let selection = reader.any_of()?;
    match reader.next() {
        Token::End => Ok((selection.unwrap_or_else(|| Selection::Or(Vec::new())), reader.values)),
        _ => Err(reader.wrong("unmatched closing parenthesis")),
    }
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
        let is_digit = |c: char| c.is_ascii_digit();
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
        fail("FTST0001", format!("invalid search string {:?}: {why}", self.whole))
    }

    /// The next token, and what follows it.
    fn peek(&self) -> (Token<'a>, &'a str) {
        let text = self.rest.trim_start();
        let after = |length: usize| &text[length..];
        match text.chars().next() {
            None => (Token::End, text),
            Some('(') => (Token::Open, after(1)),
            Some(')') => (Token::Close, after(1)),
            // Before a digit it is a sign.
            Some('-') if after(1).starts_with(|c: char| c.is_alphabetic() || "\"(*".contains(c)) => {
                (Token::Not, after(1))
            }
            Some('"') => match after(1).split_once('"') {
                Some((inside, rest)) => (Token::Quoted(inside), rest),
                None => (Token::Unclosed, text),
            },
            Some(_) => {
                let end = text.find(|c: char| c.is_whitespace() || "()\"".contains(c)).unwrap_or(text.len());
                let word = match &text[..end] {
                    "AND" => Token::And,
                    "OR" => Token::Or,
                    "NOT" => Token::Not,
                    word => Token::Word(word),
                };
                (word, after(end))
            }
        }
    }

    fn next(&mut self) -> Token<'a> {
        let (token, rest) = self.peek();
        self.rest = rest;
        token
    }

    fn any_of(&mut self) -> Result<Option<Selection>> {
        let mut parts = vec![self.all_of()?];
        while self.peek().0 == Token::Or {
            self.next();
            parts.push(self.all_of()?);
        }
        Ok(joined(parts, Selection::Or))
    }

    fn all_of(&mut self) -> Result<Option<Selection>> {
        let mut parts = vec![self.one()?];
        loop {
            match self.peek().0 {
                Token::And => {
                    self.next();
                }
                Token::Or | Token::Close | Token::End => break,
                Token::Not | Token::Open | Token::Quoted(_) | Token::Unclosed | Token::Word(_) => {}
            }
            parts.push(self.one()?);
        }
        Ok(joined(parts, Selection::And))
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
        match self.next() {
            Token::Not => Ok(self.nested(Self::one)?.map(|inside| Selection::Not(Box::new(inside)))),
            Token::Open => {
                let inside = self.nested(Self::any_of)?;
                match self.next() {
                    Token::Close => Ok(inside),
                    _ => Err(self.wrong("a parenthesis is not closed")),
                }
            }
            Token::Quoted(text) => Ok(self.words(text.to_owned(), MatchOptions::default())),
            Token::Word(word) => match with_wildcards(word) {
                Some(pattern) => {
                    Ok(self.words(pattern, MatchOptions { wildcards: Some(true), ..MatchOptions::default() }))
                }
                None => Ok(self.words(word.to_owned(), MatchOptions::default())),
            },
            Token::Unclosed => Err(self.wrong("unmatched quotation mark")),
            Token::And | Token::Or | Token::Close | Token::End => Err(self.wrong("a word is missing")),
        }
    }

    fn words(&mut self, text: String, options: MatchOptions) -> Option<Selection> {
        if options.wildcards.is_none() && words(&text).next().is_none() {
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
            ("noise–cancel* canceling.*", true),
        ] {
            let (selection, values) = parse(search).unwrap();
            let found = Search::new(&selection, &values).unwrap().finds(text, &QueryBudget::default()).unwrap();
            assert_eq!(found, expected, "{search}");
        }
    }

    #[test]
    fn a_wrong_search_says_what_is_missing() {
        for (search, why) in [
            ("", "a word is missing"),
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
}
