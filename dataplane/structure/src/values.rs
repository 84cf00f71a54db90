//! The types, ranges and frequent values of the nodes on one path.

use crate::frequent::{Frequent, Ranking};
use crate::histogram::{Bucket, Histogram};
use crate::limits::VALUE_BYTES_MAX;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::dates::MomentKind;
use phoenixmldb_xdm::atomic::{Moment, parse_double};
use serde::{Deserialize, Serialize};
use std::cmp::{Ordering, Reverse};

/// What a node contains, as far as the markup tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Content {
    /// The text of an attribute, or of an XML element without child elements.
    Untyped,
    Elements,
    Object,
    Array,
    Null,
    String,
    Number,
    Boolean,
}

impl Content {
    pub const ALL: [Self; 8] = [
        Self::Untyped,
        Self::Elements,
        Self::Object,
        Self::Array,
        Self::Null,
        Self::String,
        Self::Number,
        Self::Boolean,
    ];

    /// What is assumed of an element until a child or a JSON type says otherwise. `root` is its name if it is a root element.
    #[must_use]
    pub fn of_element(is_json: bool, root: Option<&QName>) -> Self {
        match root {
            _ if !is_json => Self::Untyped,
            Some(name) => Self::of_json_type(&name.local),
            None => Self::String,
        }
    }

    #[must_use]
    pub fn of_parent(is_json: bool, child: &QName) -> Self {
        match (is_json, child.local.as_str()) {
            (false, _) => Self::Elements,
            (true, "_") => Self::Array,
            (true, _) => Self::Object,
        }
    }

    /// Whether an attribute in a JSON document gives the type of its element. It is then not described as a path.
    #[must_use]
    pub fn is_json_type(attribute: &QName) -> bool {
        attribute.local == "type" && attribute.uri.is_empty()
    }

    #[must_use]
    pub fn of_json_type(value: &str) -> Self {
        match value {
            "map" => Self::Object,
            "array" => Self::Array,
            "null" => Self::Null,
            "number" => Self::Number,
            "boolean" => Self::Boolean,
            _ => Self::String,
        }
    }

    #[must_use]
    pub const fn has_text(self) -> bool {
        matches!(self, Self::Untyped | Self::String | Self::Number | Self::Boolean)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Elements,
    Object,
    Array,
    String,
    Integer,
    Number,
    Boolean,
    Date,
    DateTime,
    Null,
    Empty,
}

/// In the order of [`Type`].
const TYPE_NAMES: [&str; 11] =
    ["elements", "object", "array", "string", "integer", "number", "boolean", "date", "dateTime", "null", "empty"];

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn finite(text: &str) -> Option<f64> {
    let may_be_number = text.starts_with(|first: char| first.is_ascii_digit() || matches!(first, '-' | '+' | '.'));
    may_be_number.then(|| parse_double(text))?.filter(|number| number.is_finite())
}

/// Recognizes only years of four digits, which the histogram takes from the text.
fn moment_of(text: &str) -> Option<(Type, Moment)> {
    let [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, rest @ ..] = text.as_bytes() else { return None };
    let (found, kind) =
        if rest.starts_with(b"T") { (Type::DateTime, MomentKind::DateTime) } else { (Type::Date, MomentKind::Date) };
    Some((found, Moment::parse(kind, text.trim_ascii_end()).ok()?))
}

/// `text` is trimmed, and `None` if it is too long. Dates are strings here.
fn type_of(content: Content, text: Option<&str>) -> Type {
    match (content, text) {
        (Content::Elements, _) => Type::Elements,
        (Content::Object, _) => Type::Object,
        (Content::Array, _) => Type::Array,
        (Content::Null, _) => Type::Null,
        (Content::Boolean, _) | (Content::Untyped, Some("true" | "false")) => Type::Boolean,
        (Content::Untyped | Content::String, None) => Type::String,
        (Content::Untyped | Content::String, Some("")) => Type::Empty,
        (Content::Untyped | Content::Number, Some(text)) if is_integer(text) => Type::Integer,
        (Content::Number, _) => Type::Number,
        (Content::Untyped, Some(text)) if finite(text).is_some() => Type::Number,
        (Content::Untyped | Content::String, Some(_)) => Type::String,
    }
}

/// The least or the greatest value. `number` is 0 for dates and strings.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Extreme {
    number: f64,
    text: String,
    /// Of a date, once it has been compared.
    #[serde(skip)]
    instant: Option<i128>,
}

/// Replaces an extreme by a value that lies on one `side` of it.
fn extend(extreme: &mut Option<Extreme>, side: Ordering, number: f64, text: &str) {
    if extreme.as_ref().is_none_or(|known| number.total_cmp(&known.number).then_with(|| text.cmp(&known.text)) == side)
    {
        *extreme = Some(Extreme { number, text: text.to_owned(), instant: None });
    }
}

fn instant_of(text: &str) -> i128 {
    moment_of(text).map_or(0, |(_, moment)| moment.instant(0))
}

/// The same for dates and times, whose offsets can give them another order than their text has.
fn extend_dates(extreme: &mut Option<Extreme>, side: Ordering, instant: i128, text: &str) {
    let is_beyond = |known: &mut Extreme| {
        let known_instant = *known.instant.get_or_insert_with(|| instant_of(&known.text));
        (instant, text).cmp(&(known_instant, &known.text)) == side
    };
    if extreme.as_mut().is_none_or(is_beyond) {
        *extreme = Some(Extreme { number: 0.0, text: text.to_owned(), instant: Some(instant) });
    }
}

/// Values that can be compared with each other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Scale {
    count: u64,
    min: Option<Extreme>,
    max: Option<Extreme>,
    histogram: Histogram,
}

impl Scale {
    fn add(&mut self, number: f64, text: &str, count: u64) {
        self.count += count;
        extend(&mut self.min, Ordering::Less, number, text);
        extend(&mut self.max, Ordering::Greater, number, text);
    }

    fn add_date(&mut self, instant: i128, text: &str, count: u64) {
        self.count += count;
        extend_dates(&mut self.min, Ordering::Less, instant, text);
        extend_dates(&mut self.max, Ordering::Greater, instant, text);
    }

    fn merge(&mut self, other: Self, has_dates: bool) {
        self.count += other.count;
        for Extreme { number, text, .. } in other.min.into_iter().chain(other.max) {
            if has_dates { self.add_date(instant_of(&text), &text, 0) } else { self.add(number, &text, 0) }
        }
        self.histogram.merge(other.histogram);
    }
}

/// The range of the numbers, dates or strings on a path, whichever are most.
#[derive(Clone, PartialEq, Debug)]
pub struct ValueRange {
    /// `number`, `date` or `string`.
    pub of: &'static str,
    pub min: String,
    pub max: String,
    /// Of the numbers, or of the years of the dates.
    pub histogram: Vec<Bucket>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Values {
    types: [u64; TYPE_NAMES.len()],
    pub(crate) long: u64,
    /// How many values `frequent` has been given.
    examined: u64,
    frequent: Frequent,
    numbers: Scale,
    dates: Scale,
    strings: Scale,
}

impl Values {
    /// Returns the offset from UTC, in minutes, if the value is a date and time.
    pub(crate) fn add(&mut self, content: Content, text: Option<&str>, count: u64) -> Option<i16> {
        let text = text.filter(|text| content.has_text() && text.len() <= VALUE_BYTES_MAX);
        let trimmed = text.map(|text| if content == Content::Untyped { text.trim_ascii() } else { text });
        let found = type_of(content, trimmed);
        let date = trimmed.filter(|_| found == Type::String).and_then(moment_of);
        let found = date.map_or(found, |(found, _)| found);
        self.types[found as usize] += count;
        let Some((text, trimmed)) = text.zip(trimmed) else {
            self.long += if content.has_text() { count } else { 0 };
            return None;
        };
        match found {
            Type::Elements | Type::Object | Type::Array | Type::Null | Type::Empty => return None,
            Type::Boolean => {}
            Type::String => self.strings.add(0.0, trimmed, count),
            Type::Integer | Type::Number => {
                if let Some(number) = finite(trimmed) {
                    self.numbers.add(number, trimmed, count);
                    self.numbers.histogram.add(number, count);
                }
            }
            Type::Date | Type::DateTime => {
                self.dates.add_date(date?.1.instant(0), trimmed, count);
                self.dates.histogram.add(trimmed.get(..4).and_then(finite).unwrap_or(0.0), count);
            }
        }
        self.examined += count;
        // Not trimmed, so that a query that compares with the value finds as many nodes.
        self.frequent.add(text, count);
        date.filter(|_| found == Type::DateTime).map(|(_, moment)| moment.zone.unwrap_or(0))
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.types.iter_mut().zip(other.types).for_each(|(own, theirs)| *own += theirs);
        self.long += other.long;
        self.examined += other.examined;
        self.frequent.merge(other.frequent);
        self.numbers.merge(other.numbers, false);
        self.dates.merge(other.dates, true);
        self.strings.merge(other.strings, false);
    }

    pub(crate) fn count(&self) -> u64 {
        self.types.iter().sum()
    }

    pub(crate) const fn has_json_containers(&self) -> bool {
        self.types[Type::Object as usize] + self.types[Type::Array as usize] > 0
    }

    /// The most frequent first.
    pub(crate) fn types(&self) -> Vec<(&'static str, u64)> {
        let mut types = Vec::from_iter(TYPE_NAMES.into_iter().zip(self.types).filter(|(_, count)| *count > 0));
        types.sort_by_key(|(_, count)| Reverse(*count));
        types
    }

    pub(crate) fn ranking(&self) -> Ranking {
        self.frequent.ranking(self.examined)
    }

    pub(crate) fn range(&self) -> Option<ValueRange> {
        let scales = [("string", &self.strings), ("date", &self.dates), ("number", &self.numbers)];
        let (of, scale) = scales.into_iter().max_by_key(|(_, scale)| scale.count)?;
        let histogram = scale.histogram.buckets(of == "date" || self.types[Type::Number as usize] == 0);
        Some(ValueRange { of, min: scale.min.clone()?.text, max: scale.max.clone()?.text, histogram })
    }
}
