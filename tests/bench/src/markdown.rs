//! Formats the numbers, tables and paragraphs of the benchmarks page.

/// The manual's limit on the length of a line of prose.
const WIDTH: usize = 132;

/// A rounded number with thousands separators.
pub(crate) fn whole(number: f64) -> String {
    let mut text = format!("{number:.0}");
    let mut end = text.len();
    while end > 3 {
        end -= 3;
        text.insert(end, ',');
    }
    text
}

/// A measurement with fewer decimals the larger it is.
pub(crate) fn figure(number: f64) -> String {
    if number >= 100.0 {
        whole(number)
    } else if number >= 10.0 {
        format!("{number:.1}")
    } else if number >= 0.1 {
        format!("{number:.2}")
    } else {
        format!("{number:.3}")
    }
}

/// A table whose first `labels` columns are aligned left, and the others right.
pub(crate) fn table(head: &[&str], labels: usize, rows: &[Vec<String>]) -> String {
    let rule: Vec<&str> = (0..head.len()).map(|column| if column < labels { "---" } else { "---:" }).collect();
    let mut lines = vec![format!("| {} |", head.join(" | ")), format!("|{}|", rule.join("|"))];
    lines.extend(rows.iter().map(|row| format!("| {} |", row.join(" | "))));
    lines.join("\n")
}

fn wrapped(text: &str, indent: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace() {
        if line.is_empty() {
            line.push_str(word);
        } else if line.len() + word.len() < WIDTH {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(line);
            line = format!("{indent}{word}");
        }
    }
    lines.push(line);
    lines.join("\n")
}

pub(crate) fn paragraph(text: &str) -> String {
    wrapped(text, "")
}

pub(crate) fn list(items: &[String]) -> String {
    let items: Vec<String> = items.iter().map(|item| wrapped(&format!("- {item}"), "  ")).collect();
    items.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_separators_and_few_decimals() {
        assert_eq!([0.0, 999.0, 1_000.0, 1_234_567.0].map(whole), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!([0.014, 0.834, 42.34, 2_525.4].map(figure), ["0.014", "0.83", "42.3", "2,525"]);
    }

    #[test]
    fn prose_is_wrapped_and_list_items_are_indented() {
        let text = list(&["word ".repeat(40), "short".to_owned()]);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 3, "{text}");
        assert!(lines[0].starts_with("- word") && lines[0].len() <= WIDTH, "{text}");
        assert!(lines[1].starts_with("  word"), "{text}");
        assert_eq!(lines[2], "- short");
    }
}
