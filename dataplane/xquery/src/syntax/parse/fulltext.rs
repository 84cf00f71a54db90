//! Parses `contains text` (XQuery and XPath Full Text 3.0, §3), except for thesauri, weights and units other than words.
//!
//! ```text
//!  $a/note contains text "x" ftand {$words} all words using stemming
//!  ─► ft:select($a/note, '{0} ftand {1} all words using stemming', "x", $words)
//! ```
//!
//! So the rest of the engine meets a call of a function, whose second argument is read by the same grammar when it runs.
//! The highlighting functions get a selection as the array of the same arguments, without the first.

use crate::context::FULL_TEXT_NAMESPACE;
use crate::fulltext::Language;
use crate::fulltext::selection::{Bounds, Fuzziness, MatchOptions, Place, Selection, Which};
use crate::limits::FUZZY_ERRORS_MAX;
use crate::syntax::ast::{Argument, Expr, ExprKind, Name, Qualifier};
use crate::syntax::cursor::Cursor;
use phoenixmldb_xdm::error::Result;

/// `ft:with-options($search, $options)`: both as one string, which is accepted wherever a search is.
pub(crate) const WITH_OPTIONS: &str = "with-options";

/// Local name of the function that a search becomes.
pub(crate) const SELECT: &str = "select";

/// The same for a search with `without content`. The ignored nodes are its second argument.
pub(crate) const SELECT_WITHOUT: &str = "select-without";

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

fn is_search_function(name: &Name, local: &str) -> bool {
    name.local == local
        && match &name.qualifier {
            Qualifier::Prefix(prefix) => prefix == "ft",
            Qualifier::Uri(uri) => uri == FULL_TEXT_NAMESPACE,
            Qualifier::None => false,
        }
}

fn is_highlighting(name: &Name) -> bool {
    is_search_function(name, "mark") || is_search_function(name, "snippets")
}

/// Whether an expression may use the focus or one of the `bound` variables. Nested highlighting counts too, because
/// copying it would double the size of the query with each level.
fn depends_on_surroundings(expr: &Expr, bound: &[&Name]) -> bool {
    match &expr.kind {
        ExprKind::ContextItem | ExprKind::Path(_) | ExprKind::Step(_) | ExprKind::UnaryLookup(_) => true,
        ExprKind::Call { name, .. } if matches!(name.local.as_str(), "true" | "false") => false,
        ExprKind::Call { name, args } => args.is_empty() || name.local == "metadata" || is_highlighting(name),
        ExprKind::Variable(name) => bound.iter().any(|other| other.local == name.local),
        _ => false,
    }
}

impl Cursor<'_> {
    /// Parses what follows `contains text`. `start` is where the searched expression begins.
    pub(super) fn full_text(&mut self, searched: Expr, start: usize) -> Result<Expr> {
        let (selection, texts) = self.selection_and_texts()?;
        let mut args = vec![searched];
        let is_partial = self.eat_words(&["without", "content"])?;
        if is_partial {
            args.push(self.union_expr()?);
        }
        args.push(Expr::new(ExprKind::String(selection.into()), self.span(start)));
        args.extend(texts);
        Ok(self.search_function(if is_partial { SELECT_WITHOUT } else { SELECT }, args, start))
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

    fn search_function(&self, local: &str, args: Vec<Expr>, start: usize) -> Expr {
        let span = self.span(start);
        let name = Name { qualifier: Qualifier::Uri(FULL_TEXT_NAMESPACE.into()), local: local.into(), span };
        Expr::new(ExprKind::Call { name, args: args.into_iter().map(Argument::Expr).collect() }, span)
    }

    /// Parses the arguments of `ft:contains`, `ft:mark` or `ft:snippets`, whose second one may be a selection. `None`: the
    /// call is another one, and nothing has been read.
    pub(super) fn search_call(&mut self, name: &Name) -> Result<Option<ExprKind>> {
        // In BaseX, these always take the search from their first argument.
        let repeats_search =
            self.is_basex && ["mark", "extract", "count"].iter().any(|it| is_search_function(name, it));
        let highlights = is_highlighting(name) || repeats_search;
        let is_ours = highlights || is_search_function(name, "contains");
        if !is_ours || self.sees_all(&["(", "?"])? || self.sees_all(&["(", ")"])? || !self.eat("(")? {
            return Ok(None);
        }
        let start = name.span.start as usize;
        let mut args = vec![self.expr_single()?];
        while self.eat(",")? {
            let selection = if args.len() == 1 { self.selection_argument()? } else { None };
            match selection {
                None => args.push(self.expr_single()?),
                Some(members) if highlights => args.push(Expr::new(ExprKind::SquareArray(members), self.span(start))),
                Some(members) => {
                    self.expect(")")?;
                    args.extend(members);
                    return Ok(Some(self.search_function(SELECT, args, start).kind));
                }
            }
        }
        self.expect(")")?;
        if highlights && args.len() == 1 || repeats_search {
            let searches = self.searches_in(&args[0], name)?;
            args.insert(1, Expr::new(ExprKind::Sequence(searches), self.span(start)));
        }
        Ok(Some(ExprKind::Call { name: name.clone(), args: args.into_iter().map(Argument::Expr).collect() }))
    }

    /// Parses an argument that is a selection, and returns it followed by its texts. `None`: nothing has been read.
    fn selection_argument(&mut self) -> Result<Option<Vec<Expr>>> {
        let begin = self.pos;
        if (self.sees("\"")? || self.sees("'")? || self.sees("(")? || self.sees("{")?)
            && let Ok((selection, texts)) = self.selection_and_texts()
            // A lone string has search-box syntax.
            && selection.trim_matches(['(', ')', ' ']) != "{0}"
            && (self.sees(")")? || self.sees(",")?)
        {
            let selection = Expr::new(ExprKind::String(selection.into()), self.span(begin));
            return Ok(Some([selection].into_iter().chain(texts).collect()));
        }
        self.pos = begin;
        Ok(None)
    }

    /// Copies the searches that select the nodes of `ft:mark($nodes)`, which makes it a call with two arguments.
    fn searches_in(&self, nodes: &Expr, function: &Name) -> Result<Vec<Expr>> {
        let wrong =
            |why: &str| self.error("XPST0003", format!("{why}; pass the search to {function} as its second argument"));
        let mut searches = Vec::new();
        let mut bound: Vec<&Name> = Vec::new();
        let mut pending = vec![nodes];
        while let Some(expr) = pending.pop() {
            bound.extend(expr.variables());
            let operands = expr.operands();
            let ExprKind::Call { name, .. } = &expr.kind else {
                pending.extend(operands);
                continue;
            };
            let is_plain = is_search_function(name, "contains") || self.is_basex && is_search_function(name, "search");
            let first = if is_search_function(name, SELECT_WITHOUT) { 2 } else { 1 };
            if is_plain || is_search_function(name, SELECT) || first == 2 {
                let search = operands.get(first..).unwrap_or_default();
                if search.iter().any(|text| text.find(|inside| depends_on_surroundings(inside, &bound)).is_some()) {
                    return Err(wrong("the search terms depend on the expression around them"));
                }
                let members: Vec<Expr> = search.iter().copied().cloned().collect();
                let kind = match (is_plain, members.len()) {
                    (true, _) if self.is_basex => {
                        self.search_function("translated", members, expr.span.start as usize).kind
                    }
                    (true, 2) => self.search_function(WITH_OPTIONS, members, expr.span.start as usize).kind,
                    (true, _) => ExprKind::Sequence(members),
                    (false, _) => ExprKind::SquareArray(members),
                };
                searches.push(Expr::new(kind, expr.span));
                pending.extend(operands.first().copied());
            } else if name.local != "not" && !is_highlighting(name) {
                pending.extend(operands);
            }
        }
        if searches.is_empty() { Err(wrong("the argument contains no full-text search")) } else { Ok(searches) }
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
        let mut parts = vec![self.mild_negation(texts)?];
        while self.eat_word("ftand")? {
            parts.push(self.mild_negation(texts)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Selection::And(parts) })
    }

    fn mild_negation(&mut self, texts: &mut Texts) -> Result<Selection> {
        let mut parts = vec![self.one_selection(texts)?];
        while self.eat_words(&["not", "in"])? {
            parts.push(self.one_selection(texts)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Selection::NotIn(parts) })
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
        let words = Selection::Words { value: texts.found.len() - 1, which, options: MatchOptions::default() };
        if !self.eat_word("occurs")? {
            return Ok(words);
        }
        let times = self.bounds()?;
        self.expect_word("times")?;
        Ok(Selection::Occurs(Box::new(words), times))
    }

    fn match_options(&mut self) -> Result<MatchOptions> {
        let mut options = MatchOptions::default();
        while self.eat_word("using")? {
            let is_no = self.eat_word("no")?;
            if self.eat_word("stemming")? {
                options.stemming = Some(!is_no);
            } else if self.eat_word("wildcards")? {
                options.wildcards = Some(!is_no);
            } else if self.eat_word("fuzzy")? {
                options.fuzziness = Some(if is_no { Fuzziness::Errors(0) } else { self.fuzziness()? });
            } else if self.eat_words(&["stop", "words"])? {
                if !is_no && !self.eat_word("default")? {
                    return Err(self.unsupported("a list of stop words", "using stop words default"));
                }
                options.stop_words = Some(!is_no);
            } else if is_no {
                return Err(self.expected("stemming, wildcards, fuzzy or stop words"));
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
                return Err(self.expected("stemming, language, wildcards, fuzzy, case, diacritics or stop words"));
            }
        }
        Ok(options)
    }

    /// Parses what follows `using fuzzy`.
    fn fuzziness(&mut self) -> Result<Fuzziness> {
        let before = self.pos;
        self.space()?;
        if !self.byte().is_ascii_digit() {
            self.pos = before;
            return Ok(Fuzziness::ByLength);
        }
        let errors = self.literal_count()?;
        if errors > FUZZY_ERRORS_MAX {
            return Err(self.error("XPST0003", format!("a fuzzy search allows at most {FUZZY_ERRORS_MAX} errors")));
        }
        self.expect_word("errors")?;
        Ok(Fuzziness::Errors(errors))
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
            let most = self.literal_count()?;
            self.expect_word("words")?;
            Place::Window(most)
        } else if self.eat_word("distance")? {
            let bounds = self.bounds()?;
            self.expect_word("words")?;
            Place::Distance(bounds)
        } else {
            return Ok(None);
        };
        Ok(Some(place))
    }

    fn bounds(&mut self) -> Result<Bounds> {
        Ok(if self.eat_word("exactly")? {
            let exactly = self.literal_count()?;
            Bounds { min: Some(exactly), max: exactly }
        } else if self.eat_words(&["at", "least"])? {
            Bounds { min: Some(self.literal_count()?), max: usize::MAX }
        } else if self.eat_words(&["at", "most"])? {
            Bounds { min: None, max: self.literal_count()? }
        } else if self.eat_word("from")? {
            let min = Some(self.literal_count()?);
            self.expect_word("to")?;
            Bounds { min, max: self.literal_count()? }
        } else {
            return Err(self.expected("exactly, at least, at most or from"));
        })
    }

    fn literal_count(&mut self) -> Result<usize> {
        self.space()?;
        self.digits().parse().map_err(|_| self.expected("an integer literal"))
    }

    fn unsupported(&self, what: &str, instead: &str) -> Box<phoenixmldb_xdm::Error> {
        self.error("XPST0003", format!("{what} is not supported in full-text searches; use {instead:?}"))
    }
}
