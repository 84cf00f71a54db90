//! Bars, sparklines, and text fitted into columns. Truncated text ends with `…`. `unicode-truncate` is not used, because
//! it asserts that the widths of graphemes add up, which those of Arabic ligatures do not.

pub use phoenixmldb_status::format::*;
use ratatui::text::{Line, Span};

/// A bar of `width` columns. Every fraction above zero fills at least one.
#[must_use]
pub fn bar(fraction: f64, width: usize) -> String {
    let fraction = if fraction.is_finite() { fraction.clamp(0.0, 1.0) } else { 0.0 };
    let full = (fraction * width as f64).ceil() as usize;
    "▓".repeat(full.min(width)) + &"░".repeat(width - full.min(width))
}

/// The last `width` values as a line of small bars. An unknown value is a gap.
#[must_use]
pub fn spark(values: &[Option<f64>], width: usize) -> String {
    const LEVELS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let newest = &values[values.len().saturating_sub(width)..];
    let top = newest.iter().flatten().copied().fold(0.0, f64::max);
    let glyph = |value: &Option<f64>| match value {
        Some(value) if top > 0.0 => LEVELS[((value / top * 7.0).round() as usize).min(7)],
        Some(_) => LEVELS[0],
        None => ' ',
    };
    let line: String = newest.iter().map(glyph).collect();
    format!("{line:>width$}")
}

/// The columns that a text takes on screen.
#[must_use]
pub fn width(text: &str) -> usize {
    Span::raw(text).width()
}

/// Cuts a text to this many columns, and removes control characters.
#[must_use]
pub fn cut(text: &str, columns: usize) -> String {
    let drawn: String = text.chars().filter(|c| !c.is_control() && !is_obeyed(*c)).collect();
    fit(Line::raw(drawn), columns).spans.into_iter().map(|span| span.content).collect()
}

/// Cuts a line to this many columns.
#[must_use]
pub fn fit(line: Line<'static>, columns: usize) -> Line<'static> {
    if line.width() <= columns {
        return line;
    }
    let mut left = columns.saturating_sub(1);
    let mut kept: Vec<Span<'static>> = Vec::new();
    let mut last_style = line.style;
    'spans: for span in &line.spans {
        let mut text = String::new();
        last_style = span.style;
        for grapheme in span.styled_graphemes(span.style) {
            let takes = width(grapheme.symbol);
            if takes > left {
                kept.push(Span::styled(text, span.style));
                break 'spans;
            }
            left -= takes;
            text.push_str(grapheme.symbol);
        }
        kept.push(Span::styled(text, span.style));
    }
    if columns > 0 {
        kept.push(Span::styled("…", last_style));
    }
    Line::from(kept).style(line.style)
}

/// Cuts or pads a text to exactly this many columns.
#[must_use]
pub fn cell(text: &str, columns: usize, to_the_right: bool) -> String {
    let text = cut(text, columns);
    let padding = " ".repeat(columns - width(&text));
    if to_the_right { padding + &text } else { text + &padding }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_cut_text_ends_with_an_ellipsis() {
        assert_eq!(cut("leaders 4/4/4/4 skew 3%", 13), "leaders 4/4/…");
        assert_eq!(cut("node1", 5), "node1");
        assert_eq!(cut("日本語", 4), "日…");
        assert_eq!(cut("abc", 0), "");
        assert_eq!(cell("7", 3, true), "  7");
    }

    #[test]
    fn an_unknown_value_is_a_gap_and_no_zero() {
        assert_eq!(spark(&[Some(0.0), None, Some(7.0), Some(3.5)], 5), " ▁ █▅");
        assert_eq!(spark(&[Some(0.0)], 2), " ▁");
    }

    proptest! {
        #[test]
        fn a_cell_is_as_wide_as_asked(text in ".{0,40}", columns in 0_usize..60) {
            prop_assert_eq!(width(&cell(&text, columns, false)), columns);
        }
    }
}
