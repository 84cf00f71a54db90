//! The simple form of a search, as people type it into a field.
//!
//! ```text
//!  wireless headphones            both words
//!  "noise canceling"              the words in a row
//!  wireless AND NOT wired         AND, OR and NOT in capitals, and parentheses
//!  wire*                          words that begin like this
//! ```

use super::selection::{MatchOptions, Selection, Which};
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
        Token::End => Ok((selection, reader.values)),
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

    fn any_of(&mut self) -> Result<Selection> {
        let mut parts = vec![self.all_of()?];
        while self.peek().0 == Token::Or {
            self.next();
            parts.push(self.all_of()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Selection::Or(parts) })
    }

    fn all_of(&mut self) -> Result<Selection> {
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
        Ok(if parts.len() == 1 { parts.remove(0) } else { Selection::And(parts) })
    }

    fn nested(&mut self, parse: fn(&mut Self) -> Result<Selection>) -> Result<Selection> {
        if self.depth == DEPTH_MAX {
            return Err(self.wrong(&format!("parentheses and NOT are nested more than {DEPTH_MAX} levels deep")));
        }
        self.depth += 1;
        let inside = parse(self);
        self.depth -= 1;
        inside
    }

    fn one(&mut self) -> Result<Selection> {
        match self.next() {
            Token::Not => Ok(Selection::Not(Box::new(self.nested(Self::one)?))),
            Token::Open => {
                let inside = self.nested(Self::any_of)?;
                match self.next() {
                    Token::Close => Ok(inside),
                    _ => Err(self.wrong("a parenthesis is not closed")),
                }
            }
            Token::Quoted(text) => Ok(self.words(text.to_owned(), MatchOptions::default())),
            Token::Word(word) => match word.strip_suffix('*') {
                Some(beginning) => {
                    let escaped = beginning.replace('\\', "\\\\").replace('.', "\\.");
                    Ok(self.words(escaped + ".*", MatchOptions { wildcards: Some(true), ..MatchOptions::default() }))
                }
                None => Ok(self.words(word.to_owned(), MatchOptions::default())),
            },
            Token::Unclosed => Err(self.wrong("unmatched quotation mark")),
            Token::And | Token::Or | Token::Close | Token::End => Err(self.wrong("a word is missing")),
        }
    }

    fn words(&mut self, text: String, options: MatchOptions) -> Selection {
        self.values.push(vec![text]);
        Selection::Words { value: self.values.len() - 1, which: Which::Any, options }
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
