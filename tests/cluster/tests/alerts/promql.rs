//! Reads the part of PromQL that our alerts and our dashboard use, and evaluates it over the metrics of one moment.
//!
//! So alerts can be tested where no Prometheus is installed. Functions over a period, such as `rate`, are read but not
//! evaluated.

use std::collections::{BTreeMap, BTreeSet};

/// The labels of a series, by name.
pub type Labels = BTreeMap<String, String>;

/// The values of some series, each with its labels.
pub type Vector = Vec<(Labels, f64)>;

#[derive(Clone, PartialEq, Debug)]
pub enum Expr {
    Number(f64),
    Selector(Selector),
    Call { function: String, arguments: Vec<Expr> },
    Aggregation { operator: String, by: Vec<String>, argument: Box<Expr> },
    Binary { operator: String, on: Option<Vec<String>>, sides: Box<(Expr, Expr)> },
}

#[derive(Clone, PartialEq, Debug)]
pub struct Selector {
    pub metric: String,
    /// Label, operator and value.
    pub matchers: Vec<(String, String, String)>,
    /// Whether it selects a period instead of a moment, as in `[5m]`.
    pub is_range: bool,
}

const AGGREGATIONS: [&str; 4] = ["sum", "min", "max", "count"];
const FUNCTIONS: [&str; 6] = ["abs", "absent", "rate", "increase", "histogram_quantile", "time"];
const COMPARISONS: [&str; 6] = ["==", "!=", "<=", ">=", "<", ">"];

/// Binary operators. Those that bind more tightly come later.
const OPERATORS: [&[&str]; 5] = [&["or"], &["and", "unless"], &COMPARISONS, &["+", "-"], &["*", "/"]];

/// Splits an expression into names, numbers, texts in quotes, and signs.
fn tokens(mut text: &str) -> Result<Vec<&str>, String> {
    let mut found = Vec::new();
    while let Some(first) = text.chars().next() {
        let is_word = |c: char| c.is_ascii_alphanumeric() || "_:.".contains(c);
        let length = match first {
            '"' => text[1..].find('"').ok_or("a text has no end")? + 2,
            c if is_word(c) => text.find(|c| !is_word(c)).unwrap_or(text.len()),
            _ if ["==", "!=", "<=", ">=", "=~", "!~"].iter().any(|sign| text.starts_with(sign)) => 2,
            c => c.len_utf8(),
        };
        if !first.is_whitespace() {
            found.push(&text[..length]);
        }
        text = &text[length..];
    }
    Ok(found)
}

/// The tokens that are still to be read.
struct Parser<'a>(std::iter::Peekable<std::vec::IntoIter<&'a str>>);

/// Reads an expression. The error says what is wrong with it.
pub fn parse(text: &str) -> Result<Expr, String> {
    let mut parser = Parser(tokens(text)?.into_iter().peekable());
    let expr = parser.binary(0)?;
    match parser.0.next() {
        None => Ok(expr),
        Some(rest) => Err(format!("{rest:?} is not expected")),
    }
}

impl<'a> Parser<'a> {
    fn next(&mut self) -> Result<&'a str, String> {
        self.0.next().ok_or_else(|| "the expression has no end".to_owned())
    }

    fn accept(&mut self, token: &str) -> bool {
        self.0.next_if(|next| *next == token).is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        let next = self.next()?;
        if next == token { Ok(()) } else { Err(format!("{next:?} stands in place of {token:?}")) }
    }

    /// Reads what stands between an opening sign, which is read already, and `end`, separated by commas.
    fn list<T>(&mut self, end: &str, read: impl Fn(&mut Self) -> Result<T, String>) -> Result<Vec<T>, String> {
        let mut found = Vec::new();
        while !self.accept(end) {
            if !found.is_empty() {
                self.expect(",")?;
            }
            found.push(read(self)?);
        }
        Ok(found)
    }

    /// Reads `(label, label)` behind a word such as `by`; `None` without that word.
    fn labels(&mut self, word: &str) -> Result<Option<Vec<String>>, String> {
        if !self.accept(word) {
            return Ok(None);
        }
        self.expect("(")?;
        self.list(")", Self::name).map(Some)
    }

    fn name(&mut self) -> Result<String, String> {
        let next = self.next()?;
        let is_name = next.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
        if is_name { Ok(next.to_owned()) } else { Err(format!("{next:?} is no name")) }
    }

    fn binary(&mut self, level: usize) -> Result<Expr, String> {
        let Some(operators) = OPERATORS.get(level) else { return self.operand() };
        let mut left = self.binary(level + 1)?;
        while let Some(operator) = self.0.next_if(|next| operators.contains(next)) {
            let on = self.labels("on")?;
            let sides = Box::new((left, self.binary(level + 1)?));
            left = Expr::Binary { operator: operator.to_owned(), on, sides };
        }
        Ok(left)
    }

    fn operand(&mut self) -> Result<Expr, String> {
        if self.accept("(") {
            let inner = self.binary(0)?;
            return self.expect(")").map(|()| inner);
        }
        if self.0.peek().is_some_and(|next| next.starts_with(|c: char| c.is_ascii_digit())) {
            let number = self.next()?;
            return number.parse().map(Expr::Number).map_err(|_| format!("{number:?} is no number"));
        }
        let name = self.name()?;
        if AGGREGATIONS.contains(&name.as_str()) {
            let by = self.labels("by")?.unwrap_or_default();
            self.expect("(")?;
            let argument = Box::new(self.binary(0)?);
            self.expect(")")?;
            return Ok(Expr::Aggregation { operator: name, by, argument });
        }
        if self.accept("(") {
            let arguments = self.list(")", |parser| parser.binary(0))?;
            let is_known = FUNCTIONS.contains(&name.as_str());
            return if is_known {
                Ok(Expr::Call { function: name, arguments })
            } else {
                Err(format!("{name}() is not known"))
            };
        }
        let matcher = |parser: &mut Self| {
            let (label, operator, value) = (parser.name()?, parser.next()?, parser.next()?);
            let is_text = value.len() >= 2 && value.starts_with('"');
            let is_matcher = ["=", "!=", "=~", "!~"].contains(&operator) && is_text;
            let parts = || (label.clone(), operator.to_owned(), value.trim_matches('"').to_owned());
            is_matcher.then(parts).ok_or_else(|| format!("{label} {operator} {value} selects nothing"))
        };
        let matchers = if self.accept("{") { self.list("}", matcher)? } else { Vec::new() };
        let is_range = self.accept("[");
        if is_range {
            let period = self.next()?;
            let number = period.strip_suffix(['s', 'm', 'h', 'd']).and_then(|number| number.parse::<u32>().ok());
            number.ok_or_else(|| format!("{period:?} is no period"))?;
            self.expect("]")?;
        }
        Ok(Expr::Selector(Selector { metric: name, matchers, is_range }))
    }
}

/// A metric's name, its labels and its value.
pub type Sample = (String, Labels, f64);

impl Selector {
    fn matches(&self, (metric, labels, _): &Sample) -> bool {
        let has = |(label, operator, value): &(String, String, String)| {
            let own = labels.get(label).map_or("", String::as_str);
            match operator.as_str() {
                "=" => own == value,
                "!=" => own != value,
                // Our patterns are lists of words.
                "=~" => value.split('|').any(|word| word == own),
                _ => value.split('|').all(|word| word != own),
            }
        };
        *metric == self.metric && self.matchers.iter().all(has)
    }
}

/// The labels by which two series belong together: those of `on`, or all.
fn key(labels: &Labels, on: Option<&Vec<String>>) -> Labels {
    let is_in = |label: &String| on.is_none_or(|on| on.contains(label));
    labels.iter().filter(|(label, _)| is_in(label)).map(|(label, value)| (label.clone(), value.clone())).collect()
}

fn arithmetic(operator: &str, left: f64, right: f64) -> Option<f64> {
    let holds = |holds: bool| holds.then_some(left);
    match operator {
        "+" => Some(left + right),
        "-" => Some(left - right),
        "*" => Some(left * right),
        "/" => Some(left / right),
        "==" => holds(left == right),
        "!=" => holds(left != right),
        "<=" => holds(left <= right),
        ">=" => holds(left >= right),
        "<" => holds(left < right),
        _ => holds(left > right),
    }
}

impl Expr {
    /// Whether it is one number without labels.
    fn is_number(&self) -> bool {
        match self {
            Self::Number(_) => true,
            Self::Binary { sides, .. } => sides.0.is_number() && sides.1.is_number(),
            Self::Call { function, .. } => function == "time",
            Self::Selector(_) | Self::Aggregation { .. } => false,
        }
    }

    /// The series for which the expression holds, with their values. The error names what needs a real Prometheus.
    pub fn evaluate(&self, samples: &[Sample]) -> Result<Vector, String> {
        match self {
            Self::Number(number) => Ok(vec![(Labels::new(), *number)]),
            Self::Selector(Selector { is_range: true, metric, .. }) => Err(format!("{metric} is needed over a period")),
            Self::Selector(selector) => {
                let found = samples.iter().filter(|sample| selector.matches(sample));
                Ok(found.map(|(_, labels, value)| (labels.clone(), *value)).collect())
            }
            // A test sets the clock with a sample named `time`.
            Self::Call { function, .. } if function == "time" => {
                let now = samples.iter().find(|sample| sample.0 == "time").map_or(0.0, |sample| sample.2);
                Ok(vec![(Labels::new(), now)])
            }
            Self::Call { function, arguments } => {
                let argument = arguments.first().ok_or("an argument is missing")?.evaluate(samples)?;
                match function.as_str() {
                    "abs" => Ok(argument.into_iter().map(|(labels, value)| (labels, value.abs())).collect()),
                    "absent" if argument.is_empty() => Ok(vec![(Labels::new(), 1.0)]),
                    "absent" => Ok(Vec::new()),
                    _ => Err(format!("{function} needs values over a period")),
                }
            }
            Self::Aggregation { operator, by, argument } => {
                let mut groups: BTreeMap<Labels, Vec<f64>> = BTreeMap::new();
                for (labels, value) in argument.evaluate(samples)? {
                    groups.entry(key(&labels, Some(by))).or_default().push(value);
                }
                let whole = |values: &Vec<f64>| match operator.as_str() {
                    "sum" => values.iter().sum(),
                    "min" => values.iter().copied().fold(f64::NAN, f64::min),
                    "max" => values.iter().copied().fold(f64::NAN, f64::max),
                    _ => values.len() as f64,
                };
                Ok(groups.iter().map(|(labels, values)| (labels.clone(), whole(values))).collect())
            }
            Self::Binary { operator, on, sides } => {
                if sides.0.is_number() && !sides.1.is_number() {
                    return Err(format!("write the number behind {operator:?}"));
                }
                let (left, right) = (sides.0.evaluate(samples)?, sides.1.evaluate(samples)?);
                Ok(combine(operator, on.as_ref(), left, &right, sides.1.is_number()))
            }
        }
    }

    /// The labels of the result, and an error for a label that some part needs and does not have. `labels_of` knows those
    /// of a metric.
    pub fn labels(
        &self,
        labels_of: &dyn Fn(&Selector) -> Result<BTreeSet<String>, String>,
    ) -> Result<BTreeSet<String>, String> {
        let all_in = |needed: &[String], own: &BTreeSet<String>| match needed.iter().find(|label| !own.contains(*label))
        {
            Some(label) => Err(format!("nothing here has the label {label:?}")),
            None => Ok(()),
        };
        match self {
            Self::Number(_) => Ok(BTreeSet::new()),
            Self::Selector(selector) => {
                let own = labels_of(selector)?;
                let needed: Vec<String> = selector.matchers.iter().map(|(label, _, _)| label.clone()).collect();
                all_in(&needed, &own).map(|()| own)
            }
            Self::Call { function, arguments } => {
                let mut labels = BTreeSet::new();
                for argument in arguments {
                    labels.extend(argument.labels(labels_of)?);
                }
                if function == "histogram_quantile" && !labels.remove("le") {
                    return Err("a quantile needs the label \"le\"".to_owned());
                }
                Ok(labels)
            }
            Self::Aggregation { by, argument, .. } => {
                all_in(by, &argument.labels(labels_of)?).map(|()| by.iter().cloned().collect())
            }
            Self::Binary { on, sides, .. } => {
                let (left, right) = (sides.0.labels(labels_of)?, sides.1.labels(labels_of)?);
                let on = on.as_deref().unwrap_or_default();
                all_in(on, &left).and_then(|()| all_in(on, &right))?;
                Ok(if sides.0.is_number() { right } else { left })
            }
        }
    }
}

fn combine(operator: &str, on: Option<&Vec<String>>, left: Vector, right: &Vector, is_number: bool) -> Vector {
    let of = |labels: &Labels| right.iter().find(|(other, _)| is_number || key(labels, on) == key(other, on));
    match operator {
        "and" => left.into_iter().filter(|(labels, _)| of(labels).is_some()).collect(),
        "unless" => left.into_iter().filter(|(labels, _)| of(labels).is_none()).collect(),
        "or" => {
            let is_new = |(labels, _): &&(Labels, f64)| left.iter().all(|(other, _)| key(labels, on) != key(other, on));
            let new: Vector = right.iter().filter(is_new).cloned().collect();
            left.into_iter().chain(new).collect()
        }
        _ => {
            let value = |(labels, value): (Labels, f64)| {
                let other = of(&labels)?.1;
                Some((labels, arithmetic(operator, value, other)?))
            };
            left.into_iter().filter_map(value).collect()
        }
    }
}

#[test]
fn expressions_have_the_values_that_prometheus_gives_them() {
    let labels = |text: &str| -> Labels {
        text.split_terminator(',')
            .map(|label| label.split_once('=').unwrap())
            .map(|(k, v)| (k.into(), v.into()))
            .collect()
    };
    let sample = |metric: &str, own: &str, value| (metric.to_owned(), labels(own), value);
    let samples = [
        sample("a", "n=1,i=x", 1.0),
        sample("a", "n=1,i=y", 3.0),
        sample("a", "n=2,i=x", -4.0),
        sample("b", "n=2", 2.0),
    ];
    for (text, expected) in [
        ("a", &[("n=1,i=x", 1.0), ("n=1,i=y", 3.0), ("n=2,i=x", -4.0)][..]),
        ("a{n=\"1\", i!=\"x\"}", &[("n=1,i=y", 3.0)]),
        ("a{i=~\"y|z\"} + 2 * 3", &[("n=1,i=y", 9.0)]),
        ("max by (n) (a)", &[("n=1", 3.0), ("n=2", -4.0)]),
        ("min(abs(a))", &[("", 1.0)]),
        ("sum by (n) (a) / b", &[("n=2", -2.0)]),
        ("a > 0 and on (n) b == 2", &[]),
        ("a < 2 and on (n) b == 2", &[("n=2,i=x", -4.0)]),
        ("max by (n) (a) unless on (n) b", &[("n=1", 3.0)]),
        ("b or count by (n) (a)", &[("n=2", 2.0), ("n=1", 2.0)]),
        ("absent(c)", &[("", 1.0)]),
        ("absent(b)", &[]),
        ("(b - b) / (b - b) < 1", &[]),
    ] {
        let expected: Vector = expected.iter().map(|(own, value)| (labels(own), *value)).collect();
        assert_eq!(parse(text).unwrap().evaluate(&samples), Ok(expected), "{text}");
    }
    for unsupported in ["rate(a[5m])", "1 - a"] {
        assert!(parse(unsupported).unwrap().evaluate(&samples).is_err(), "{unsupported}");
    }
    for wrong in ["", "a b", "a{n=1}", "a{n=\"1}", "max by n (a)", "rate(a[5])", "rat(a[5m])", "(a", "a >", "1x"] {
        assert!(parse(wrong).is_err(), "{wrong}");
    }
}
