//! The table of `container describe` by element name: one line of ordinary width for each name.

use super::cells::{figure, last_step, values};
use super::limits::{ATTRIBUTES_COLUMNS_MAX, INDENT_LEVELS_MAX, LINE_COLUMNS_MAX};
use crate::output::shown;
use phoenixmldb_client::v1::{PathDescription, ValueCount};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use unicode_width::UnicodeWidthStr;

/// The most frequent names that fit, in their order, and the number of the others.
fn listed<'a>(names: impl Iterator<Item = (&'a str, u64)>, columns: usize) -> String {
    let mut names = Vec::from_iter(names.enumerate());
    names.sort_by_key(|(_, (_, count))| Reverse(*count));
    let with = |count: usize| {
        let chosen = BTreeMap::from_iter(names[..count].iter().map(|(place, (name, _))| (place, (*name).to_owned())));
        let more = (count < names.len()).then(|| format!("+{}", names.len() - count));
        Vec::from_iter(chosen.into_values().chain(more)).join(" ")
    };
    (1..=names.len().min(columns)).rev().map(with).find(|text| text.width() <= columns).unwrap_or_else(|| with(0))
}

fn clipped(mut text: String, columns: usize) -> String {
    if text.width() > columns {
        while text.width() >= columns && text.pop().is_some() {}
        text.push('…');
    }
    text
}

fn names(all: &[ValueCount]) -> impl Iterator<Item = (&str, u64)> {
    all.iter().map(|name| (name.value.as_str(), name.count))
}

fn counted<'a>(all: impl Iterator<Item = (&'a str, u64)>) -> String {
    Vec::from_iter(all.map(|(name, count)| format!("{name} ({count})"))).join(", ")
}

/// Each element is followed by its attributes in `all`.
pub(super) fn rows(all: &[PathDescription], is_wide: bool) -> Vec<Vec<String>> {
    let groups = || all.chunk_by(|_, next| next.attribute).filter_map(<[_]>::split_first);
    let mut rows = vec![["ELEMENT", "COUNT", "DOCUMENTS", "PARENTS", "ATTRIBUTES"].map(str::to_owned).to_vec()];
    rows.extend(groups().map(|(element, attributes)| {
        let indent = "  ".repeat((element.depth.saturating_sub(1) as usize).min(INDENT_LEVELS_MAX));
        let attributes = attributes.iter().map(|attribute| (last_step(attribute), attribute.count));
        let (parents, attributes) = match is_wide {
            true => (counted(names(&element.parents)), counted(attributes)),
            false => (element.parents.len().to_string(), listed(attributes, ATTRIBUTES_COLUMNS_MAX)),
        };
        let (count, documents) =
            (figure(element, "count", element.count), figure(element, "documents", element.documents));
        [format!("{indent}{}", last_step(element)), count, documents, parents, attributes]
            .map(|cell| shown(&cell).into_owned())
            .to_vec()
    }));
    let used: usize =
        (0..rows[0].len()).filter_map(|column| rows.iter().map(|row| row[column].width() + 2).max()).sum();
    let room = LINE_COLUMNS_MAX.saturating_sub(used).max(ATTRIBUTES_COLUMNS_MAX);
    let contents = groups().map(|(element, _)| {
        if is_wide {
            let mut parts = vec![counted(names(&element.children)), values(element, true)];
            parts.retain(|part| !part.is_empty());
            return parts.join("; ");
        }
        let kind = element.types.first().filter(|kind| kind.value != "elements");
        let kind = kind.map(|kind| format!("[{}] ", kind.value)).unwrap_or_default();
        match element.children.is_empty() {
            true => clipped(format!("{kind}{}", values(element, false)), room),
            false => format!("{kind}{}", listed(names(&element.children), room - kind.len().min(room))),
        }
    });
    let contents = ["CHILDREN OR VALUES".to_owned()].into_iter().chain(contents);
    rows.iter_mut().zip(contents).for_each(|(row, content)| row.push(shown(&content).into_owned()));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::table;

    #[test]
    fn a_name_takes_one_line_however_many_children_and_attributes_it_has() {
        let count = |value: String| ValueCount { value, count: 2 };
        let entry = |path: String, depth| PathDescription {
            attribute: path.contains('@'),
            path,
            depth,
            count: 4,
            documents: 3,
            parents: vec![count("/".to_owned())],
            types: vec![count("string".to_owned())],
            ..PathDescription::default()
        };
        let children =
            (0..40).map(|number| ValueCount { value: format!("child{number}"), count: 2 + number / 39 }).collect();
        let values = (0..3).map(|number| count(format!("a rather long value {number}"))).collect();
        let mut all = vec![PathDescription { children, ..entry("//p".to_owned(), 1) }];
        all.extend((0..9).map(|number| entry(format!("//p/@key{number}"), 2)));
        all.push(PathDescription { values, ..entry("//b".to_owned(), 2) });
        let text = table(&rows(&all, false));
        assert!(text.lines().count() == 3 && text.lines().all(|line| line.width() <= LINE_COLUMNS_MAX), "{text}");
        assert!(
            text.contains("\np        4      3          1        @key0 @key1 @key2 +6  [string] child0 child1 "),
            "{text}"
        );
        assert!(text.contains(" child39 +"), "the most frequent child is shown: {text}");
        assert!(text.contains("\n  b  ") && text.contains("[string] a rather long value"), "{text}");
        let wide = table(&rows(&all, true));
        assert!(["/ (2)", "@key8 (4)", "child39 (3)"].iter().all(|part| wide.contains(part)), "{wide}");
    }
}
