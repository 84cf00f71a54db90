//! Rows of text as a table.

use comfy_table::{Table, presets};

/// The day of a moment in milliseconds since 1970, in UTC. `None`: it is beyond the calendar.
pub(crate) fn day(ms: u64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok()?;
    Some(time.strftime("%Y-%m-%d").to_string())
}

/// Columns as wide as their widest cell; the last one is not padded.
#[must_use]
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).add_rows(rows);
    table.column_iter_mut().for_each(|column| _ = column.set_padding((0, 2)));
    table.lines().map(|line| format!("{}\n", line.trim_end())).collect()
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
