//! Splits a pattern with a large count into two small ones that must both match.
//!
//! The regex crate copies the automaton of a Unicode class for each repetition, so `\w{1,255}` exceeds its size limit. If the
//! rest of a pattern has a fixed length, the count only bounds the length of the value: `\w*` and `.{1,255}` say the same.

use crate::limits::REPEATED_RANGES_MAX;
use crate::patterns::ranges;
use regex_syntax::ast::{Ast, RepetitionKind, RepetitionRange, parse::Parser};

pub(crate) struct Split {
    /// The pattern without its count.
    pub(crate) shape: String,
    pub(crate) length: String,
}

fn parts(pattern: &Ast) -> Vec<&Ast> {
    match pattern {
        Ast::Group(group) => parts(&group.ast),
        Ast::Concat(concat) => concat.asts.iter().flat_map(parts).collect(),
        _ => vec![pattern],
    }
}

/// The fewest and the most characters that a part matches, if it is one character class with an optional count.
fn lengths(part: &Ast) -> Option<(u32, u32)> {
    let is_character = |part: &Ast| matches!(parts(part)[..], [Ast::Literal(_) | Ast::ClassBracketed(_)]);
    match part {
        Ast::Repetition(repeated) if is_character(&repeated.ast) => match repeated.op.kind {
            RepetitionKind::Range(RepetitionRange::Bounded(min, max)) => Some((min, max)),
            _ => None,
        },
        _ => is_character(part).then_some((1, 1)),
    }
}

/// `None` if a translated pattern is small enough as it is, or cannot be split.
pub(crate) fn split(pattern: &str) -> Option<Split> {
    if ranges(&regex_syntax::parse(pattern).ok()?) <= REPEATED_RANGES_MAX {
        return None;
    }
    let parsed = Parser::new().parse(pattern).ok()?;
    let mut parts = parts(&parsed).into_iter().map(|part| Some((part, lengths(part)?))).collect::<Option<Vec<_>>>()?;
    parts.sort_by_key(|(_, (_, max))| *max);
    let (Ast::Repetition(longest), (min, max)) = parts.pop()? else { return None };
    let rest = parts.iter().try_fold(0_u32, |sum, (_, (min, max))| sum.checked_add(*min).filter(|_| min == max))?;
    let count = longest.op.span;
    Some(Split {
        shape: format!("{}*{}", &pattern[..count.start.offset], &pattern[count.end.offset..]),
        length: format!(r"[\x{{0}}-\x{{10FFFF}}]{{{},{}}}", rest.checked_add(min)?, rest.checked_add(max)?),
    })
}
