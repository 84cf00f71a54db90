//! Finds the header below any titles, and makes unique keys from it.

use crate::csv::cells::has_unit;
use crate::csv::columns::{boolean, is_gap};
use crate::csv::dates::readings;
use crate::csv::notes::{Notes, Topic};
use crate::csv::numbers::{is_identifier, is_number, respelled};
use crate::csv::rows::Row;
use crate::limits::CSV_TOP_ROWS_MAX;
use phoenixmldb_status::format::plural;
use phoenixmldb_xdm::error::quoted;
use std::collections::{HashMap, HashSet};

/// Words that confirm a header above columns of plain text.
const USUAL_NAMES: [&str; 10] =
    ["id", "key", "code", "name", "title", "description", "text", "email", "city", "country"];

/// Column names that a note lists.
const NAMES_SHOWN_MAX: usize = 5;

/// Whether a cell is more likely a value than the name of a column.
fn is_data(cell: &str) -> bool {
    let is_address = cell.contains("://") || cell.split_once('@').is_some_and(|(_, host)| host.contains('.'));
    let is_numeric = is_number(&respelled(cell)) || is_identifier(cell) || has_unit(cell);
    is_address || is_numeric || boolean(cell).is_some() || readings(cell, None).is_some()
}

fn is_year(cell: &str) -> bool {
    cell.len() == 4 && cell.parse().is_ok_and(|year: u16| (1900..2100).contains(&year))
}

/// The pattern of a code with digits: `AB-1234` and `X-7` are both `a-9`.
fn shape(cell: &str) -> Option<Vec<char>> {
    let class = |c: char| match c {
        '0'..='9' => '9',
        _ if c.is_alphabetic() => 'a',
        _ => c,
    };
    let mut shape: Vec<char> = cell.chars().map(class).collect();
    shape.dedup();
    shape.contains(&'9').then_some(shape)
}

/// The first values of a column.
fn column(rows: &[Row], at: usize) -> impl Iterator<Item = &str> {
    let cells = rows.iter().take(CSV_TOP_ROWS_MAX).filter_map(move |row| row.cells.get(at));
    cells.map(String::as_str).filter(|cell| !cell.is_empty() && !is_gap(cell))
}

fn mostly(rows: &[Row], at: usize, test: impl Fn(&str) -> bool) -> bool {
    column(rows, at).filter(|cell| test(cell)).count() * 2 > column(rows, at).count()
}

/// Whether a row has a word above a column of numbers or dates, and no number or date but years.
fn names_data(row: &Row, below: &[Row]) -> bool {
    let is_name = |(at, cell): (usize, &String)| {
        let is_word = !cell.is_empty() && !is_gap(cell) && !is_data(cell);
        (is_word && mostly(below, at, is_data)) || names_a_year(cell, below, at)
    };
    row.cells.iter().enumerate().any(is_name) && row.values().all(|cell| is_year(cell) || !is_data(cell))
}

fn names_a_year(cell: &str, below: &[Row], at: usize) -> bool {
    let is_far = |cell: &str| !cell.parse().is_ok_and(|number: u16| (1000..3000).contains(&number));
    is_year(cell) && column(below, at).nth(1).is_some() && column(below, at).all(is_far)
}

/// The index of the header among the first rows. It is the first row unless a fuller row of names follows rows that
/// look like a title: sparse, commented out, or set apart by a blank line.
fn position(rows: &[Row]) -> usize {
    let filled = |at: usize| rows[at].values().count();
    let mut header = 0;
    for (at, row) in rows.iter().enumerate().take(CSV_TOP_ROWS_MAX).skip(1) {
        if filled(at) <= filled(header) {
            continue;
        }
        let is_title = |above: usize| {
            let is_apart = rows[above + 1..=at].iter().any(|between| between.follows_blank);
            let is_marked = is_apart || rows[above].cells[0].starts_with('#');
            // A header may lack its first name, as the index column of a data frame does.
            let lacks_first_name = rows[above].cells[0].is_empty() && filled(above) + 1 == rows[above].extent();
            let is_sparse =
                filled(above) * 2 <= filled(at) && !(lacks_first_name && rows[above].extent() == row.extent());
            is_sparse || (is_marked && filled(above) < filled(at))
        };
        // Years can name columns, but then only a one-cell title is evidence enough.
        let below = &rows[at + 1..];
        let has_years = filled(header) == 1 && (filled(at) > 2 || names_data(row, below));
        let has_names = !row.values().any(is_number) || has_years;
        let is_typical = below.iter().filter(|below| below.cells.len() >= row.extent()).count() * 2 >= below.len();
        if has_names && is_typical && (header..at).all(is_title) {
            header = at;
        }
    }
    header
}

/// Notes the header, unless the rows below it confirm that it is one.
fn review(header: &Row, below: &[Row], notes: &mut Notes) {
    let cells = || header.cells.iter().map(String::as_str).enumerate();
    let is_like_its_column = |(at, cell): (usize, &str)| {
        let pattern = shape(cell);
        let is_code = pattern.is_some() && mostly(below, at, |other| shape(other) == pattern);
        is_data(cell) || is_code || column(below, at).any(|other| other == cell)
    };
    // The index column of a data frame has no name.
    let lacks_a_name = cells().skip(1).any(|(at, cell)| cell.is_empty() && column(below, at).next().is_some());
    let is_usual = |cell: &str| USUAL_NAMES.iter().any(|name| cell.eq_ignore_ascii_case(name));
    let is_evident = names_data(header, below) || header.values().any(is_usual);
    if !is_evident || lacks_a_name || cells().any(is_like_its_column) {
        let mut names: Vec<String> = header.values().take(NAMES_SHOWN_MAX).map(quoted).collect();
        names.extend(header.values().nth(NAMES_SHOWN_MAX).map(|_| "…".to_owned()));
        let guess = format!("line {} was read as the header, with the names {}", header.line, names.join(", "));
        notes.add(Topic::Header, || format!("{guess}; set --header-line if that is wrong, to 0 if there is no header"));
    }
    if let [second, rest @ ..] = below
        && names_data(second, rest)
    {
        let line = second.line;
        let doubt = format!("line {line} looks like names or units, but was read as data");
        notes.add(Topic::SecondHeader, || format!("{doubt}; if it is the header, add --header-line {line}"));
    }
}

/// Removes any title from the first rows, which must not be empty, so that they begin with the header.
pub(super) fn skip_title(sample: &mut Vec<Row>, notes: &mut Notes) {
    let at = position(sample);
    if at > 0 {
        let title = quoted(sample[0].values().next().unwrap_or_default());
        let more = if at > 1 { format!(" with {}", plural(at - 1, "more row")) } else { String::new() };
        let note =
            format!("line {} is the header, and the title above it, {title}, was skipped{more}", sample[at].line);
        notes.add(Topic::Title, || format!("{note}; --header-line overrides this"));
    }
    sample.drain(..at);
    let header = &sample[0];
    let below: Vec<Row> =
        sample[1..].iter().filter(|row| row.cells != header.cells).take(CSV_TOP_ROWS_MAX).cloned().collect();
    review(header, &below, notes);
}

/// A key for each of `width` columns. An empty name becomes `column3`, and a repeated one `name_2`.
pub(super) fn keys(names: &[String], width: usize) -> Vec<String> {
    let written: HashSet<&str> = names.iter().map(String::as_str).collect();
    let mut used = HashSet::new();
    let mut numbers = HashMap::new();
    let key = |at: usize| {
        let name = names.get(at).filter(|name| !name.is_empty());
        let base = name.cloned().unwrap_or_else(|| format!("column{}", at + 1));
        let mut key = base.clone();
        let number = numbers.entry(base.clone()).or_insert(1_usize);
        // A generated key must not take the name of a later column.
        while used.contains(&key) || (name != Some(&key) && written.contains(key.as_str())) {
            *number += 1;
            key = format!("{base}_{number}");
        }
        used.insert(key.clone());
        key
    };
    (0..width).map(key).collect()
}
