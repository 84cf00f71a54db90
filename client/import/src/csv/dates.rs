//! Dates and times as spreadsheets and people write them, rewritten in the form that XQuery can cast and sort.

use crate::csv::numbers::narrow;
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use std::ops::RangeInclusive;

/// No longer cell is tried as a date, in bytes.
const DATE_BYTES_MAX: usize = 64;

/// In English, German, French, Spanish, Italian, Portuguese and Dutch.
const MONTHS: [&str; 12] = [
    "january januar jänner janvier enero gennaio janeiro januari",
    "february februar février febrero febbraio fevereiro februari",
    "march märz mrz mars marzo março maart mrt",
    "april avril abril aprile",
    "may mai mayo maggio maio mei",
    "june juni juin junio giugno junho",
    "july juli juillet julio luglio julho",
    "august août agosto augustus",
    "september septembre septiembre settembre setembro",
    "october oktober octobre octubre ottobre outubro",
    "november novembre noviembre novembro",
    "december dezember décembre diciembre dicembre dezembro",
];
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday \
    montag dienstag mittwoch donnerstag freitag samstag sonntag";
const FILLERS: [&str; 8] = ["st", "nd", "rd", "th", "er", "of", "de", "at"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(clippy::enum_variant_names)] // `Order::Day` would not say where the day goes.
pub(crate) enum Order {
    DayFirst,
    MonthFirst,
    YearFirst,
}

impl Order {
    pub(super) const ALL: [Self; 3] = [Self::DayFirst, Self::MonthFirst, Self::YearFirst];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::DayFirst => "dmy",
            Self::MonthFirst => "mdy",
            Self::YearFirst => "ymd",
        }
    }
}

/// The value of `--date-format`.
#[derive(Clone, Debug)]
pub struct DateFormat {
    /// The text that the format was parsed from.
    pub written: String,
    /// `None` leaves dates as they are.
    pub(super) order: Option<Order>,
    /// Whether eight digits without separators are a date.
    pub(super) is_compact: bool,
}

impl DateFormat {
    /// Takes the order from any pattern, such as `dmy`, `DD.MM.YYYY` or `%d/%m/%Y`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let pattern = text.to_ascii_lowercase();
        let mut letters = String::new();
        for letter in pattern.replace("%b", "m").replace("%e", "d").chars() {
            if "dmy".contains(letter) && !letters.contains(letter) {
                letters.push(letter);
            }
        }
        let order = Order::ALL.into_iter().find(|order| order.name() == letters);
        if order.is_none() && pattern != "none" {
            return Err("expected dmy, mdy, ymd, a pattern such as DD.MM.YYYY, or none".to_owned());
        }
        let is_compact = order.is_some() && pattern.len() > 3 && pattern.chars().all(|c| "dmy%".contains(c));
        Ok(Self { written: text.to_owned(), order, is_compact })
    }
}

/// What a cell is under each order of day, month and year.
pub(super) struct Readings {
    dates: [Option<Date>; 3],
    /// Empty, or in the form `T10:30:00Z`.
    time: String,
    pub(super) has_century: bool,
    /// The century is missing, or the cell may be a version, so that only the user can call it a date.
    pub(super) is_doubtful: bool,
}

impl Readings {
    pub(super) fn fits(&self, order: Order) -> bool {
        self.dates[order as usize].is_some()
    }

    /// Whether the cell is the same date under every order, as one with a month name is.
    pub(super) fn is_self_evident(&self) -> bool {
        self.dates.iter().all(|date| *date == self.dates[0])
    }

    /// The length of the time, if the cell has one that is written as UTC.
    pub(super) fn utc_time_bytes(&self) -> Option<usize> {
        self.time.ends_with('Z').then_some(self.time.len())
    }

    /// The cell in the form of ISO 8601, if all of these orders that fit it agree.
    pub(super) fn iso(&self, orders: &[Order]) -> Option<String> {
        let mut dates = orders.iter().filter_map(|order| self.dates[*order as usize]);
        let first = dates.next()?;
        dates.all(|date| date == first).then(|| format!("{first}{}", self.time))
    }
}

fn digits(text: &str, lengths: RangeInclusive<usize>) -> Option<i8> {
    let is_valid = lengths.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_valid)
}

fn zone(text: &str) -> Option<String> {
    let offset = ["utc", "gmt", "z"].iter().find_map(|name| text.strip_prefix(name)).unwrap_or(text);
    if offset.is_empty() {
        return Some(if text.is_empty() { "" } else { "Z" }.to_owned());
    }
    let (sign, amount) = offset.split_at_checked(1).filter(|(sign, _)| matches!(*sign, "+" | "-"))?;
    let (hours, minutes) = amount.split_once(':').or_else(|| amount.split_at_checked(2))?;
    let hours = digits(hours, 1..=2).filter(|hours| *hours <= 14)?;
    let minutes = if minutes.is_empty() { 0 } else { digits(minutes, 2..=2).filter(|minutes| *minutes < 60)? };
    Some(format!("{sign}{hours:02}:{minutes:02}"))
}

fn time(text: &str) -> Option<String> {
    let (clock, rest) = text.split_at(text.find(|c| !matches!(c, '0'..='9' | ':' | '.')).unwrap_or(text.len()));
    let (clock, fraction) = clock.split_at(clock.find('.').unwrap_or(clock.len()));
    let (hour, minute, second) = match clock.split(':').collect::<Vec<_>>()[..] {
        [hour, minute] if fraction.is_empty() => (hour, minute, "00"),
        [hour, minute, second] if fraction != "." && fraction.matches('.').count() < 2 && !fraction.contains(':') => {
            (hour, minute, second)
        }
        _ => return None,
    };
    let mut hour = digits(hour, 1..=2)?;
    let mut rest = rest.trim_start();
    for (half, hours) in [("am", 0), ("a.m.", 0), ("pm", 12), ("p.m.", 12)] {
        if let Some(after) = rest.strip_prefix(half).filter(|_| (1..=12).contains(&hour)) {
            hour = hour % 12 + hours;
            rest = after.trim_start();
        }
    }
    let time = Time::new(hour, digits(minute, 2..=2)?, digits(second, 2..=2)?, 0).ok()?;
    Some(format!("T{time}{fraction}{}", zone(rest)?))
}

/// Whether a word is one of these names, or at least its first three letters.
fn abbreviates(word: &str, names: &str) -> bool {
    word.chars().count() >= 3 && names.split(' ').any(|name| name.starts_with(word))
}

fn month_named(word: &str) -> Option<i8> {
    let mut months = (1..).zip(MONTHS).filter(|(_, names)| abbreviates(word, names)).map(|(month, _)| month);
    months.next().filter(|_| months.next().is_none())
}

/// The numbers of a date, and the month if it is named. `None` if the text has any other word.
fn parts(text: &str) -> Option<(Vec<&str>, Option<i8>)> {
    let mut numbers = Vec::new();
    let mut month = None;
    for mut rest in text.split([' ', '/', '.', '-', ',', '年', '月', '日', '년', '월', '일']) {
        while !rest.is_empty() {
            let is_number = rest.starts_with(|c: char| c.is_ascii_digit());
            let (part, after) =
                rest.split_at(rest.find(|c: char| c.is_ascii_digit() != is_number).unwrap_or(rest.len()));
            rest = after;
            if is_number {
                numbers.push(part);
            } else if let Some(named) = month_named(part).filter(|_| month.is_none()) {
                month = Some(named);
            } else if !FILLERS.contains(&part) && !abbreviates(part, WEEKDAYS) {
                return None;
            }
        }
    }
    Some((numbers, month))
}

/// Whether three numbers are joined as in a date, and not as in a list, a range or an amount.
fn has_date_separators(text: &str) -> bool {
    let joins = |separator: char| {
        let mut numbers = text.split(separator).map(str::trim);
        numbers.clone().count() == 3 && numbers.all(|part| part.ends_with(|c: char| c.is_ascii_digit()))
    };
    (text.starts_with(char::is_alphanumeric) && ['/', '.', '-'].into_iter().any(joins)) || text.contains(['年', '년'])
}

fn date(year: &str, month: Option<i8>, day: &str) -> Option<Date> {
    let year = match (year.len(), year.parse::<i16>().ok()?) {
        (2, year @ 0..50) => 2000 + year,
        (2, year) => 1900 + year,
        (4, year @ 1000..) => year,
        _ => return None,
    };
    Date::new(year, month?, digits(day, 1..=2)?).ok()
}

/// `None` unless the cell is a valid date under some order. `format` is what the user has specified.
pub(super) fn readings(cell: &str, format: Option<&DateFormat>) -> Option<Readings> {
    if cell.len() > DATE_BYTES_MAX || !cell.chars().any(char::is_numeric) {
        return None;
    }
    let text = narrow(cell).to_lowercase().replace(char::is_whitespace, " ");
    let (day, time) = match text.find(':') {
        Some(colon) => {
            let before = text[..colon].trim_end_matches(|c: char| c.is_ascii_digit());
            (before.strip_suffix([' ', 't'])?, time(&text[before.len()..])?)
        }
        None => (text.as_str(), String::new()),
    };
    let day = day.trim_end_matches([' ', ',', '.']);
    let order = format.and_then(|format| format.order);
    let (mut numbers, named_month) = parts(day)?;
    if let [all] = numbers[..]
        && all.len() == 8
        && all == day
        && format.is_some_and(|format| format.is_compact)
    {
        let [first, second] = if order == Some(Order::YearFirst) { [4, 6] } else { [2, 4] };
        numbers = vec![&all[..first], &all[first..second], &all[second..]];
    } else if named_month.is_none() && !has_date_separators(day) {
        return None;
    }
    let month = |number: &str| digits(number, 1..=2);
    let dates = match (&numbers[..], named_month) {
        (&[first, last], Some(_)) if first.len() == 4 || (order == Some(Order::YearFirst) && last.len() < 4) => {
            [date(first, named_month, last); 3]
        }
        (&[first, last], Some(_)) => [date(last, named_month, first); 3],
        (&[first, second, last], None) if first.len() == 4 => [date(first, month(second), last); 3],
        (&[first, second, last], None) => {
            [date(last, month(second), first), date(last, month(first), second), date(first, month(second), last)]
        }
        _ => return None,
    };
    let has_century = numbers.iter().any(|number| number.len() == 4);
    dates.iter().flatten().next()?;
    let is_padded = numbers.iter().all(|number| number.len() > 1);
    let is_dotted = named_month.is_none() && day.contains('.') && !day.contains(' ') && time.is_empty();
    let is_doubtful = !has_century || (is_dotted && numbers[0].len() == 4 && !is_padded);
    Some(Readings { dates, time, has_century, is_doubtful })
}

/// A time of [`Readings::iso`] in UTC, written with this `zone`, so that it sorts among those with other offsets. `None`: it
/// has no offset.
pub(super) fn in_utc(iso: &str, zone: &str) -> Option<String> {
    let (local, rest) = iso.split_at_checked("2026-11-25T14:05:06".len())?;
    let (fraction, offset) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let number =
        |digits: std::ops::Range<usize>| offset.get(digits).and_then(|text| text.parse::<i64>().ok()).unwrap_or(0);
    let minutes = (number(1..3) * 60 + number(4..6)) * if offset.starts_with('-') { -1 } else { 1 };
    let utc = local.parse::<DateTime>().ok()?.checked_sub(SignedDuration::from_mins(minutes)).ok()?;
    Some(format!("{utc}{fraction}{zone}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn iso(cell: &str) -> Option<String> {
        readings(cell, None).filter(|readings| !readings.is_doubtful)?.iso(&Order::ALL)
    }

    #[test]
    fn unambiguous_spellings_give_the_same_date() {
        let cells = "2026-11-25|25/11/2026|11/25/2026|25.11.2026|25. 11. 2026|25-11-2026|2026/11/25|2026.11.25|\
            25 Nov 2026|25NOV2026|November 25th, 2026|Wed, 25 Nov. 2026|25 de noviembre de 2026|2026-Nov-25|\
            2026年11月25日|２０２６／１１／２５";
        for cell in cells.split('|') {
            assert_eq!(iso(cell).as_deref(), Some("2026-11-25"), "{cell}");
        }
    }

    #[test]
    fn times_keep_their_fraction_and_offset() {
        for (cell, expected) in [
            ("11/25/2026 2:05 PM", "2026-11-25T14:05:00"),
            ("11/25/2026, 12:00:01 am", "2026-11-25T00:00:01"),
            ("2026-11-25 14:05:06.120+01", "2026-11-25T14:05:06.120+01:00"),
            ("2026-11-25T14:05:06-05:30", "2026-11-25T14:05:06-05:30"),
            ("Wed, 25 Nov 2026 14:05:06 GMT", "2026-11-25T14:05:06Z"),
        ] {
            assert_eq!(iso(cell).as_deref(), Some(expected));
        }
    }

    #[test]
    fn doubtful_dates_and_other_text_are_not_converted() {
        let cells = "03/04/2026|11/25/26|14-Mar-25|1.2.26|10-20-10|SET-10-12|2024.1.2|31/02/2026|20261125|1,2,2026|25 11 2026|Mar 2026|\
            due 25/11/2026|25/11/2026 25:00|25/11/2026 10:00 CET|10:30|4 jui 2026|555-12-1234|é:1|-25/11/2026";
        for cell in cells.split('|') {
            assert_eq!(iso(cell), None, "{cell}");
        }
    }

    #[test]
    fn a_format_settles_the_order() {
        for (pattern, cell) in [("dmy", "3.4.26"), ("MM/DD/YYYY", "4/3/2026"), ("%Y%m%d", "20260403")] {
            let format = DateFormat::parse(pattern).unwrap();
            let date = readings(cell, Some(&format)).unwrap().iso(&[format.order.unwrap()]);
            assert_eq!(date.as_deref(), Some("2026-04-03"), "{pattern}");
        }
        assert!(DateFormat::parse("iso").is_err());
    }
}
