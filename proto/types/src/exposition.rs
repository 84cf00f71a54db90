//! Writes metrics in the text format of Prometheus, version 0.0.4. All metrics of the cluster are written here.
//!
//! Values are read when somebody asks for them, so only the encoder of the `prometheus` crate would be of use, and filling its
//! structs takes no less code than writing the text.

use std::fmt::{Display, Write};

/// One metric, with a value for each combination of labels.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Family {
    name: &'static str,
    /// The header, and a line for each value.
    text: String,
}

/// Names and values of labels. Values may be any text, because they are escaped here.
pub type Labels<'a> = &'a [(&'static str, &'a str)];

/// The values of a histogram.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Buckets<'a> {
    /// The upper bounds of the buckets, in ascending order.
    pub bounds: &'a [f64],
    /// The number of values in each bucket. One more than there are bounds: the last bucket has the values above all
    /// bounds.
    pub counts: &'a [u64],
    /// The sum of all values.
    pub sum: f64,
}

impl Family {
    fn new(name: &'static str, kind: &str, help: &str) -> Self {
        Self { name, text: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n") }
    }

    /// A counter. By convention, its name ends in `_total`.
    #[must_use]
    pub fn counter(name: &'static str, help: &'static str) -> Self {
        Self::new(name, "counter", help)
    }

    /// A gauge without values yet.
    #[must_use]
    pub fn gauge(name: &'static str, help: &'static str) -> Self {
        Self::new(name, "gauge", help)
    }

    /// A histogram without values yet.
    #[must_use]
    pub fn histogram(name: &'static str, help: &'static str) -> Self {
        Self::new(name, "histogram", help)
    }

    /// Adds a value for a combination of labels. The caller adds each combination once.
    pub fn add(&mut self, labels: Labels<'_>, value: impl Display) {
        self.line("", labels, None, value);
    }

    /// As [`Self::add`], for building a family in one expression.
    #[must_use]
    pub fn with(mut self, labels: Labels<'_>, value: impl Display) -> Self {
        self.add(labels, value);
        self
    }

    /// Adds a histogram for a combination of labels.
    pub fn add_buckets(&mut self, labels: Labels<'_>, buckets: Buckets<'_>) {
        let mut below = 0;
        for (bound, count) in buckets.bounds.iter().zip(buckets.counts) {
            below += count;
            self.line("_bucket", labels, Some(&bound.to_string()), below);
        }
        let all: u64 = buckets.counts.iter().sum();
        self.line("_bucket", labels, Some("+Inf"), all);
        self.line("_sum", labels, None, buckets.sum);
        self.line("_count", labels, None, all);
    }

    /// As [`Self::add_buckets`], for building a family in one expression.
    #[must_use]
    pub fn with_buckets(mut self, labels: Labels<'_>, buckets: Buckets<'_>) -> Self {
        self.add_buckets(labels, buckets);
        self
    }

    fn line(&mut self, suffix: &str, labels: Labels<'_>, le: Option<&str>, value: impl Display) {
        let out = &mut self.text;
        let all = labels.iter().copied().chain(le.map(|bound| ("le", bound)));
        let mut open = '{';
        out.push_str(self.name);
        out.push_str(suffix);
        for (name, value) in all {
            write!(out, "{open}{name}=\"{}\"", escape(value)).expect("a string takes everything");
            open = ',';
        }
        if open == ',' {
            out.push('}');
        }
        writeln!(out, " {value}").expect("a string takes everything");
    }
}

fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// The text of all families, as a scraper reads it.
#[must_use]
pub fn text(families: &[Family]) -> String {
    families.iter().map(|family| family.text.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_written_in_the_text_format() {
        let plain = Family::gauge("up", "Whether.").with(&[], 1);
        let labelled = Family::counter("seen_total", "How many.").with(&[("node", "a\"b\\c\nd"), ("x", "")], 2.5);
        let buckets = Buckets { bounds: &[0.0005, 1.0], counts: &[1, 2, 3], sum: 7.25 };
        let histogram = Family::histogram("took_seconds", "How long.").with_buckets(&[("kind", "k")], buckets);
        assert_eq!(
            text(&[plain, labelled, histogram]),
            "# HELP up Whether.\n# TYPE up gauge\nup 1\n\
             # HELP seen_total How many.\n# TYPE seen_total counter\nseen_total{node=\"a\\\"b\\\\c\\nd\",x=\"\"} 2.5\n\
             # HELP took_seconds How long.\n# TYPE took_seconds histogram\n\
             took_seconds_bucket{kind=\"k\",le=\"0.0005\"} 1\n\
             took_seconds_bucket{kind=\"k\",le=\"1\"} 3\n\
             took_seconds_bucket{kind=\"k\",le=\"+Inf\"} 6\n\
             took_seconds_sum{kind=\"k\"} 7.25\ntook_seconds_count{kind=\"k\"} 6\n"
        );
    }
}
