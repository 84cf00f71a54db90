//! `-o table`: aligns the lines of a CSV result in columns. `comfy-table` would need all rows before it prints the first.

use super::limits::{COLUMN_WIDTH_MAX, MEASURED_BYTES_MAX};
use crate::output::one_line;
use phoenixmldb_xdm::csv::{Dialect, Reader};
use std::io::Cursor;
use unicode_width::UnicodeWidthStr;

const DIALECT: Dialect = Dialect { delimiter: b',', quote: Some(b'"'), terminator: Some(b'\n'), skips_spaces: false };

#[derive(Clone, Copy, Default)]
struct Column {
    width: usize,
    /// A column of only numbers is aligned to the right.
    has_text: bool,
}

pub(super) struct Grid {
    reader: Reader<Cursor<Vec<u8>>>,
    header: Option<Vec<String>>,
    /// The rows that wait until the columns are measured.
    held: Vec<Vec<String>>,
    held_bytes: usize,
    /// `None` until the first rows are printed.
    columns: Option<Vec<Column>>,
}

impl Grid {
    pub(super) fn new() -> Self {
        let reader = Reader::new(Cursor::default(), DIALECT);
        Self { reader, header: None, held: Vec::new(), held_bytes: 0, columns: None }
    }

    fn cells(&mut self, line: &str) -> Vec<String> {
        *self.reader.input() = Cursor::new(format!("{line}\n").into_bytes());
        self.reader.restart(1);
        match self.reader.record() {
            Ok(Some(record)) => {
                record.fields.iter().map(|field| one_line(&String::from_utf8_lossy(&field.bytes))).collect()
            }
            // The line exceeds a limit of the reader.
            Ok(None) | Err(_) => vec![one_line(line)],
        }
    }

    pub(super) fn set_header(&mut self, line: &str) {
        self.header = Some(self.cells(line));
    }

    /// Adds a row, and returns the lines that are ready to be printed.
    pub(super) fn row(&mut self, line: &str) -> String {
        let cells = self.cells(line);
        self.held.push(cells);
        self.held_bytes = self.held_bytes.saturating_add(line.len() + 1);
        if self.held_bytes < MEASURED_BYTES_MAX { String::new() } else { self.flush() }
    }

    /// The lines of the rows that are still held back.
    pub(super) fn flush(&mut self) -> String {
        let rows = std::mem::take(&mut self.held);
        let header = self.header.take();
        let columns = self.columns.get_or_insert_with(|| measure(header.as_deref().unwrap_or_default(), &rows));
        let rule: Option<Vec<String>> =
            header.is_some().then(|| columns.iter().map(|column| "-".repeat(column.width)).collect());
        header.iter().chain(&rule).chain(&rows).map(|cells| aligned(cells, columns)).collect()
    }
}

fn is_number(cell: &str) -> bool {
    cell.ends_with(|last: char| last.is_ascii_digit()) && cell.parse::<f64>().is_ok()
}

fn measure(header: &[String], rows: &[Vec<String>]) -> Vec<Column> {
    let width = |cell: &String| cell.width().min(COLUMN_WIDTH_MAX);
    let mut columns: Vec<Column> = header.iter().map(|name| Column { width: width(name), has_text: false }).collect();
    for row in rows {
        columns.resize(columns.len().max(row.len()), Column::default());
        for (column, cell) in columns.iter_mut().zip(row) {
            column.width = column.width.max(width(cell));
            column.has_text |= !cell.is_empty() && !is_number(cell);
        }
    }
    columns
}

fn aligned(cells: &[String], columns: &[Column]) -> String {
    let mut line = String::new();
    // Where the last value ends: the padding after it is dropped, but not its own spaces.
    let mut end = 0;
    for (at, cell) in cells.iter().enumerate() {
        let column = columns.get(at).copied().unwrap_or_default();
        let padding = column.width.saturating_sub(cell.width());
        let before = if column.has_text { 0 } else { padding };
        line.extend(std::iter::repeat_n(' ', before));
        line.push_str(cell);
        if !cell.is_empty() {
            end = line.len();
        }
        line.extend(std::iter::repeat_n(' ', padding - before + 2));
    }
    line.truncate(end);
    line + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(header: Option<&str>, lines: &[&str]) -> String {
        let mut grid = Grid::new();
        if let Some(header) = header {
            grid.set_header(header);
        }
        let text: String = lines.iter().map(|line| grid.row(line)).collect();
        text + &grid.flush()
    }

    #[test]
    fn text_is_aligned_to_the_left_and_numbers_to_the_right() {
        assert_eq!(
            table(Some("name,n,note"), &["\"Pen, blue\",-2.5,", "東京,100,\"a \"\"b\"\"\""]),
            "name          n  note\n---------  ----  -----\nPen, blue  -2.5\n東京        100  a \"b\"\n"
        );
    }

    #[test]
    fn rows_without_names_may_differ_in_length() {
        assert_eq!(table(None, &["a", "", "\"\"", "bb,c"]), "a\n\n\nbb  c\n");
        assert_eq!(table(None, &[]), "");
    }

    #[test]
    fn control_characters_cannot_forge_rows_or_reach_the_terminal() {
        assert_eq!(
            table(Some("\u{9b}"), &["\"a\nb\r\t\u{1b}[2J\u{202e}\""]).lines().step_by(2).collect::<Vec<_>>(),
            [r"\u{9b}", r"a\nb\u{d}\t\u{1b}[2J\u{202e}"]
        );
    }

    #[test]
    fn a_long_value_is_complete_and_does_not_widen_other_rows() {
        let long = "x".repeat(100_000);
        let expected = format!("{long}  a\n{:<COLUMN_WIDTH_MAX$}  b\n", "y");
        assert_eq!(table(None, &[&format!("{long},a"), "y,b"]), expected);
    }

    #[test]
    fn a_large_result_is_printed_before_it_ends() {
        let mut grid = Grid::new();
        grid.set_header("a,b");
        assert_eq!(grid.row("xx,y"), "");
        assert_eq!(grid.row(&format!("x,{}", "y".repeat(MEASURED_BYTES_MAX))).lines().count(), 4);
        assert_eq!(grid.row("x,y,z"), format!("x   {:<COLUMN_WIDTH_MAX$}  z\n", "y"));
        assert_eq!(grid.flush(), "");
    }
}
