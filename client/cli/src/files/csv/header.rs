//! Finds the header below any titles, and makes unique keys from it.

use crate::files::csv::numbers::is_number;
use crate::files::csv::rows::Row;
use crate::files::limits::CSV_TOP_ROWS_MAX;
use std::collections::HashSet;

/// The index of the header among the first rows. It is the first row unless a fuller row of names follows rows that
/// look like a title: sparse, commented out, or set apart by a blank line.
pub(super) fn position(rows: &[Row]) -> usize {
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
        let has_names = !row.values().any(is_number) || (filled(header) == 1 && filled(at) > 2);
        let below = &rows[at + 1..];
        let is_typical = below.iter().filter(|below| below.cells.len() >= row.extent()).count() * 2 >= below.len();
        if has_names && is_typical && (header..at).all(is_title) {
            header = at;
        }
    }
    header
}

/// A key for each of `width` columns. An empty name becomes `column3`, and a repeated one `name_2`.
pub(super) fn keys(names: &[String], width: usize) -> Vec<String> {
    let written: HashSet<&str> = names.iter().map(String::as_str).collect();
    let mut used = HashSet::new();
    let key = |at: usize| {
        let name = names.get(at).filter(|name| !name.is_empty());
        let base = name.cloned().unwrap_or_else(|| format!("column{}", at + 1));
        let mut key = base.clone();
        let mut number = 1;
        // A generated key must not take the name of a later column.
        while used.contains(&key) || (name != Some(&key) && written.contains(key.as_str())) {
            number += 1;
            key = format!("{base}_{number}");
        }
        used.insert(key.clone());
        key
    };
    (0..width).map(key).collect()
}
