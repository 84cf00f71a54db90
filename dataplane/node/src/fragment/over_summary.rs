//! Answers a fragment from the path summary of its container, without reading documents.
//!
//! ```text
//!  count, exists or empty of a path          the summary has the number of its nodes
//!  a path or a number that nobody has        the fragment runs over no documents
//! ```
//!
//! The first fragment that reads all documents makes the summary as it goes. Later ones correct it by what has changed since, if they
//! have a use for it.

use super::documents::Documents;
use super::evaluate::{Evaluation, incomplete};
use super::kept::Known;
use super::path_summary::PathSummary;
use super::projection_plan::Left;
use super::selection::Selection;
use crate::error::failed;
use crate::maintenance::version_gc::check_view;
use phoenixmldb_coordinator::transport::{FragmentSummary, TransportError};
use phoenixmldb_shard::{meta, read, safe_point};
use phoenixmldb_store::KvError;
use phoenixmldb_store::keyspace::MetaTag;
use std::sync::Arc;

/// What a summary says of a fragment that was answered here.
const PATH_SUMMARY: &str = "path summary";

impl Evaluation<'_> {
    /// `None`: the fragment has to run.
    pub(super) fn over_summary(&self, done: &mut FragmentSummary) -> Result<Option<Left>, TransportError> {
        let (documents, path) = (self.documents, self.compiled.leading_path.as_ref());
        let conditions = self.compiled.conditions(&self.request.query, &self.request.variables);
        let counted = path.and_then(|path| Some((path, path.counting.filter(|_| self.request.aggregate)?)));
        if !documents.may_learn() || path.is_none() && conditions.is_empty() {
            return Ok(None);
        }
        let rules_out = |paths: &PathSummary| paths.documents() > 0 && paths.documents_with(path, &conditions) == 0;
        let corrected = match documents.known_paths() {
            Some(known) if known.what.is_full => return Ok(None),
            Some(known) if counted.is_some() || rules_out(&known.what) => self.corrected(&known, done)?,
            Some(known) => {
                done.expected_documents = Some(known.what.documents_with(path, &conditions));
                None
            }
            None => None,
        };
        let paths = match corrected {
            Some(paths) => paths,
            None if counted.is_some() => self.summarized(done)?,
            None => return Ok(None),
        };
        documents.keep_paths(Some(paths.clone()));
        Ok(match counted {
            _ if paths.is_full => None,
            Some((path, counting)) => {
                (done.found_by, done.items) = (PATH_SUMMARY.to_owned(), 1);
                Some(Left::Nothing(vec![counting.of(paths.nodes_of(path))]))
            }
            None => rules_out(&paths).then(|| Left::Documents(Selection::of(Vec::new(), PATH_SUMMARY))),
        })
    }

    /// The summary as the reader sees it. `None`: it is newer than the reader, or the versions that it was made of are gone.
    fn corrected(
        &self,
        known: &Known<PathSummary>,
        done: &mut FragmentSummary,
    ) -> Result<Option<Arc<PathSummary>>, TransportError> {
        let Documents { kv, host, guard, shard, container, read_ts, .. } = self.documents;
        let (view, place, broken) = (kv.snapshot(), (*shard, *container), |error: KvError| failed(&error));
        check_view(&*view, guard, place, *read_ts)?;
        let last_commit = meta::timestamp(&*view, *shard, MetaTag::LastCommit).map_err(broken)?;
        if !known.helps(*read_ts, last_commit) {
            return Ok(None);
        }
        let changed = guard.commits().between(&*view, last_commit, place, (known.at, *read_ts)).map_err(broken)?;
        let changed = match changed {
            Some(changed) if changed.is_empty() => return Ok(Some(known.what.clone())),
            Some(changed) if safe_point::is_readable(&*view, *shard, known.at).map_err(broken)? => changed,
            Some(_) | None => {
                host.paths.remove(&(*shard, *container, ()));
                return Ok(None);
            }
        };
        let (_permit, mut paths) = (host.slots.cpu_permit(), (*known.what).clone());
        for name in changed {
            if !self.should_continue() {
                return Err(incomplete());
            }
            let version = |at| read::info(&*view, *shard, *container, &name, at).map_err(broken);
            if let Some(before) = version(known.at)? {
                self.documents.found(&*view, name.clone(), before).send(&mut paths.removing())?;
            }
            if let Some(now) = version(*read_ts)? {
                let found = self.documents.found(&*view, name, now);
                self.count(&found, done);
                found.send(&mut paths.adding())?;
            }
        }
        Ok(Some(Arc::new(paths)))
    }

    /// Makes a new summary, for which it reads all documents.
    fn summarized(&self, done: &mut FragmentSummary) -> Result<Arc<PathSummary>, TransportError> {
        let mut paths = PathSummary::default();
        let is_complete = self.documents.for_each(None, |found, _permit| {
            self.count(&found, done);
            found.send(&mut paths.adding())?;
            Ok(!paths.is_full && self.should_continue())
        })?;
        if is_complete || paths.is_full { Ok(Arc::new(paths)) } else { Err(incomplete()) }
    }
}
