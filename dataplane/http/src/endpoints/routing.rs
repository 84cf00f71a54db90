//! Chooses the endpoint for a request (RESTXQ 1.0, "HTTP Request Matching"), and the page for an error.

use super::definition::{Definition, ErrorTest};
use super::table::{Endpoint, StaticFile, Table};
use super::template::{Specificity, Template};
use std::cmp::Reverse;

/// What routing looks at.
pub(crate) struct Target {
    pub(crate) method: String,
    /// The decoded segments, without an empty last one.
    pub(crate) path: Vec<String>,
    /// The essence of `Content-Type`.
    pub(crate) content_type: String,
    /// The ranges of `Accept` with their weights.
    pub(crate) accepted: Vec<(String, f32)>,
    /// A browser only announces the request, without its `Content-Type`.
    pub(crate) is_preflight: bool,
}

pub(crate) struct Match<'a> {
    pub(crate) endpoint: &'a Endpoint,
    /// The variables of its template, with their values.
    pub(crate) bindings: Vec<(String, String)>,
    /// The type of `%rest:produces` that the caller prefers.
    pub(crate) produced: Option<&'a str>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Mismatch {
    Method,
    ContentType,
    Accept,
}

pub(crate) enum Route<'a> {
    Endpoint(Match<'a>),
    File(&'a StaticFile),
    /// These endpoints have the path, but do not answer this request.
    Refused(Mismatch, Vec<&'a Endpoint>),
    NotFound,
}

/// The rules of precedence in their order. The smallest value wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    wildcard: Option<Reverse<usize>>,
    constraints: Constraints,
    segments: Vec<u8>,
    /// An endpoint that names the method comes before one for which it is only implied.
    is_implied: bool,
    consumed: u8,
    produced: (Reverse<u32>, u8),
}

/// What an endpoint requires beside its path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Constraints {
    /// A broken endpoint with the most specific path. It may have answered any request.
    Unknown,
    MethodAndMediaType,
    Method,
    MediaType,
    None,
    /// A broken endpoint must not take the requests of a more specific path.
    UnknownAndLessSpecific,
}

/// How many wildcards two media ranges need to match. `None`: they do not.
fn vagueness(one: &str, other: &str) -> Option<u8> {
    let (one, other) = (one.split_once('/')?, other.split_once('/')?);
    let part = |one: &str, other: &str| match (one, other) {
        ("*", _) | (_, "*") => Some(u8::from(one == "*") + u8::from(other == "*")),
        _ => (one == other).then_some(0),
    };
    Some(part(one.0, other.0)? + part(one.1, other.1)?)
}

impl Target {
    /// Whether the path is within that of an application.
    pub(crate) fn is_below(&self, mount: &str) -> bool {
        let mut given = self.path.iter();
        mount.split('/').skip(1).all(|segment| given.next().is_some_and(|given| given == segment))
    }

    /// The weight that `Accept` gives to a type, in thousandths, and how vaguely. The most specific range decides.
    fn weight(&self, produced: &str) -> Option<(Reverse<u32>, u8)> {
        let anything = [("*/*".to_owned(), 1.0)];
        let ranges =
            if self.accepted.iter().any(|(range, _)| range.contains('/')) { &self.accepted[..] } else { &anything };
        let weighted = ranges.iter().filter_map(|(range, weight)| {
            Some((vagueness(range, produced)?, Reverse((weight.clamp(0.0, 1.0) * 1_000.0) as u32)))
        });
        weighted.min().filter(|(_, weight)| weight.0 > 0).map(|(vagueness, weight)| (weight, vagueness))
    }

    fn preference<'a>(
        &self,
        definition: &'a Definition,
        path: Specificity,
    ) -> Result<(Preference, Option<&'a str>), Mismatch> {
        let is_named = definition.methods.contains(&self.method);
        if !is_named && !definition.implies(&self.method) {
            return Err(Mismatch::Method);
        }
        let consumed = match &definition.consumes[..] {
            [] => u8::MAX,
            _ if self.is_preflight => 0,
            ranges => {
                let given = if self.content_type.is_empty() { "application/octet-stream" } else { &self.content_type };
                let ranges = ranges.iter().filter(|_| !given.contains('*'));
                ranges.filter_map(|range| vagueness(range, given)).min().ok_or(Mismatch::ContentType)?
            }
        };
        let offers = definition.produces.iter().filter_map(|it| Some((self.weight(it)?, it.as_str())));
        let offer = offers.min_by_key(|(weight, _)| *weight);
        if offer.is_none() && !definition.produces.is_empty() {
            return Err(Mismatch::Accept);
        }
        // A main module that reads also answers POST, but only if nothing else does.
        let has_method = !definition.methods.is_empty() && (is_named || self.method == "HEAD");
        let constraints = match (has_method, !definition.consumes.is_empty() || offer.is_some()) {
            (true, true) => Constraints::MethodAndMediaType,
            (true, false) => Constraints::Method,
            (false, true) => Constraints::MediaType,
            (false, false) => Constraints::None,
        };
        let produced = offer.map_or((Reverse(0), 0), |(weight, _)| weight);
        let Specificity { wildcard, segments } = path;
        let preference = Preference { wildcard, constraints, segments, is_implied: !is_named, consumed, produced };
        Ok((preference, offer.map(|(_, media_type)| media_type).filter(|media_type| !media_type.contains('*'))))
    }
}

struct Candidate<'a> {
    endpoint: &'a Endpoint,
    path: Specificity,
    bindings: Vec<(String, String)>,
}

impl<'a> Candidate<'a> {
    fn new(endpoint: &'a Endpoint, template: &Template, target: &Target) -> Option<Self> {
        let bindings = template.bind(&target.path)?;
        let path = template.specificity();
        // Code that appends such a value to the name of a folder would leave that folder.
        let ascends = bindings.iter().any(|(_, value)| value.split('/').any(|segment| segment == ".."));
        let is_guarded = !endpoint.is_main_module() || path.wildcard.is_some() || endpoint.call.role.is_some();
        (!(ascends && is_guarded)).then_some(Self { endpoint, path, bindings })
    }
}

fn file<'a>(table: &'a Table, path: &[String]) -> Option<&'a StaticFile> {
    if table.files.is_empty() || path.iter().any(|segment| segment.contains('/')) {
        return None;
    }
    table.files.get(&path.iter().map(|segment| format!("/{segment}")).collect::<String>())
}

pub(crate) fn route<'a>(table: &'a Table, target: &Target) -> Route<'a> {
    let paths = table.endpoints.iter().flat_map(|endpoint| endpoint.paths().map(move |path| (endpoint, path)));
    let mut candidates: Vec<_> = paths.filter_map(|(endpoint, path)| Candidate::new(endpoint, path, target)).collect();
    let best = candidates.iter().map(|candidate| candidate.path.clone()).min();
    let is_literal = best.as_ref().is_some_and(|best| best.segments.iter().all(|kind| *kind == 0));
    let file = file(table, &target.path).filter(|_| matches!(target.method.as_str(), "GET" | "HEAD"));
    let Some(best) = best.filter(|_| is_literal || file.is_none()) else {
        return file.map_or(Route::NotFound, Route::File);
    };
    // A main module owns its paths, and so does an endpoint that is broken.
    let owns =
        |it: &Candidate<'_>| it.path == best && (it.endpoint.is_main_module() || it.endpoint.definition.is_err());
    if candidates.iter().any(owns) {
        candidates.retain(|candidate| candidate.path == best);
    }
    let mut chosen: Option<(Preference, Match<'a>)> = None;
    let mut refusals = Vec::new();
    for Candidate { endpoint, path, bindings } in candidates {
        let preferred = match &endpoint.definition {
            Ok(definition) => target.preference(definition, path),
            Err(_) => {
                let constraints = if path == best { Constraints::Unknown } else { Constraints::UnknownAndLessSpecific };
                let Specificity { wildcard, segments } = path;
                let produced = (Reverse(0), 0);
                Ok((Preference { wildcard, constraints, segments, is_implied: true, consumed: 0, produced }, None))
            }
        };
        match preferred {
            Ok((preference, _)) if chosen.as_ref().is_some_and(|(known, _)| *known <= preference) => {}
            Ok((preference, produced)) => chosen = Some((preference, Match { endpoint, bindings, produced })),
            Err(mismatch) => refusals.push((mismatch, endpoint)),
        }
    }
    match (chosen, file, refusals.iter().map(|(mismatch, _)| *mismatch).max()) {
        (Some((_, found)), _, _) => Route::Endpoint(found),
        (None, Some(file), _) => Route::File(file),
        (None, None, Some(last)) => {
            Route::Refused(last, refusals.into_iter().filter(|it| it.0 == last).map(|it| it.1).collect())
        }
        (None, None, None) => Route::NotFound,
    }
}

/// The code of an error.
pub(crate) struct ErrorName {
    pub(crate) namespace: String,
    pub(crate) local: String,
}

impl ErrorTest {
    /// The smallest is the most specific. `None`: the test does not match.
    fn rank(&self, code: &ErrorName) -> Option<(bool, bool)> {
        let matches = self.namespace.as_ref().is_none_or(|it| *it == code.namespace)
            && self.local.as_ref().is_none_or(|it| *it == code.local);
        matches.then_some((self.local.is_none(), self.namespace.is_none()))
    }
}

/// The page for an error of `failed`, or of a request that no endpoint answers. `codes` are the error's own and that of
/// its status. A page belongs to its application, or else to its module.
pub(crate) fn error_page<'a>(
    table: &'a Table,
    target: &Target,
    failed: Option<&Endpoint>,
    codes: &[ErrorName],
) -> Option<&'a Endpoint> {
    let pages = table.endpoints.iter().filter_map(|page| {
        let tests = &page.definition.as_ref().ok()?.errors;
        let ranks = codes
            .iter()
            .enumerate()
            .flat_map(|(position, code)| tests.iter().filter_map(move |test| Some((test.rank(code)?, position))));
        let (rank, position) = ranks.min()?;
        let is_in_scope = match failed {
            Some(failed) => {
                page.source == failed.source || page.application.is_some() && page.application == failed.application
            }
            // A module that shows all of its own errors does not mean to answer for the whole cluster.
            None => target.is_below(&page.mount) && (page.application.is_some() || !rank.0),
        };
        is_in_scope.then_some(((Reverse(page.mount.len()), rank, position), page))
    });
    pages.min_by_key(|(order, _)| *order).map(|(_, page)| page)
}
