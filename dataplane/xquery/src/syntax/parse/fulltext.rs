//! Parses `contains text` (XQuery and XPath Full Text 3.0, §3), as far as it is supported: not `occurs`, `not in`, thesauri, and
//! units other than words.
//!
//! ```text
//!  $a/note contains text "x" ftand {$words} all words using stemming
//!  ─► ft:select($a/note, '{0} ftand {1} all words using stemming', "x", $words)
//! ```
//!
//! So the rest of the engine meets a call of a function, whose second argument is read by the same grammar when it runs.

use crate::context::FULL_TEXT_NAMESPACE;
use crate::fulltext::Language;
use crate::fulltext::selection::{MatchOptions, Place, Selection, Which};
use crate::syntax::ast::{Argument, Expr, ExprKind, Name, Qualifier};
use crate::syntax::cursor::Cursor;
use phoenixmldb_xdm::error::Result;

/// Local name of the function that a search becomes.
pub(crate) const SELECT: &str = "select";

/// The texts of a selection, in their order, each with its place in the query.
#[derive(Default)]
struct Texts {
    found: Vec<(Expr, usize, usize)>,
    /// Only numbers stand in braces. A selection that is read at run time must not contain arbitrarily deep expressions.
    are_numbered: bool,
}

/// Reads the second argument of `ft:select`. Error: XPST0003.
pub(crate) fn parse_selection(text: &str) -> Result<Selection> {
    let mut cursor = Cursor::new(text);
    let selection = cursor.selection(&mut Texts { are_numbered: true, ..Texts::default() })?;
    cursor.space()?;
    if cursor.at_end() { Ok(selection) } else { Err(cursor.expected("the end of the selection")) }
}

impl Cursor<'_> {
    /// Parses what follows `contains text`. `start` is where the searched expression begins.
    pub(super) fn full_text(&mut self, searched: Expr, start: usize) -> Result<Expr> {
        let (selection, texts) = self.selection_and_texts()?;
        Ok(self.select_call(searched, selection, texts, start))
    }

    /// Parses a selection. Returns it as it is written, with the number of each text in place of the text.
    fn selection_and_texts(&mut self) -> Result<(String, Vec<Expr>)> {
        let mut at = self.pos;
        let mut texts = Texts::default();
        self.selection(&mut texts)?;
        let (mut written, mut values) = (String::new(), Vec::new());
        for (number, (value, begin, end)) in texts.found.into_iter().enumerate() {
            written += &format!("{}{{{number}}}", &self.text[at..begin]);
            at = end;
            values.push(value);
        }
        written += &self.text[at..self.pos];
        Ok((written.trim().to_owned(), values))
    }

    fn select_call(&self, searched: Expr, selection: String, texts: Vec<Expr>, start: usize) -> Expr {
        let span = self.span(start);
        let selection = Expr::new(ExprKind::String(selection.into()), span);
        let name = Name { qualifier: Qualifier::Uri(FULL_TEXT_NAMESPACE.into()), local: SELECT.into(), span };
        let args = [searched, selection].into_iter().chain(texts).map(Argument::Expr).collect();
        Expr::new(ExprKind::Call { name, args }, span)
    }

    /// Parses the arguments of `ft:contains`, whose second one may be a selection. `None`: the call is another one, and nothing has
    /// been read.
    pub(super) fn contains_call(&mut self, name: &Name) -> Result<Option<ExprKind>> {
        let is_ours = name.prefix().is_some_and(|prefix| prefix == "ft") && name.local == "contains";
        if !is_ours || self.sees_all(&["(", "?"])? || self.sees_all(&["(", ")"])? || !self.eat("(")? {
            return Ok(None);
        }
        let mut args = vec![self.expr_single()?];
        while self.eat(",")? {
            let begin = self.pos;
            if args.len() == 1 && (self.sees("\"")? || self.sees("'")? || self.sees("(")?) {
                match self.selection_and_texts() {
                    // One text without anything around it is read as people type it.
                    Ok((selection, _)) if selection.trim_matches(['(', ')', ' ']) == "{0}" => {}
                    Ok((selection, texts)) if self.eat(")")? => {
                        let start = name.span.start as usize;
                        return Ok(Some(self.select_call(args.remove(0), selection, texts, start).kind));
                    }
                    Ok(_) | Err(_) => {}
                }
                self.pos = begin;
            }
            args.push(self.expr_single()?);
        }
        self.expect(")")?;
        Ok(Some(ExprKind::Call { name: name.clone(), args: args.into_iter().map(Argument::Expr).collect() }))
    }

    fn selection(&mut self, texts: &mut Texts) -> Result<Selection> {
        self.nested(|this| {
            let selection = this.any_selection(texts)?;
            let mut places = Vec::new();
            while let Some(place) = this.place()? {
                places.push(place);
            }
            Ok(if places.is_empty() { selection } else { Selection::Placed(Box::new(selection), places) })
        })
    }

    fn any_selection(&mut self, texts: &mut Texts) -> Result<Selection> {
        let mut parts = vec![self.all_selections(texts)?];
        while self.eat_word("ftor")? {
            parts.push(self.all_selections(texts)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Selection::Or(parts) })
    }

    fn all_selections(&mut self, texts: &mut Texts) -> Result<Selection> {
        let mut parts = vec![self.one_selection(texts)?];
        while self.eat_word("ftand")? {
            parts.push(self.one_selection(texts)?);
        }
        if self.sees_all(&["not", "in"])? {
            return Err(self.unsupported("\"not in\"", "ftand ftnot"));
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Selection::And(parts) })
    }

    fn one_selection(&mut self, texts: &mut Texts) -> Result<Selection> {
        let is_not = self.eat_word("ftnot")?;
        let inside = if self.eat("(")? {
            let inside = self.selection(texts)?;
            self.expect(")")?;
            inside
        } else {
            self.text_selection(texts)?
        };
        let inside = inside.with_options(self.match_options()?);
        Ok(if is_not { Selection::Not(Box::new(inside)) } else { inside })
    }

    fn text_selection(&mut self, texts: &mut Texts) -> Result<Selection> {
        self.space()?;
        let begin = self.pos;
        let value = match self.byte() {
            b'{' if texts.are_numbered => {
                self.expect("{")?;
                self.digits();
                self.expect("}")?;
                Expr::empty(self.span(begin))
            }
            b'{' => self.enclosed()?,
            b'"' | b'\'' => {
                let text = self.string()?;
                Expr::new(ExprKind::String(text), self.span(begin))
            }
            _ => return Err(self.expected("a string or an enclosed expression")),
        };
        texts.found.push((value, begin, self.pos));
        let which = if self.eat_word("any")? {
            if self.eat_word("word")? { Which::AnyWord } else { Which::Any }
        } else if self.eat_word("all")? {
            if self.eat_word("words")? { Which::AllWords } else { Which::All }
        } else if self.eat_word("phrase")? {
            Which::Phrase
        } else {
            Which::Any
        };
        if self.sees_all(&["occurs"])? {
            return Err(self.unsupported("\"occurs\"", ""));
        }
        Ok(Selection::Words { value: texts.found.len() - 1, which, options: MatchOptions::default() })
    }

    fn match_options(&mut self) -> Result<MatchOptions> {
        let mut options = MatchOptions::default();
        while self.eat_word("using")? {
            let is_no = self.eat_word("no")?;
            if self.eat_word("stemming")? {
                options.stemming = Some(!is_no);
            } else if self.eat_word("wildcards")? {
                options.wildcards = Some(!is_no);
            } else if self.eat_words(&["stop", "words"])? {
                if !is_no && !self.eat_word("default")? {
                    return Err(self.unsupported("a list of stop words", "using stop words default"));
                }
                options.stop_words = Some(!is_no);
            } else if is_no {
                return Err(self.expected("stemming, wildcards or stop words"));
            } else if self.eat_word("language")? {
                let tag = self.string()?;
                let known = Language::find(&tag);
                let message = || format!("unknown language {tag:?}; supported languages are {}", Language::codes());
                options.language = Some(known.ok_or_else(|| self.error("FTST0009", message()))?);
            } else if self.eat_word("case")? {
                options.case_sensitive = Some(self.sensitive()?);
            } else if self.eat_word("diacritics")? {
                options.diacritics_sensitive = Some(self.sensitive()?);
            } else {
                return Err(self.expected("stemming, language, wildcards, case, diacritics or stop words"));
            }
        }
        Ok(options)
    }

    fn sensitive(&mut self) -> Result<bool> {
        if self.eat_word("sensitive")? {
            return Ok(true);
        }
        self.expect_word("insensitive")?;
        Ok(false)
    }

    fn place(&mut self) -> Result<Option<Place>> {
        let place = if self.eat_word("ordered")? {
            Place::Ordered
        } else if self.eat_words(&["at", "start"])? {
            Place::AtStart
        } else if self.eat_words(&["at", "end"])? {
            Place::AtEnd
        } else if self.eat_words(&["entire", "content"])? {
            Place::EntireContent
        } else if self.eat_word("window")? {
            let most = self.count_of_words()?;
            self.expect_word("words")?;
            Place::Window(most)
        } else if self.eat_word("distance")? {
            let (least, most) = if self.eat_word("exactly")? {
                let exactly = self.count_of_words()?;
                (exactly, exactly)
            } else if self.eat_words(&["at", "least"])? {
                (self.count_of_words()?, usize::MAX)
            } else if self.eat_words(&["at", "most"])? {
                (0, self.count_of_words()?)
            } else {
                self.expect_word("from")?;
                let least = self.count_of_words()?;
                self.expect_word("to")?;
                (least, self.count_of_words()?)
            };
            self.expect_word("words")?;
            Place::Distance(least, most)
        } else {
            return Ok(None);
        };
        Ok(Some(place))
    }

    fn count_of_words(&mut self) -> Result<usize> {
        self.space()?;
        self.digits().parse().map_err(|_| self.expected("a number of words"))
    }

    fn unsupported(&self, what: &str, instead: &str) -> Box<phoenixmldb_xdm::Error> {
        let instead = if instead.is_empty() { String::new() } else { format!("; use {instead:?}") };
        self.error("XPST0003", format!("{what} is not supported in full-text searches{instead}"))
    }
}
