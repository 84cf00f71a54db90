//! The built-in datatypes, those of DTD compatibility, and those of XML Schema 1.0. Values are parsed as by `cast as`.

use super::markup::{Markup, is_uri};
use crate::error::SchemaError;
use crate::limits::DIGITS_MAX;
use crate::patterns::{ADVICE, Patterns};
use crate::xsd::long_patterns::split;
use phoenixmldb_xdm::atomic::compare::{Comparison, Op, deep_equal, value_compare};
use phoenixmldb_xdm::atomic::{Duration, NANOS, Prefixes};
use phoenixmldb_xdm::{Atomic, AtomicType};
use phoenixmldb_xquery::functions::regex::translate_facet;
use regex::Regex;
use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

pub(super) const XSD_LIBRARY: &str = "http://www.w3.org/2001/XMLSchema-datatypes";
const DTD_LIBRARY: &str = "http://relaxng.org/ns/compatibility/datatypes/1.0";

/// The data model has these beyond XML Schema 1.0.
const LATER_TYPES: [&str; 7] =
    ["anyAtomicType", "untypedAtomic", "numeric", "error", "dateTimeStamp", "dayTimeDuration", "yearMonthDuration"];

/// Two durations are ordered if they are from the start of each of these years and months (XML Schema 1.0, part 2, section 3.2.6.2).
const DURATION_STARTS: [[i128; 2]; 4] = [[1696, 9], [1697, 2], [1903, 3], [1903, 7]];

enum Facet {
    Length(Op, usize),
    TotalDigits(usize),
    FractionDigits(usize),
    Bound(Op, Atomic),
    /// A large pattern is split into several, which must all match.
    Pattern(Arc<[Regex]>),
    Equal(Atomic),
}

/// What a `data` or a `value` pattern accepts.
pub(super) struct Datatype {
    pub(super) item_type: AtomicType,
    is_list: bool,
    facets: Vec<Facet>,
    /// The only text that it accepts, with normalized whitespace.
    only_text: Option<String>,
    pub(super) description: String,
}

/// The regular expressions of a schema, which often repeats them.
#[derive(Default)]
pub(super) struct Expressions {
    compiled: HashMap<String, Arc<[Regex]>>,
    size: Patterns,
}

impl Expressions {
    fn compile(&mut self, at: &Markup, pattern: &str) -> Result<Arc<[Regex]>, SchemaError> {
        if let Some(known) = self.compiled.get(pattern) {
            return Ok(known.clone());
        }
        let too_large = |message: String| at.element.error(SchemaError::LIMIT, message);
        let whole = translate_facet(pattern).map_err(|error| at.element.invalid(error))?;
        let parts = match split(&whole) {
            Some(split) => {
                self.size.add_length(&split.length).map(|()| vec![split.shape, split.length]).map_err(too_large)?
            }
            None => vec![whole],
        };
        self.size.add(&parts[0]).map_err(too_large)?;
        let compiled: Result<Arc<[Regex]>, _> = parts.iter().map(|part| Regex::new(&format!("^(?:{part})$"))).collect();
        let compiled = compiled.map_err(|_| too_large(format!("the pattern is too large; {ADVICE}")))?;
        self.compiled.insert(pattern.to_owned(), compiled.clone());
        Ok(compiled)
    }
}

/// In nanoseconds. Years are counted from March, so that a leap day is the last one.
fn end_of(duration: &Duration, [year, month]: [i128; 2]) -> i128 {
    let months = year * 12 + month - 3 + i128::from(duration.months);
    let years = months.div_euclid(12);
    let leap_days = years.div_euclid(4) - years.div_euclid(100) + years.div_euclid(400);
    let days = years * 365 + leap_days + (153 * months.rem_euclid(12) + 2) / 5;
    days * 86_400 * i128::from(NANOS) + duration.total_nanos()
}

/// Queries do not order partial dates and general durations. Values without a time zone are taken as UTC.
fn compare(op: Op, value: &Atomic, bound: &Atomic) -> bool {
    if let (Atomic::Duration(value), Atomic::Duration(bound)) = (value, bound) {
        return DURATION_STARTS
            .into_iter()
            .all(|start| op.holds(Some(end_of(value, start).cmp(&end_of(bound, start)))));
    }
    let [value, bound] = [value, bound].map(|each| match each {
        Atomic::GYear(at) | Atomic::GYearMonth(at) | Atomic::GMonth(at) | Atomic::GMonthDay(at) | Atomic::GDay(at) => {
            Atomic::Date(*at)
        }
        other => other.clone(),
    });
    value_compare(op, &value, &bound, &Comparison::default()).unwrap_or(false)
}

/// The significant digits of a decimal number before and after its point.
fn digits(text: &str) -> [usize; 2] {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    [whole.trim_start_matches(['+', '-', '0']).len(), fraction.trim_end_matches('0').len()]
}

impl Datatype {
    fn named(at: &Markup, library: &str, name: &str) -> Result<Self, SchemaError> {
        let item = match (library, name) {
            (XSD_LIBRARY | DTD_LIBRARY, "IDREFS") => "IDREF",
            (XSD_LIBRARY, "NMTOKENS") => "NMTOKEN",
            (XSD_LIBRARY, "ENTITIES") => "ENTITY",
            (XSD_LIBRARY, "NOTATION") => "QName",
            ("", "string" | "token") | (DTD_LIBRARY, "ID" | "IDREF") | (XSD_LIBRARY, _) => name,
            ("" | DTD_LIBRARY, _) => {
                return Err(at.element.invalid(format!(
                    "the datatype {name} is not in this library; set datatypeLibrary to {XSD_LIBRARY}"
                )));
            }
            _ => {
                let message = format!("the datatype library {library} is not supported; use {XSD_LIBRARY}");
                return Err(at.element.error(SchemaError::UNSUPPORTED, message));
            }
        };
        let item_type = AtomicType::from_local_name(item).filter(|_| !LATER_TYPES.contains(&item));
        Ok(Self {
            item_type: item_type.ok_or_else(|| at.element.invalid(format!("XML Schema 1.0 has no datatype {name}")))?,
            is_list: name.ends_with('S'),
            facets: Vec::new(),
            only_text: None,
            description: format!("a value of type {name}"),
        })
    }

    pub(super) fn of_value(at: &Markup) -> Result<Self, SchemaError> {
        let mut datatype = match at.element.attribute("type") {
            Some(_) => Self::named(at, &at.library, at.ncname("type")?)?,
            None => Self::named(at, "", "token")?,
        };
        let text = datatype.normalized(at.text()?);
        match datatype.constant(at)? {
            Atomic::String(..) | Atomic::AnyUri(_) => datatype.only_text = Some(text.to_string()),
            value => datatype.facets.push(Facet::Equal(value)),
        }
        Ok(Self { description: format!("'{text}'"), ..datatype })
    }

    pub(super) fn of_data(
        at: &Markup,
        parameters: &[Markup],
        expressions: &mut Expressions,
    ) -> Result<Self, SchemaError> {
        let mut datatype = Self::named(at, &at.library, at.ncname("type")?)?;
        if at.library != XSD_LIBRARY && !parameters.is_empty() {
            return Err(at.element.invalid("only the datatypes of XML Schema have parameters"));
        }
        datatype.facets =
            parameters.iter().map(|parameter| datatype.facet(parameter, expressions)).collect::<Result<_, _>>()?;
        for (place, parameter) in parameters.iter().enumerate() {
            datatype.description.extend([
                if place == 0 { " with " } else { " and " },
                parameter.ncname("name")?,
                " ",
                parameter.text()?,
            ]);
        }
        Ok(datatype)
    }

    fn constant(&self, at: &Markup) -> Result<Atomic, SchemaError> {
        let text = self.normalized(at.text()?);
        let value = self.parse(&text, &|prefix| at.namespace_of(prefix));
        value.ok_or_else(|| at.element.invalid(format!("'{text}' is not {}", self.description)))
    }

    fn has_length(&self) -> bool {
        use AtomicType::{AnyUri, Base64Binary, HexBinary, QName, String};
        matches!(self.item_type.primitive(), String | AnyUri | QName | HexBinary | Base64Binary)
    }

    fn facet(&self, at: &Markup, expressions: &mut Expressions) -> Result<Facet, SchemaError> {
        let name = at.ncname("name")?;
        let text = at.text()?;
        let count = || {
            text.trim_ascii().parse::<usize>().map_err(|_| at.element.invalid(format!("{name} must be a whole number")))
        };
        let is_ordered = !self.has_length() && self.item_type != AtomicType::Boolean;
        let is_decimal = self.item_type.derives_from(AtomicType::Decimal);
        Ok(match name {
            "pattern" => Facet::Pattern(expressions.compile(at, text)?),
            "length" if self.has_length() => Facet::Length(Op::Eq, count()?),
            "minLength" if self.has_length() => Facet::Length(Op::Ge, count()?),
            "maxLength" if self.has_length() => Facet::Length(Op::Le, count()?),
            "totalDigits" if is_decimal => Facet::TotalDigits(count()?),
            "fractionDigits" if is_decimal => Facet::FractionDigits(count()?),
            "minInclusive" if is_ordered => Facet::Bound(Op::Ge, self.constant(at)?),
            "minExclusive" if is_ordered => Facet::Bound(Op::Gt, self.constant(at)?),
            "maxInclusive" if is_ordered => Facet::Bound(Op::Le, self.constant(at)?),
            "maxExclusive" if is_ordered => Facet::Bound(Op::Lt, self.constant(at)?),
            _ => {
                return Err(at.element.invalid(format!("the parameter {name} does not apply to {}", self.description)));
            }
        })
    }

    fn normalized<'t>(&self, text: &'t str) -> Cow<'t, str> {
        match self.item_type {
            AtomicType::String => text.into(),
            _ if !text.bytes().any(|byte| byte.is_ascii_whitespace()) => text.into(),
            AtomicType::NormalizedString => text.replace(['\t', '\n', '\r'], " ").into(),
            _ => String::from_iter(text.split_ascii_whitespace().flat_map(|word| [" ", word]).skip(1)).into(),
        }
    }

    /// The value of a normalized text; for a list, that of its last item.
    fn parse(&self, text: &str, prefixes: Prefixes<'_>) -> Option<Atomic> {
        let cast = |text: &str| Atomic::string(text).cast_as(self.item_type, prefixes).ok();
        match self.item_type {
            _ if self.is_list => text.split(' ').try_fold(None, |_, item| cast(item).map(Some))?,
            AtomicType::AnyUri => is_uri(text).then(|| Atomic::AnyUri(text.into())),
            AtomicType::String | AtomicType::NormalizedString | AtomicType::Token => Some(Atomic::string(text)),
            _ if !self.has_length() && (text.len() > DIGITS_MAX || text == "+INF") => None,
            _ => cast(text).filter(|value| {
                !matches!(value, Atomic::DateTime(at, _) | Atomic::Date(at) | Atomic::GYear(at) | Atomic::GYearMonth(at) if at.year == 0)
            }),
        }
    }

    /// How often [`Self::accepts`] reads a text.
    pub(super) fn passes(&self) -> usize {
        1 + self.facets.len()
    }

    pub(super) fn accepts(&self, text: &str, prefixes: Prefixes<'_>) -> bool {
        let text = self.normalized(text);
        if let Some(only) = &self.only_text {
            return *only == text;
        }
        let Some(value) = self.parse(&text, prefixes) else { return false };
        self.facets.iter().all(|facet| match facet {
            Facet::Length(op, bound) => {
                let length = match &value {
                    Atomic::Base64Binary(bytes) | Atomic::HexBinary(bytes) => bytes.len(),
                    _ if self.is_list => text.split(' ').count(),
                    _ => text.chars().count(),
                };
                op.holds(Some(length.cmp(bound)))
            }
            Facet::TotalDigits(most) => digits(&text).iter().sum::<usize>() <= *most,
            Facet::FractionDigits(most) => digits(&text)[1] <= *most,
            Facet::Bound(op, bound) => compare(*op, &value, bound),
            Facet::Pattern(parts) => parts.iter().all(|part| part.is_match(&text)),
            Facet::Equal(only) => {
                // A time without a zone equals no time with one.
                [0, 1]
                    .into_iter()
                    .all(|implicit_zone| deep_equal(&value, only, &Comparison { implicit_zone, collation: None }))
            }
        })
    }
}
