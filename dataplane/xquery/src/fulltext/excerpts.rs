//! Cuts the passages around the hits out of a text.

use std::ops::Range;

/// A passage, as alternating runs of context and hits. It begins and ends with context, which may be empty.
pub type Excerpt = Vec<String>;

/// Characters that must not reach a page or a terminal: a bidirectional control would reorder the text after an excerpt.
fn is_dropped(c: char) -> bool {
    matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
}

/// Collapses white space and control characters into single spaces, and moves the hits accordingly.
fn displayed(text: &str, hits: &[Range<usize>]) -> (String, Vec<Range<usize>>) {
    let mut shown = String::with_capacity(text.len());
    let mut append = |part: &str| {
        for c in part.chars().filter(|c| !is_dropped(*c)) {
            if !c.is_whitespace() && !c.is_control() {
                shown.push(c);
            } else if !shown.is_empty() && !shown.ends_with(' ') {
                shown.push(' ');
            }
        }
        shown.len()
    };
    let mut moved = Vec::with_capacity(hits.len());
    let mut copied = 0;
    for hit in hits {
        moved.push(append(&text[copied..hit.start])..append(&text[hit.clone()]));
        copied = hit.end;
    }
    append(&text[copied..]);
    shown.truncate(shown.trim_end().len());
    (shown, moved)
}

/// The passages of about `width_chars` that contain all hits, which are ordered, disjoint, and end with a word. Passages
/// end between words where they can, never inside a hit, and have an ellipsis where the text goes on.
pub fn excerpts(text: &str, hits: &[Range<usize>], width_chars: usize) -> impl Iterator<Item = Excerpt> + use<> {
    let (text, hits) = displayed(text, hits);
    let mut hits = hits.into_iter().peekable();
    let mut previous_end = 0;
    std::iter::from_fn(move || {
        let hit = hits.next()?;
        let context = width_chars.saturating_sub(text[hit.clone()].chars().count());
        // Context that is missing after the hit goes before it.
        let following = text[hit.end..].chars().take(context.div_ceil(2)).count();
        let preceding = text[previous_end..hit.start].char_indices().rev().take(context - following);
        let mut start = preceding.last().map_or(hit.start, |(at, _)| previous_end + at);
        if start > 0 && !text[..start].ends_with(' ') {
            start += text[start..hit.start].find(' ').map_or(0, |space| space + 1);
        }
        let room = context - text[start..hit.start].chars().count();
        let mut end = text[hit.end..].char_indices().nth(room).map_or(text.len(), |(at, _)| hit.end + at);
        if end < text.len() && !text[end..].starts_with(' ') {
            end = text[hit.end..end].rfind(' ').map_or(end, |space| hit.end + space);
        }
        let opening = if start > 0 { "…" } else { "" };
        let mut runs = vec![format!("{opening}{}", text[start..hit.start].trim_start()), text[hit.clone()].to_owned()];
        let mut copied = hit.end;
        while let Some(next) = hits.next_if(|next| next.start < end) {
            runs.extend([text[copied..next.start].to_owned(), text[next.clone()].to_owned()]);
            copied = next.end;
        }
        previous_end = end.max(copied);
        let closing = if previous_end < text.len() { "…" } else { "" };
        runs.push(format!("{}{closing}", text[copied..previous_end].trim_end()));
        Some(runs)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn around_x(text: &str, width_chars: usize) -> Vec<String> {
        let hits: Vec<_> = text.match_indices('x').map(|(at, _)| at..at + 1).collect();
        excerpts(text, &hits, width_chars).map(|runs| runs.join("|")).collect()
    }

    #[test]
    fn excerpts_end_between_words_and_have_no_control_characters() {
        assert_eq!(around_x("one two x three four", 15), ["…two |x| three…"]);
        assert_eq!(around_x(" a\u{1b}\n\u{202e}x x ", 100), ["a |x| |x|"]);
        assert_eq!(around_x("x aa bb x", 1), ["|x|…", "…|x|"]);
    }

    proptest::proptest! {
        #[test]
        fn every_hit_is_in_exactly_one_excerpt(text in "[xaя \n]{0,40}", width_chars in 0usize..20) {
            assert_eq!(around_x(&text, width_chars).concat().matches("|x|").count(), text.matches('x').count());
        }
    }
}
