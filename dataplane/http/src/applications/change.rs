//! Compiles a change against the stored code, and decides whether it may be made.

use crate::endpoints::source::{Source, SourceId};
use crate::endpoints::table::{Endpoint, Table, check_role_exists};
use crate::endpoints::template::Template;
use crate::endpoints::unit::{Fault, Unit};
use crate::endpoints::views::served_at;
use crate::limits::{CODE_BYTES_MAX, ENDPOINTS_MAX, ROUTES_MAX};
use crate::memory::too_large;
use phoenixmldb_access::Caller;
use phoenixmldb_access::endpoint::may_lend;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::{Access, Code};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// New texts by source. `None` deletes one.
pub(super) type Edits = BTreeMap<SourceId, Option<Source>>;

pub(super) struct Change {
    pub(super) before: Arc<Table>,
    pub(super) after: Table,
    pub(super) edits: Edits,
}

/// Whether two endpoints with the same template answer the same requests, so that neither is preferred.
fn is_ambiguous(one: &Endpoint, other: &Endpoint) -> bool {
    let (Ok(one), Ok(other)) = (&one.definition, &other.definition) else { return true };
    one.is_ambiguous_with(other)
}

/// The path for which `one` and `other` compete. The name of a main module belongs to it alone.
fn clash<'a>(one: &'a Endpoint, other: &Endpoint) -> Option<&'a Template> {
    let is_name =
        |endpoint: &Endpoint, path: &Template| endpoint.named_path.as_ref().is_some_and(|it| it.is_same(path));
    let shared = one.paths().find(|path| {
        other.paths().any(|taken| taken.is_same(path)) && {
            is_name(one, path) || is_name(other, path) || is_ambiguous(one, other)
        }
    });
    shared.filter(|_| !std::ptr::eq(one, other))
}

fn require_role(access: &Access, caller: &Caller, role: &str, changed: &str) -> Result<(), Problem> {
    if may_lend(access, caller, role) {
        return Ok(());
    }
    let message = format!("permission denied: {} needs the role {role} to change {changed}", caller.shown());
    let help = format!("ask an administrator to add the role {role} to your user");
    Err(Problem::new(Code::PermissionDenied, message).help(help).with("needs_role", role))
}

impl Change {
    pub(super) fn new(before: Arc<Table>, edits: Edits) -> Self {
        let mut sources = before.sources.clone();
        for (id, source) in &edits {
            match source {
                Some(source) => sources.insert(id.clone(), Arc::new(source.clone())),
                None => sources.remove(id),
            };
        }
        Self { after: Table::build(sources, &before), before, edits }
    }

    /// The fault of a source after the change: in its code, in what it imports, or in its annotations.
    pub(super) fn fault(&self, id: &SourceId) -> Option<Fault> {
        let source = self.after.sources.get(id)?;
        let compiled = match self.after.units.get(id) {
            Some(unit) => unit.interface.as_ref().err().cloned(),
            None => Unit::compile(id, source, &self.after.sources).interface.err(),
        };
        let mut own = self.after.endpoints.iter().filter(|endpoint| endpoint.source == *id);
        compiled.or_else(|| own.find_map(|endpoint| endpoint.definition.as_ref().err().cloned()))
    }

    /// The endpoints of other sources that work now, and would not after the change.
    pub(super) fn broken(&self) -> Vec<&Endpoint> {
        let worked = |id: &SourceId| {
            self.before.endpoints.iter().any(|endpoint| endpoint.source == *id && endpoint.definition.is_ok())
                && !self.before.endpoints.iter().any(|endpoint| endpoint.source == *id && endpoint.definition.is_err())
        };
        let faulty = self.after.endpoints.iter().filter(|endpoint| endpoint.definition.is_err());
        faulty.filter(|endpoint| !self.edits.contains_key(&endpoint.source) && worked(&endpoint.source)).collect()
    }

    /// The endpoints whose own source or application the change writes.
    fn written(&self) -> impl Iterator<Item = &Endpoint> {
        self.after.endpoints.iter().filter(|endpoint| {
            let record = endpoint.application.clone().map(SourceId::Application);
            self.edits.contains_key(&endpoint.source) || record.is_some_and(|record| self.edits.contains_key(&record))
        })
    }

    /// Errors: the cluster would have too much code, or two endpoints would compete for a path.
    pub(super) fn check_fits(&self) -> Result<(), Problem> {
        let stored = |table: &Table| table.sources.keys().filter(|id| matches!(id, SourceId::Endpoint(_))).count();
        if stored(&self.after) > ENDPOINTS_MAX.max(stored(&self.before)) {
            return Err(Problem::new(Code::Refused, format!("a cluster can have at most {ENDPOINTS_MAX} endpoints")));
        }
        if self.after.endpoints.len() > ROUTES_MAX.max(self.before.endpoints.len()) {
            let message = format!("a cluster can have at most {ROUTES_MAX} endpoints and resource functions");
            return Err(Problem::new(Code::Refused, message));
        }
        // Escaping can make a stored document larger than its text.
        if self.after.sources.values().map(|source| source.text.len()).sum::<usize>() > CODE_BYTES_MAX / 2 {
            return Err(
                too_large("the stored code", CODE_BYTES_MAX / 2).help("delete the modules that are no longer used")
            );
        }
        for endpoint in self.written() {
            // Functions that are broken together say why themselves.
            let others = self.after.endpoints.iter().filter(|it| it.definition.is_ok() || it.source != endpoint.source);
            if let Some((other, path)) = others.filter_map(|other| Some((other, clash(endpoint, other)?))).next() {
                let path = served_at(path.as_str());
                let message = format!("the endpoint {} already serves {path}, so {} cannot", other.name, endpoint.name);
                return Err(Problem::new(Code::Refused, message).help("choose another path, or delete that endpoint"));
            }
        }
        for (name, application) in &self.after.applications {
            let paths = application.files.keys().map(|file| application.path_of_file(file));
            let is_taken = |path: &String| self.after.files.get(path).is_some_and(|file| file.application != *name);
            if let Some(path) = paths.into_iter().find(is_taken) {
                let other = &self.after.files[&path].application;
                let message = format!("the applications {other} and {name} both have a file at {}", served_at(&path));
                return Err(Problem::new(Code::Refused, message).help("give one of them a path in application.json"));
            }
        }
        Ok(())
    }

    /// Whether the caller vouches for the role of an endpoint. One that was written directly into the containers must
    /// not gain an approval because somebody changes a module that it imports, or that its planted record claims.
    fn is_vouched_for(&self, endpoint: &Endpoint, access: &Access) -> bool {
        let declaring = endpoint.application.clone().map_or_else(|| endpoint.source.clone(), SourceId::Application);
        let is_alike = |old: &&Endpoint| {
            old.source == endpoint.source
                && (&old.call.role, old.call.is_public) == (&endpoint.call.role, endpoint.call.is_public)
        };
        self.edits.contains_key(&declaring)
            || self.before.endpoints.iter().filter(is_alike).any(|old| self.before.runnable(old, access).is_ok())
    }

    /// Error: the change breaks an endpoint whose role the caller does not hold.
    pub(super) fn check_may_break(&self, access: &Access, caller: &Caller) -> Result<(), Problem> {
        // A broken endpoint no longer declares a role, so the one that it had decides.
        let broken: BTreeSet<&SourceId> = self.broken().into_iter().map(|endpoint| &endpoint.source).collect();
        for old in self.before.endpoints.iter().filter(|old| broken.contains(&old.source) && !access.is_open()) {
            if let Some(role) = old.call.role.as_ref().filter(|_| self.before.runnable(old, access).is_ok()) {
                require_role(access, caller, role, &format!("the endpoint {}", old.name))?;
            }
        }
        Ok(())
    }

    /// Adds to each written source the approvals of the endpoints that depend on it. Error: the caller does not hold
    /// the role of an application that changes, or of an endpoint whose code does.
    pub(super) fn approve(&mut self, access: &Access, caller: &Caller) -> Result<(), Problem> {
        self.check_may_break(access, caller)?;
        let mut approvals: BTreeMap<SourceId, BTreeSet<String>> = BTreeMap::new();
        for endpoint in self.after.endpoints.iter().filter(|endpoint| endpoint.definition.is_ok()) {
            let (Some(approval), Some(role)) = (endpoint.approval(access), &endpoint.call.role) else {
                continue;
            };
            let inputs = self.after.units[&endpoint.source].inputs.keys().cloned();
            let inputs = inputs.chain(endpoint.application.clone().map(SourceId::Application));
            let carriers: Vec<SourceId> = inputs.filter(|id| matches!(self.edits.get(id), Some(Some(_)))).collect();
            if carriers.is_empty() || !self.is_vouched_for(endpoint, access) {
                continue;
            }
            if !self.before.has_approval(&approval) {
                check_role_exists(access, role, endpoint)?;
                require_role(access, caller, role, &format!("the endpoint {}", endpoint.name))?;
            }
            carriers.into_iter().for_each(|id| _ = approvals.entry(id).or_default().insert(approval.clone()));
        }
        for id in self.edits.keys().filter(|id| matches!(id, SourceId::Application(_)) && !access.is_open()) {
            let versions = [&*self.before, &self.after].map(|table| table.applications.get(id.name()));
            for role in versions.into_iter().flatten().filter_map(|it| it.settings.role.as_ref()) {
                require_role(access, caller, role, &format!("the application {}", id.name()))?;
            }
        }
        let mut sources = self.after.sources.clone();
        for (id, approvals) in approvals {
            if let Some(Some(source)) = self.edits.get_mut(&id) {
                source.approvals = approvals.into_iter().collect();
                sources.insert(id, Arc::new(source.clone()));
            }
        }
        self.after = Table::build(sources, &self.after);
        Ok(())
    }

    /// Whether a node with the old table would serve a request that now belongs to other code or other settings. Every
    /// other change is noticed by the request that it affects.
    pub(super) fn is_unnoticed(&self) -> bool {
        let before = &self.before;
        let after = &self.after;
        let owners: HashMap<_, _> = after.endpoints.iter().map(|new| (&new.source, &new.application)).collect();
        let changes_owner =
            before.endpoints.iter().any(|old| owners.get(&old.source).is_some_and(|it| **it != old.application));
        let changes_settings = (before.applications.iter())
            .any(|(name, old)| after.applications.get(name).is_none_or(|new| new.settings != old.settings));
        // A request that the old table routes to a written source finds that its version has changed.
        let unchanged = before.endpoints.iter().filter(|old| !self.edits.contains_key(&old.source));
        let old_paths: Vec<_> = unchanged.flat_map(|old| old.paths().map(move |path| (&old.source, path))).collect();
        let takes_requests = |new: &Endpoint| {
            new.paths().any(|path| {
                before.files.contains_key(path.as_str().trim_end_matches('/'))
                    || old_paths.iter().any(|(source, taken)| **source != new.source && path.may_overlap(taken))
            })
        };
        let mut new_files = after.files.keys().filter(|path| !before.files.contains_key(*path));
        let shadows = |path: &String| {
            let segments: Vec<String> = path.split('/').skip(1).map(str::to_owned).collect();
            old_paths.iter().any(|(_, taken)| taken.bind(&segments).is_some())
        };
        changes_owner || changes_settings || self.written().any(takes_requests) || new_files.any(shadows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::endpoints::restxq_test::{library, table_of};
    use phoenixmldb_types::access::{Hidden, User};

    fn module(name: &str, text: Option<&str>) -> (SourceId, Option<Source>) {
        (SourceId::Module(format!("urn:{name}")), text.map(|text| Source::new(&library(name, text))))
    }

    fn endpoint(name: &str, text: &str) -> (SourceId, Option<Source>) {
        (SourceId::Endpoint(name.to_owned()), Some(Source::new(text)))
    }

    const HELPER: &str = "declare function h:f() { 1 };";
    const PAGE: &str = "import module namespace h = 'urn:h';
        declare %rest:GET %rest:path('/p/{$id}') %dbxml:role('site') function m:p($id) { h:f() };";

    fn stored() -> Arc<Table> {
        Arc::new(table_of(&[("h", HELPER), ("m", PAGE)], &[]))
    }

    #[test]
    fn a_change_names_the_endpoints_that_it_breaks() {
        for (helper, broken) in
            [(None, 1), (Some("declare function h:g() { 1 };"), 1), (Some("declare function h:f() { 2 };"), 0)]
        {
            let change = Change::new(stored(), [module("h", helper)].into());
            assert_eq!(change.broken().len(), broken, "{helper:?}");
        }
    }

    #[test]
    fn endpoints_share_a_path_only_if_one_is_always_preferred() {
        let function = |annotations: &str| format!("declare {annotations} function n:p($x) {{ 1 }};");
        for (annotations, fits) in [
            ("%rest:GET %rest:path('/p/{$x}')", false),
            ("%rest:GET %rest:POST %rest:path('p/{$x}/')", false),
            ("%rest:POST %rest:path('/p/{$x}')", true),
            ("%rest:path('/p/{$x}')", true),
            ("%rest:GET %rest:produces('text/html') %rest:path('/p/{$x}')", true),
        ] {
            let change = Change::new(stored(), [module("n", Some(&function(annotations)))].into());
            assert_eq!(change.check_fits().is_ok(), fits, "{annotations}");
            assert!(change.is_unnoticed(), "it takes requests from another module: {annotations}");
        }
        let named = Change::new(
            stored(),
            [endpoint("a", "1"), endpoint("b", "declare option rest:path '/a'; dbxml:put('c/a', <a/>)")].into(),
        );
        assert!(named.check_fits().unwrap_err().error.message.contains("already serves /app/a"));
        assert!(!Change::new(stored(), [endpoint("a", "1"), module("h", Some(HELPER))].into()).is_unnoticed());
    }

    fn access() -> Access {
        let user = |role: &str| (role.to_owned(), User { roles: [role.to_owned()].into(), ..User::default() });
        Access {
            users: [user("site"), user("writer")].into(),
            roles: [("site".to_owned(), Vec::new())].into(),
            transaction_key: Hidden("key".to_owned()),
            ..Access::default()
        }
    }

    fn changed_by(user: &str, before: Arc<Table>, edit: (SourceId, Option<Source>)) -> Result<Arc<Table>, Code> {
        let mut change = Change::new(before, [edit].into());
        change.approve(&access(), &Caller::of(&access(), Some(user.to_owned()))).map_err(|it| it.error.code)?;
        Ok(Arc::new(change.after))
    }

    fn runs(table: &Table, access: &Access) -> bool {
        table.endpoints.iter().all(|endpoint| table.runnable(endpoint, access).is_ok())
    }

    #[test]
    fn a_role_is_lent_only_to_code_that_its_holder_has_stored() {
        let other = "declare function h:f() { 2 };";
        assert!(!runs(&stored(), &access()) && runs(&stored(), &Access::default()));
        assert_eq!(changed_by("writer", stored(), module("m", Some(PAGE))).err(), Some(Code::PermissionDenied));
        let approved = changed_by("site", stored(), module("m", Some(PAGE))).unwrap();
        assert!(runs(&approved, &access()));
        assert!(!runs(&approved, &Access { transaction_key: Hidden("other".to_owned()), ..access() }));
        assert_eq!(
            changed_by("writer", approved.clone(), module("h", Some(other))).err(),
            Some(Code::PermissionDenied)
        );
        assert!(runs(&changed_by("writer", approved.clone(), module("m", Some(PAGE))).unwrap(), &access()));
        assert!(runs(&changed_by("site", approved.clone(), module("h", Some(other))).unwrap(), &access()));
        assert!(!runs(&changed_by("site", stored(), module("h", Some(other))).unwrap(), &access()), "it was planted");
        // As a put of the document would store it.
        assert!(!runs(&Change::new(approved, [module("h", Some(other))].into()).after, &access()));
    }

    #[test]
    fn breaking_an_imported_module_needs_the_role_of_the_endpoint() {
        let approved = changed_by("site", stored(), module("m", Some(PAGE))).unwrap();
        for helper in [None, Some("declare function h:other() { 1 };")] {
            let refusal = |user| changed_by(user, approved.clone(), module("h", helper)).err();
            assert_eq!([refusal("writer"), refusal("site")], [Some(Code::PermissionDenied), None], "{helper:?}");
        }
    }
}
