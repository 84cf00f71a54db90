//! Evaluates scans on the coordinator, with one batch of documents in memory at a time.

use super::Evaluator;
use super::access::{Documents, Overflow, batch_bytes_max, size_bytes};
use super::context::Env;
use crate::compile::operators::{Choice, Mode, Scan, Test};
use crate::compile::plan::{Clause, Op, Plan};
use crate::limits::BATCH_DOCUMENTS_MAX;
use crate::shards::Shape;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Item, Sequence, size};

/// Is called with each batch in the scan's slot. Returning `false` ends the scan.
type BatchSink<'s> = &'s mut dyn FnMut(&mut Evaluator, &mut Env) -> Result<bool>;

/// Is called with consecutive parts of a sequence. Returning `false` ends its evaluation.
type PartSink<'s> = &'s mut dyn FnMut(&mut Evaluator, &mut Env, Sequence) -> Result<bool>;

/// Whether the items of an expression come from scans, so that a loop should take them as they arrive.
pub(super) fn is_streamed(mut plan: &Plan) -> bool {
    loop {
        plan = match &plan.op {
            Op::Scan(scan) => return scan.mode.yields_items(),
            Op::Flwor(clauses, _) => match clauses.first() {
                Some(Clause::For { input, .. }) => input,
                _ => return false,
            },
            Op::Sequence(parts) => return parts.iter().any(|part| matches!(part.op, Op::Scan(_))),
            _ => return false,
        };
    }
}

impl Evaluator {
    /// Evaluates an expression in as many parts as its scans allow. Returns whether the sink has seen all of them.
    pub(super) fn each_part(&mut self, plan: &Plan, env: &mut Env, sink: PartSink<'_>) -> Result<bool> {
        let mut pass_on = |this: &mut Self, env: &mut Env, part: &Plan| {
            let held = this.dynamic.budget.held_bytes();
            let kept = this.kept_bytes;
            let items = this.eval(part, env)?;
            let goes_on = sink(this, env, items)?;
            this.end_tuple(held, kept);
            Ok(goes_on)
        };
        match &plan.op {
            Op::Scan(scan) if scan.mode.yields_items() => {
                self.each_batch(scan, usize::MAX, env, &mut |this, env| pass_on(this, env, &scan.body))
            }
            Op::Flwor(clauses, result) => self
                .tuples(clauses, env, &mut |this, env| pass_on(this, env, result))
                .map_err(|error| super::at_plan(error, plan)),
            Op::Sequence(parts) => {
                for part in parts {
                    if !self.on_stack(|this| this.each_part(part, env, sink))? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            _ => pass_on(self, env, plan),
        }
    }

    pub(super) fn scan(&mut self, scan: &Scan, env: &mut Env) -> Result<Sequence> {
        match &scan.mode {
            Mode::Items => self.scan_until(scan, usize::MAX, env, &mut |_| false),
            Mode::Partial(shape, remote) => {
                if let Some(remote) = remote
                    && let Some(partial) = self.partial_results(scan, remote, shape, env)?
                {
                    return Ok(partial);
                }
                if *shape != Shape::Exists {
                    return self.scan_until(scan, usize::MAX, env, &mut |_| false);
                }
                let is_true = |item: Item| matches!(item, Item::Atomic(Atomic::Boolean(true)));
                self.scan_until(scan, 1, env, &mut |partial| partial.iter().any(is_true))
            }
            Mode::Page(page) => self.page(scan, page, env),
        }
    }

    /// Concatenates the results of the batches, up to the one for which `is_enough` holds.
    pub(super) fn scan_until(
        &mut self,
        scan: &Scan,
        first_batch_documents: usize,
        env: &mut Env,
        is_enough: &mut dyn FnMut(&Sequence) -> bool,
    ) -> Result<Sequence> {
        let mut parts = Vec::new();
        self.each_batch(scan, first_batch_documents, env, &mut |this, env| {
            this.hold(size::ITEM_BYTES)?;
            let part = this.eval(&scan.body, env)?;
            let goes_on = !is_enough(&part);
            parts.push(part);
            Ok(goes_on)
        })?;
        self.concat(parts)
    }

    /// Binds the documents of a scan batch by batch. Batches double in size, so that a scan that ends early reads at
    /// most twice as many documents as it needs. Returns whether the sink has seen all of them.
    pub(super) fn each_batch(
        &mut self,
        scan: &Scan,
        first_batch_documents: usize,
        env: &mut Env,
        sink: BatchSink<'_>,
    ) -> Result<bool> {
        let mut run = |this: &mut Self, env: &mut Env, batch: Sequence| {
            env.slots[scan.slot] = batch;
            let goes_on = sink(this, env);
            env.slots[scan.slot] = Sequence::Empty;
            goes_on
        };
        let request = match self.documents(&scan.access, env)? {
            Documents::Held(documents) => return run(self, env, documents),
            Documents::Requested(request) => request,
        };
        let resolver = self.dynamic.resolver.clone();
        let shards = resolver.shards().expect("only shards get requests");
        let bytes_max = batch_bytes_max(shards);
        let mut stream = shards.select(&request)?;
        let mut batch_documents = first_batch_documents.clamp(1, BATCH_DOCUMENTS_MAX);
        let mut is_complete = false;
        while !is_complete {
            let mut batch = Vec::new();
            let mut bytes = 0;
            while batch.len() < batch_documents && bytes < bytes_max && !is_complete {
                match stream.next()? {
                    Some(document) => {
                        bytes += size_bytes(&document.tree);
                        batch.push(Item::Node(document));
                    }
                    None => is_complete = true,
                }
            }
            self.charge(batch.len())?;
            self.count_documents(&scan.access, batch.len())?;
            if !batch.is_empty() && !run(self, env, Sequence::from(batch))? {
                return Ok(false);
            }
            // A `catch` may still discard the updates.
            if self.open_tries == 0 && !self.pending.is_empty() {
                resolver.accepts_updates(&self.pending)?;
            }
            batch_documents = BATCH_DOCUMENTS_MAX.min(2 * batch_documents);
        }
        Ok(true)
    }

    /// Evaluates the body of a scan once, over these documents.
    pub(super) fn over_documents(&mut self, scan: &Scan, documents: Sequence, env: &mut Env) -> Result<Sequence> {
        env.slots[scan.slot] = documents;
        let result = self.eval(&scan.body, env);
        env.slots[scan.slot] = Sequence::Empty;
        result
    }

    pub(super) fn choose<'p>(&mut self, choice: &'p Choice, env: &mut Env) -> Result<&'p Plan> {
        let holds = match &choice.test {
            Test::Few(access) => {
                self.dynamic.resolver.shards().is_none() || self.is_few(access, Overflow::Anticipate, env)?
            }
            Test::Smaller(one, other) => {
                let sizes = self.dynamic.resolver.shards().and_then(|shards| {
                    let one = shards.size_bytes(one)?;
                    Some((one, shards.size_bytes(other)?))
                });
                sizes.is_some_and(|(one, other)| one < other)
            }
            Test::Succeeds(slot, value) => self.speculate(value, env)?.map(|value| env.slots[*slot] = value).is_some(),
        };
        Ok(if holds { &choice.then } else { &choice.otherwise })
    }
}
