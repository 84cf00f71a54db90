//! Replaces the literals that vary among the runs of a query with variables, so that all runs share one compiled form.
//!
//! ```text
//!  order[@id = 'o1'][@kind = 'sale']     compiled as it is
//!  order[@id = 'o2'][@kind = 'sale']     declare variable $l0 as xs:string external; order[@id = $l0][@kind = 'sale']
//! ```
//!
//! A scanner guesses which tokens are compared literals, and the rest of the text is the query's *outline*. The parser confirms the
//! guesses once for each outline. Positions, limits, names of collections and arguments of functions stay as they are.
//!
//! Soundness: a text is substituted only if it equals one that was parsed, except for tokens which that one has as literals of the
//! same type. A variable has the type and the value of its literal.

use crate::limits::{SUBSTITUTED_LITERALS_MAX, SUBSTITUTED_NUMBER_CHARS_MAX};
use crate::syntax::ast::{Argument, BinaryOp, Expr, ExprKind};
use crate::syntax::{body_offset, parse_module};
use phoenixmldb_xdm::names::is_name_char;
use phoenixmldb_xdm::{Atomic, AtomicType, QName};
use std::collections::HashSet;
use std::fmt::Write;
use std::ops::Range;

const NAMESPACE: &str = "urn:phoenixmldb:literal";

/// The tokens of a query that may be compared literals.
pub struct Literals<'a> {
    text: &'a str,
    tokens: Vec<(Range<usize>, AtomicType)>,
    outline: String,
}

const OPERATOR_WORDS: [&str; 6] = ["eq", "ne", "lt", "le", "gt", "ge"];

fn is_beside_comparison(before: &str, after: &str) -> bool {
    let (before, after) = (before.trim_ascii_end(), after.trim_ascii_start());
    let is_word = |word: &&str| {
        before.strip_suffix(word).is_some_and(|rest| !rest.ends_with(is_name_char))
            || after.strip_prefix(word).is_some_and(|rest| !rest.starts_with(is_name_char))
    };
    before.ends_with(['=', '<', '>']) && !before.ends_with(":=")
        || after.starts_with(['=', '<', '>']) && !after.starts_with("=>") && !after.starts_with("</")
        || OPERATOR_WORDS.iter().any(is_word)
}

/// The length of the token with which a text begins, and its type if it is a literal whose value is what it looks like.
fn token(text: &str) -> Option<(usize, Option<AtomicType>)> {
    let run = |accepts: fn(char) -> bool| text.find(|next| !accepts(next)).unwrap_or(text.len());
    Some(match text.chars().next()? {
        quote @ ('"' | '\'') => {
            let bytes = text[1..].find(quote)? + 2;
            (bytes, (!text[..bytes].contains('&')).then_some(AtomicType::String))
        }
        '0'..='9' => {
            let bytes = run(|next| next.is_ascii_digit() || next == '.');
            let types = [AtomicType::Integer, AtomicType::Decimal];
            let number = types.get(text[..bytes].matches('.').count()).copied();
            (bytes, number.filter(|_| bytes <= SUBSTITUTED_NUMBER_CHARS_MAX))
        }
        '(' if text.starts_with("(:") => (text.find(":)")? + 2, None),
        first => (run(is_name_char).max(first.len_utf8()), None),
    })
}

impl<'a> Literals<'a> {
    /// `None` if the query has none or too many, or if a `catch` clause could see that the places of its errors have moved. The text
    /// must have normalized line ends.
    #[must_use]
    pub fn of(text: &'a str) -> Option<Self> {
        let mut tokens = Vec::new();
        let mut at = 0;
        while let Some((bytes, literal)) = token(&text[at..]) {
            let place = at..at + bytes;
            at = place.end;
            if let Some(literal) = literal.filter(|_| is_beside_comparison(&text[..place.start], &text[at..])) {
                tokens.push((place, literal));
            }
        }
        if !(1..=SUBSTITUTED_LITERALS_MAX).contains(&tokens.len()) || text.contains("catch") || text.contains('\0') {
            return None;
        }
        let mut outline = String::with_capacity(text.len());
        let mut copied = 0;
        for (place, literal) in &tokens {
            let quote = if *literal == AtomicType::String { &text[place.start..=place.start] } else { "" };
            outline.extend([&text[copied..place.start], "\0", literal.local_name(), quote, "\0"]);
            copied = place.end;
        }
        outline.push_str(&text[copied..]);
        Some(Self { text, tokens, outline })
    }

    /// The text with types in place of the tokens.
    #[must_use]
    pub fn outline(&self) -> &str {
        &self.outline
    }

    fn texts(&self) -> impl Iterator<Item = &'a str> {
        self.tokens.iter().map(|(place, _)| &self.text[place.clone()])
    }
}

/// What is known about one token of an outline.
#[derive(Clone, Debug)]
enum Token {
    /// It has always had this text.
    Constant(String),
    /// It is no compared literal, so texts in which it differs are compiled as they are.
    Fixed(String),
    Varying,
}

/// What is known about the queries with one outline.
#[derive(Debug)]
pub struct Template {
    tokens: Vec<Token>,
    /// The tokens before the body, and its distance from the last of them.
    body: (usize, usize),
}

/// A query with variables in place of literals.
#[derive(Debug)]
pub struct Substitution {
    /// It contains no value of a replaced literal.
    pub text: String,
    /// The values of the new variables.
    pub variables: Vec<(QName, Vec<Atomic>)>,
    /// Each range of `text` that is new, with the range that it replaces.
    edits: Vec<(Range<usize>, Range<usize>)>,
}

/// Whether an expression reads the values of nodes, directly or through functions of one argument.
fn is_of_nodes(mut expr: &Expr) -> bool {
    loop {
        expr = match &expr.kind {
            ExprKind::Path(_) | ExprKind::Step(_) | ExprKind::ContextItem => return true,
            ExprKind::Call { name, args } if name.local != "count" => match &args[..] {
                [Argument::Expr(operand)] => operand,
                _ => return false,
            },
            _ => return false,
        };
    }
}

/// The literal that an expression compares with nodes.
fn compared_literal(expr: &Expr) -> Option<&Expr> {
    use BinaryOp::{
        GeneralEq, GeneralGe, GeneralGt, GeneralLe, GeneralLt, GeneralNe, ValueEq, ValueGe, ValueGt, ValueLe, ValueLt,
        ValueNe,
    };
    let ExprKind::Binary(
        ValueEq | ValueNe | ValueLt | ValueLe | ValueGt | ValueGe | GeneralEq | GeneralNe | GeneralLt | GeneralLe
        | GeneralGt | GeneralGe,
        left,
        right,
    ) = &expr.kind
    else {
        return None;
    };
    let is_literal =
        |expr: &Expr| matches!(expr.kind, ExprKind::String(_) | ExprKind::Integer(_) | ExprKind::Decimal(_));
    [(left, right), (right, left)]
        .into_iter()
        .find(|(one, other)| is_literal(one) && is_of_nodes(other))
        .map(|it| &**it.0)
}

impl Template {
    /// For the first query with its outline. Nothing varies yet.
    #[must_use]
    pub fn first(literals: &Literals<'_>) -> Self {
        Self { tokens: literals.texts().map(|text| Token::Constant(text.to_owned())).collect(), body: (0, 0) }
    }

    /// The tokens in which a query differs, although they have not varied so far.
    fn differing<'a>(&'a self, literals: &'a Literals<'_>) -> impl Iterator<Item = &'a Token> {
        let differs = |(token, text): &(&Token, &str)| match token {
            Token::Constant(known) | Token::Fixed(known) => known != text,
            Token::Varying => false,
        };
        self.tokens.iter().zip(literals.texts()).filter(differs).map(|(token, _)| token)
    }

    /// Whether [`Self::after`] may give a template that fits this query, which has the same outline.
    #[must_use]
    pub fn may_learn_from(&self, literals: &Literals<'_>) -> bool {
        let mut differing = self.differing(literals).peekable();
        differing.peek().is_some() && differing.all(|token| matches!(token, Token::Constant(_)))
    }

    /// Parses a query, and lets the literals vary in which it differs. `None`: it is no valid main module.
    #[must_use]
    pub fn after(&self, literals: &Literals<'_>) -> Option<Self> {
        let module = parse_module(literals.text, None).ok().filter(|module| module.body().is_some())?;
        let compared = module.expressions().filter_map(compared_literal);
        let compared: HashSet<_> =
            compared.map(|literal| literal.span.start as usize..literal.span.end as usize).collect();
        let tokens = self.tokens.iter().zip(&literals.tokens).map(|(known, (place, _))| {
            let text = &literals.text[place.clone()];
            match known {
                _ if !compared.contains(place) => Token::Fixed(text.to_owned()),
                Token::Constant(known) | Token::Fixed(known) if known == text => Token::Constant(text.to_owned()),
                Token::Constant(_) | Token::Fixed(_) | Token::Varying => Token::Varying,
            }
        });
        let body = body_offset(literals.text).ok()?;
        let before = literals.tokens.partition_point(|(place, _)| place.end <= body);
        let distance = body - literals.tokens[..before].last().map_or(0, |(place, _)| place.end);
        Some(Self { tokens: tokens.collect(), body: (before, distance) })
    }

    /// `None` unless the query, which has this outline, fits the template, and something varies.
    #[must_use]
    pub fn substitute(&self, literals: &Literals<'_>) -> Option<Substitution> {
        if self.differing(literals).next().is_some() {
            return None;
        }
        let (mut variables, mut replacements, mut prolog) = (Vec::new(), Vec::new(), String::new());
        let tokens = self.tokens.iter().zip(&literals.tokens);
        for (number, (place, literal)) in tokens.filter(|it| matches!(it.0, Token::Varying)).map(|it| it.1).enumerate()
        {
            let value = match &literals.text[place.clone()] {
                quoted if *literal == AtomicType::String => Atomic::string(&quoted[1..quoted.len() - 1]),
                digits => Atomic::Untyped(digits.into()).cast_as(*literal, &|_| None).ok()?,
            };
            let local = format!("l{number}");
            let reference = format!("$Q{{{NAMESPACE}}}{local} ");
            let name = literal.local_name();
            write!(prolog, "declare variable {reference}as Q{{http://www.w3.org/2001/XMLSchema}}{name} external; ")
                .ok()?;
            variables.push((QName::new("", NAMESPACE, local), vec![value]));
            replacements.push((place.clone(), reference));
        }
        variables.first()?;
        let (before, distance) = self.body;
        let body = literals.tokens[..before].last().map_or(0, |(place, _)| place.end) + distance;
        replacements.insert(replacements.partition_point(|(place, _)| place.start < body), (body..body, prolog));
        let (mut text, mut edits, mut copied) = (String::new(), Vec::new(), 0);
        for (place, replacement) in replacements {
            text.push_str(&literals.text[copied..place.start]);
            copied = place.end;
            edits.push((text.len()..text.len() + replacement.len(), place));
            text.push_str(&replacement);
        }
        text.push_str(&literals.text[copied..]);
        Some(Substitution { text, variables, edits })
    }
}

impl Substitution {
    /// The offset in the query as it was written for one in [`Self::text`].
    #[must_use]
    pub fn written_offset(&self, offset: usize) -> usize {
        match self.edits.iter().rfind(|(new, _)| new.start <= offset) {
            Some((new, old)) if offset >= new.end => old.end + (offset - new.end),
            Some((_, old)) => old.start,
            None => offset,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DynamicContext, NoResolver, Options, Query};
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xdm::{Item, Sequence};
    use std::sync::Arc;

    /// The substitution of the last of several queries.
    fn last_of(texts: &[&str]) -> Option<Substitution> {
        let all: Vec<Literals<'_>> = texts.iter().map(|text| Literals::of(text)).collect::<Option<_>>()?;
        let mut template = Template::first(&all[0]);
        for literals in &all[1..] {
            if literals.outline() != all[0].outline() {
                return None;
            }
            if template.may_learn_from(literals) {
                template = template.after(literals)?;
            }
        }
        template.substitute(all.last()?)
    }

    fn shown(texts: &[&str]) -> String {
        let text = last_of(texts).map(|it| it.text).unwrap_or_default();
        text.replace(&format!("Q{{{NAMESPACE}}}"), "").replace("Q{http://www.w3.org/2001/XMLSchema}", "")
    }

    #[test]
    fn only_compared_literals_that_have_varied_become_variables() {
        let string = "declare variable $l0 as string external; ";
        assert_eq!(
            shown(&["o[@id = 'a'][@k = 'x']", "o[@id = 'bc'][@k = 'x']"]),
            format!("{string}o[@id = $l0 ][@k = 'x']")
        );
        assert_eq!(shown(&["'a'eq string(@id)", "''eq string(@id)"]), format!("{string}$l0 eq string(@id)"));
        assert_eq!(
            shown(&[
                "declare namespace n = 'u'; declare function n:f($o) { $o/a > 1 }; (: it's :) n:f(o[b<=2.5])",
                "declare namespace n = 'u'; declare function n:f($o) { $o/a > 22 }; (: it's :) n:f(o[b<=2.5])",
                "declare namespace n = 'u'; declare function n:f($o) { $o/a > 333 }; (: it's :) n:f(o[b<=0.25])",
            ]),
            "declare namespace n = 'u'; declare function n:f($o) { $o/a > $l0  }; (: it's :) \
             declare variable $l0 as integer external; declare variable $l1 as decimal external; n:f(o[b<=$l1 ])"
        );
    }

    #[test]
    fn other_tokens_are_never_replaced() {
        for texts in [
            ["o[a = 1]", "o[a = 1]"],
            ["o[a = 1]", "o[a = '1']"],
            ["o[a = 1]", "o[a = 1.0]"],
            ["o[a = 1e1]", "o[a = 2e1]"],
            ["o[a = 'x']", "o[a = '&lt;']"],
            ["o[a = 'x''y']", "o[a = 'z''y']"],
            ["o[position() = 1]", "o[position() = 2]"],
            ["count(o) > 1", "count(o) > 2"],
            ["o[a = 1 + 1]", "o[a = 2 + 1]"],
            ["doc('a')/o[a = 1]", "doc('b')/o[a = 2]"],
            ["<a>b = 'x'</a>", "<a>b = 'y'</a>"],
            ["<a b='x'>{ o[a = 1] }</a>", "<a b='y'>{ o[a = 2 }</a>"],
            ["try { o[a = 1] } catch * { 0 }", "try { o[a = 2] } catch * { 0 }"],
        ] {
            assert_eq!(shown(&texts), "", "{texts:?}");
        }
        // A token that only looks like a literal can change how the rest is parsed.
        assert_eq!(shown(&["<a>='x'{b = 1}</a>", "<a>='x'{b = 2}</a>", "<a>='{{'{b = 3}</a>"]), "");
    }

    #[test]
    fn a_substituted_query_gives_the_result_and_the_error_of_the_written_one() {
        let run = |text: &str, variables: &[(QName, Vec<Atomic>)]| {
            let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
            let bound =
                |(name, values): &(QName, Vec<Atomic>)| (name.clone(), Sequence::One(Item::Atomic(values[0].clone())));
            context.variables = variables.iter().map(bound).collect();
            let result = Query::compile(text, &Options::default(), &NoResolver).unwrap().run(&context);
            result.map(|items| items.len()).map_err(|error| (error.message, error.span.unwrap().0 as usize))
        };
        let query = |a: &str, b: &str| format!("(<o a='é'>1</o>, <o a=''>x</o>)[@a = '{a}'][{b} <= .]");
        let mut outcomes = Vec::new();
        for (a, b) in [("é", "1"), ("é", "007"), ("", "12")] {
            let written = query(a, b);
            let substitution = last_of(&[&query("first", "5"), &written]).unwrap();
            let outcome = run(&substitution.text, &substitution.variables);
            let outcome = outcome.map_err(|(message, offset)| (message, substitution.written_offset(offset)));
            assert_eq!(outcome, run(&written, &[]));
            outcomes.push(outcome.ok());
        }
        assert_eq!(outcomes, [Some(1), Some(0), None]);
    }
}
