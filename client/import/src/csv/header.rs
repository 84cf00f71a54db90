//! Finds the header below any titles, tells it from a row of data, and makes unique keys from it.

use crate::csv::cells::has_unit;
use crate::csv::columns::{boolean, is_gap};
use crate::csv::dates::readings;
use crate::csv::notes::{Notes, Topic};
use crate::csv::numbers::{is_identifier, is_number, respelled};
use crate::csv::rows::{Form, Row};
use crate::limits::CSV_TOP_ROWS_MAX;
use phoenixmldb_status::format::plural;
use phoenixmldb_xdm::error::quoted;
use std::collections::{HashMap, HashSet};

/// Words that confirm a header above columns of plain text.
const USUAL_NAMES: [&str; 10] =
    ["id", "key", "code", "name", "title", "description", "text", "email", "city", "country"];

/// Column names that a note lists.
const NAMES_SHOWN_MAX: usize = 5;

/// The kinds of cells that are more likely values than the names of columns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Number,
    Date,
    Boolean,
    /// A URL, an e-mail address or a UUID.
    Address,
}

fn class(cell: &str) -> Option<Class> {
    let is_address = cell.contains("://") || cell.split_once('@').is_some_and(|(_, host)| host.contains('.'));
    if is_address || (cell.contains('-') && uuid::Uuid::try_parse(cell).is_ok()) {
        Some(Class::Address)
    } else if is_number(&respelled(cell)) || is_identifier(cell) || has_unit(cell) {
        Some(Class::Number)
    } else {
        boolean(cell).map(|_| Class::Boolean).or_else(|| readings(cell, None).map(|_| Class::Date))
    }
}

fn is_data(cell: &str) -> bool {
    class(cell).is_some()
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
        let is_comment = |row: &Row| row.cells[0].starts_with("# ");
        if rows[header..at].iter().all(is_comment) && !is_comment(row) && names_data(row, &rows[at + 1..]) {
            header = at;
        }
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

/// What the cells of a first row say about it, each by the column below it.
#[derive(Default)]
struct Votes {
    /// Words above numbers or dates, and the usual names.
    names: usize,
    /// Numbers above numbers, dates above dates, and so on.
    values: usize,
    /// Words that occur again, and codes like those below them.
    resemblances: usize,
    /// Whether one of the values is none that a column would be named by, as 2026 or 10 may be.
    has_proof: bool,
}

fn is_code_like_others(cell: &str, below: &[Row], at: usize) -> bool {
    let letters = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
    let pattern = shape(cell);
    // Names such as col1 are numbered too, but in lowercase and with a digit.
    let is_code = !cell.contains(char::is_lowercase) && cell.matches(|c: char| c.is_ascii_digit()).nth(1).is_some();
    pattern.is_some()
        && mostly(below, at, |other| shape(other) == pattern && (is_code || letters(other) == letters(cell)))
}

fn votes(first: &Row, below: &[Row]) -> Votes {
    let has_null = first.forms.contains(&Form::Null);
    let mut votes = Votes { values: usize::from(has_null), has_proof: has_null, ..Votes::default() };
    // A data frame numbers its unnamed columns from 0, and a series such as 0.25, 0.5, 0.75 may name quantiles.
    let numbers: Option<Vec<f64>> = first.cells.iter().skip(1).map(|cell| cell.parse().ok()).collect();
    let series =
        numbers.filter(|numbers| numbers.len() > 2 && numbers.is_sorted_by(|a, b| a < b) && !is_data(&first.cells[0]));
    if series.as_ref().is_some_and(|numbers| numbers.iter().copied().eq((0..).map(f64::from).take(numbers.len()))) {
        return Votes { names: 1, resemblances: 1, ..Votes::default() };
    }
    let years = first.values().filter(|cell| is_year(cell)).count();
    for (at, cell) in first.cells.iter().enumerate().filter(|(_, cell)| !cell.is_empty() && !is_gap(cell)) {
        let mut others = column(below, at);
        let Some(own) = class(cell) else {
            votes.names += usize::from(mostly(below, at, is_data));
            votes.names += usize::from(USUAL_NAMES.iter().any(|name| cell.eq_ignore_ascii_case(name)));
            votes.resemblances +=
                usize::from(others.any(|other| other == cell) || is_code_like_others(cell, below, at));
            continue;
        };
        if years > 1 && is_year(cell) && !mostly(below, at, is_year) {
            votes.names += 1;
        } else if column(below, at).next().is_none() || mostly(below, at, |other| class(other) == Some(own)) {
            let counts_rows = cell.parse::<u32>().is_ok_and(|first| {
                let numbers = others.map(|other| other.parse::<u64>().ok());
                at == 0 && below.len() > 1 && numbers.eq((u64::from(first) + 1..).take(below.len()).map(Some))
            });
            votes.values += 1;
            votes.has_proof |= !below.is_empty()
                && (own != Class::Number || (cell.contains(['.', ',']) && series.is_none()) || counts_rows);
        }
    }
    votes
}

/// Whether the first row is the header. Error: it may as well be data.
fn is_header(first: &Row, below: &[Row], has_title: bool, is_dump: bool, notes: &mut Notes) -> Result<bool, String> {
    let Votes { names, values, resemblances, has_proof } = votes(first, below);
    let (line, names) = (first.line, names + 2 * usize::from(has_title));
    if names == 0 && values > 0 && (has_proof || is_dump) {
        let note = format!("line {line} is data, so the columns are named column1, column2 and so on");
        notes.add(Topic::Header, || format!("{note}; --header-line {line} overrides this"));
        return Ok(false);
    }
    // Unlike CSV, a dump has no header unless one was asked for.
    if (values > 0 && values >= names) || resemblances > names || (is_dump && names == 0) {
        let next =
            format!("add --header-line {line} if it has the column names, or --header-line 0 if the file has none");
        return Err(format!("line {line} may be data or the header; {next}"));
    }
    // The index column of a data frame has no name.
    let lacks_a_name =
        first.cells.iter().enumerate().skip(1).any(|(at, cell)| cell.is_empty() && column(below, at).next().is_some());
    if names == 0 || values + resemblances > 0 || lacks_a_name {
        let mut names: Vec<String> = first.values().take(NAMES_SHOWN_MAX).map(quoted).collect();
        names.extend(first.values().nth(NAMES_SHOWN_MAX).map(|_| "…".to_owned()));
        let guess = format!("line {line} was read as the header, with the names {}", names.join(", "));
        notes.add(Topic::Header, || format!("{guess}; set --header-line if that is wrong, to 0 if there is no header"));
    }
    if let [second, rest @ ..] = below
        && names_data(second, rest)
    {
        let line = second.line;
        let doubt = format!("line {line} looks like names or units, but was read as data");
        notes.add(Topic::SecondHeader, || format!("{doubt}; if it is the header, add --header-line {line}"));
    }
    Ok(true)
}

/// Removes any title from the first rows, which must not be empty, and returns whether they then begin with a header.
/// Error: the file does not show it.
pub(super) fn find(sample: &mut Vec<Row>, is_dump: bool, notes: &mut Notes) -> Result<bool, String> {
    let at = if is_dump { 0 } else { position(sample) };
    if at > 0 {
        let title = quoted(sample[0].values().next().unwrap_or_default());
        let more = if at > 1 { format!(" with {}", plural(at - 1, "more row")) } else { String::new() };
        let note =
            format!("line {} is the header, and the title above it, {title}, was skipped{more}", sample[at].line);
        notes.add(Topic::Title, || format!("{note}; --header-line overrides this"));
    }
    sample.drain(..at);
    let first = &sample[0];
    let below: Vec<Row> =
        sample[1..].iter().filter(|row| row.cells != first.cells).take(CSV_TOP_ROWS_MAX).cloned().collect();
    is_header(first, &below, at > 0, is_dump, notes)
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
