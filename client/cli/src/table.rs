//! Rows of text as a table.

use unicode_width::UnicodeWidthStr;

/// The day of a moment in milliseconds since 1970, in UTC. `None`: it is beyond the calendar.
pub(crate) fn day(ms: u64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok()?;
    Some(time.strftime("%Y-%m-%d").to_string())
}

/// Columns as wide as their widest cell; the last one is not padded.
#[must_use]
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.width()).max();
    let widths: Vec<usize> = (0..columns).map(|column| width(column).unwrap_or(0)).collect();
    let mut text = String::new();
    for row in rows {
        let padded = |(cell, width): (&String, &usize)| format!("{cell}{}", " ".repeat(width - cell.width()));
        let cells: Vec<String> = row.iter().zip(&widths).map(padded).collect();
        text.push_str(cells.join("  ").trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned() {
        let row = |cells: &[&str]| cells.iter().map(|&cell| cell.to_owned()).collect();
        assert_eq!(table(&[row(&["NAME", "N"]), row(&["a", "10"])]), "NAME  N\na     10\n");
        assert_eq!(table(&[row(&["注文", "1"]), row(&["e\u{301}", "2"])]), "注文  1\ne\u{301}     2\n");
    }
}
