//! Counts the conditions that queries use, and decides which deserve an index. Pure: time is a parameter.

use crate::limits::{
    AUTOMATIC_INDEX_SAVED_DOCUMENTS_MIN, AUTOMATIC_INDEX_SCAN_DOCUMENTS_MIN, AUTOMATIC_INDEX_SELECTED_PERCENT_MAX,
    AUTOMATIC_INDEX_SMALL_BYTES_MAX, AUTOMATIC_INDEX_USES_MIN, CONDITION_EXAMPLES_MAX, EXAMPLE_BYTES_MAX,
    EXAMPLE_RANGES_MAX, SAMPLE_PAUSE_MAX, SAMPLE_PAUSE_MS_MIN, SAMPLED_DOCUMENTS_MIN, SCAN_DOCUMENT_BYTES,
    TRACKED_CONDITION_IDLE_MS_MAX, TRACKED_CONDITIONS_MAX,
};
use phoenixmldb_executor::scale::scaled;
use phoenixmldb_types::{ContainerId, IndexDefinition, KeyName, ShardId};
use phoenixmldb_xdm::{QName, ValueRange};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::ComparedAs;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The type of the smallest index that answers a condition, as a definition spells it, and its language.
fn index_type(condition: &Condition) -> (&'static str, &'static str) {
    let is_text = |range: &ValueRange| matches!(range, ValueRange::Texts(..));
    match condition.compared_as {
        ComparedAs::Untyped | ComparedAs::LowerCase if condition.values.iter().all(is_text) => (" as string", ""),
        ComparedAs::Untyped if condition.values.iter().any(is_text) => ("", ""),
        ComparedAs::Untyped | ComparedAs::LowerCase => (" as number", ""),
        ComparedAs::Date => (" as date", ""),
        ComparedAs::DateTime => (" as dateTime", ""),
        ComparedAs::Boolean => (" as boolean", ""),
        ComparedAs::Word | ComparedAs::Token | ComparedAs::Id | ComparedAs::TextNodeWord(_) => (" as text", ""),
        ComparedAs::Stem(language) => (" as text in ", language.code()),
    }
}

/// The index for a condition; `None` if a definition cannot express its names. The path includes the parent, which
/// tells `order/@id` from `item/@id`, but no further ancestors, so that `/order` and `//order` share an index.
pub(super) fn definition_for(condition: &Condition) -> Option<IndexDefinition> {
    let spelled = |name: &QName| KeyName { uri: name.uri.to_string(), local: name.local.to_string() }.to_string();
    let path = if condition.is_metadata {
        format!("metadata({})", condition.name.local)
    } else {
        let parent = condition.parents.first().map(|parent| spelled(parent) + "/").unwrap_or_default();
        format!("{parent}{}{}", if condition.is_attribute { "@" } else { "" }, spelled(&condition.name))
    };
    let (value_type, language) = index_type(condition);
    let definition = IndexDefinition::parse(&format!("auto: {path}{value_type}{language}")).ok();
    // Only an operator creates an index on lower-cased values, since that request waits for an upgrade to be finalized.
    definition.filter(|_| condition.compared_as != ComparedAs::LowerCase)
}

/// Identifies the conditions on a container that differ only in their values.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Shape(u64);

impl Shape {
    fn of(container: ContainerId, condition: &Condition) -> Self {
        let mut hasher = DefaultHasher::new();
        for name in [&condition.name].into_iter().chain(&condition.parents) {
            (&*name.uri, &*name.local).hash(&mut hasher);
        }
        let Condition { is_attribute, is_rooted, is_metadata, is_text_node, any_namespace, .. } = condition;
        (container.0, is_attribute, is_rooted, is_metadata, is_text_node, any_namespace).hash(&mut hasher);
        (index_type(condition), condition.compared_as == ComparedAs::LowerCase).hash(&mut hasher);
        Self(hasher.finish())
    }
}

/// A copy of a condition with a few of its values; `None` if those are too long to keep.
fn example_of(condition: &Condition) -> Option<Condition> {
    let values = &condition.values[..condition.values.len().min(EXAMPLE_RANGES_MAX)];
    let bytes = |range: &ValueRange| match range {
        ValueRange::Texts(from, to) => from.iter().chain(to).map(String::len).sum(),
        ValueRange::Numbers(..) => 0,
    };
    (values.iter().map(bytes).sum::<usize>() <= EXAMPLE_BYTES_MAX).then(|| Condition {
        name: condition.name.clone(),
        parents: condition.parents.clone(),
        route: condition.route.clone(),
        values: values.to_vec(),
        equal_numbers: None,
        ..*condition
    })
}

struct Usage {
    container: ContainerId,

    /// Counted by shard, because one query uses the condition on many.
    uses: BTreeMap<ShardId, u64>,
    examples: VecDeque<Condition>,
    used_ms: u64,
    /// It has been used since it was last reviewed.
    is_pending: bool,
    paused_until_ms: u64,
}

/// A condition that is due for a review.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) shape: Shape,
    pub(super) container: ContainerId,

    /// The shard on which it was used most, and how often.
    pub(super) shard: ShardId,
    pub(super) uses: u64,
    /// Recent uses. There is at least one.
    pub(super) examples: Vec<Condition>,
}

/// The conditions that queries have used on this node.
#[derive(Default)]
pub(super) struct Advisor {
    conditions: HashMap<Shape, Usage>,
}

impl Advisor {
    pub(super) fn record(&mut self, shard: ShardId, container: ContainerId, condition: &Condition, now_ms: u64) {
        if !condition.is_indexable() {
            return;
        }
        let shape = Shape::of(container, condition);
        if self.conditions.len() >= TRACKED_CONDITIONS_MAX
            && !self.conditions.contains_key(&shape)
            && let Some(oldest) = self.conditions.iter().min_by_key(|(_, usage)| usage.used_ms).map(|(shape, _)| *shape)
        {
            self.conditions.remove(&oldest);
        }
        let usage = self.conditions.entry(shape).or_insert_with(|| Usage {
            container,
            uses: BTreeMap::new(),
            examples: VecDeque::new(),
            used_ms: now_ms,
            is_pending: false,
            paused_until_ms: 0,
        });
        if now_ms.saturating_sub(usage.used_ms) > TRACKED_CONDITION_IDLE_MS_MAX {
            usage.uses.clear();
        }
        *usage.uses.entry(shard).or_default() += 1;
        usage.used_ms = now_ms;
        usage.is_pending = true;
        let is_repeat = usage.examples.back().is_some_and(|last| condition.values.starts_with(&last.values));
        if !is_repeat && let Some(example) = example_of(condition) {
            if usage.examples.len() >= CONDITION_EXAMPLES_MAX {
                usage.examples.pop_front();
            }
            usage.examples.push_back(example);
        }
    }

    /// The conditions that have been used since their last review, the most used first.
    pub(super) fn due(&self, now_ms: u64) -> Vec<Candidate> {
        let candidate = |(shape, usage): (&Shape, &Usage)| {
            let is_due = usage.is_pending && usage.paused_until_ms <= now_ms && !usage.examples.is_empty();
            let (shard, uses) = usage.uses.iter().max_by_key(|(_, uses)| **uses).filter(|_| is_due)?;
            let examples = usage.examples.iter().cloned().collect();
            Some(Candidate { shape: *shape, container: usage.container, shard: *shard, uses: *uses, examples })
        };
        let mut due: Vec<Candidate> = self.conditions.iter().filter_map(candidate).collect();
        due.sort_by_key(|candidate| (std::cmp::Reverse(candidate.uses), candidate.shape.0));
        due
    }

    /// The condition is due again after its next use.
    pub(super) fn settle(&mut self, candidate: &Candidate) {
        if let Some(usage) = self.conditions.get_mut(&candidate.shape) {
            usage.is_pending &= usage.uses.get(&candidate.shard) != Some(&candidate.uses);
        }
    }

    /// Delays the next review of a condition whose sample took `took_ms`.
    pub(super) fn pause(&mut self, candidate: &Candidate, took_ms: u64, now_ms: u64) {
        if let Some(usage) = self.conditions.get_mut(&candidate.shape) {
            usage.paused_until_ms = now_ms + SAMPLE_PAUSE_MS_MIN.max(took_ms * SAMPLE_PAUSE_MAX);
        }
    }
}

/// What a sample says about an index, extrapolated to the whole container.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Estimate {
    pub(super) documents: u64,
    pub(super) text_bytes: u64,
    pub(super) index_bytes: u64,
    /// Documents in the sample.
    pub(super) sampled: u64,
    /// Those of them that the index names for the most selective example.
    pub(super) selected: u64,
}

/// Whether an index saves enough to pay for its build and its cost to writes.
pub(super) fn is_worthwhile(uses: u64, estimate: &Estimate) -> bool {
    let scan_documents = estimate.documents + estimate.text_bytes / SCAN_DOCUMENT_BYTES;
    uses >= AUTOMATIC_INDEX_USES_MIN
        && scan_documents >= scaled(AUTOMATIC_INDEX_SCAN_DOCUMENTS_MIN as usize) as u64
        && uses.saturating_mul(scan_documents) >= scaled(AUTOMATIC_INDEX_SAVED_DOCUMENTS_MIN as usize) as u64
        && estimate.sampled >= SAMPLED_DOCUMENTS_MIN
        && estimate.selected * 100 <= estimate.sampled * AUTOMATIC_INDEX_SELECTED_PERCENT_MAX
        && estimate.index_bytes <= estimate.text_bytes.max(AUTOMATIC_INDEX_SMALL_BYTES_MAX)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use phoenixmldb_xdm::Atomic;
    use phoenixmldb_xquery::distribute::FragmentPlan;

    /// The last condition of a path that starts at the documents.
    pub(in crate::automatic_indexes) fn condition(path: &str) -> Condition {
        let Ok(Atomic::DateTime(now, _)) =
            phoenixmldb_protocol::items::value_from_wire("dateTime", "2026-01-01T00:00:00Z")
        else {
            panic!("a dateTime");
        };
        let plan = FragmentPlan::analyze(&format!("$Q{{urn:phoenixmldb:fragment}}documents{path}")).unwrap();
        plan.conditions(&[], now).pop().unwrap_or_else(|| panic!("{path} has no condition"))
    }

    #[test]
    fn a_condition_gets_the_smallest_index_that_answers_it() {
        for (path, expected) in [
            ("/order[@id = 'a']", "order/@id as string"),
            ("/a/b[c >= 'k']", "b/c as string"),
            ("//total[. > 5]", "total as number"),
            ("/o[d > xs:date('2026-01-01')]", "o/d as date"),
            ("/o[@paid = true()]", "o/@paid as boolean"),
            ("/o[n contains text 'red']", "o/n as text"),
            ("/o[n contains text 'red' using stemming]", "o/n as text in en"),
            ("/Q{urn:a}o[*:n/text() = 'x']", "Q{urn:a}o/n as string"),
            ("/o[dbxml:metadata('s') = 'x']", "metadata(s) as string"),
        ] {
            assert_eq!(definition_for(&condition(path)).unwrap().to_string(), format!("auto: {expected}"), "{path}");
        }
    }

    #[test]
    fn an_index_needs_repeated_selective_use_of_a_large_container() {
        for (why, uses, documents, text_mib, index_mib, selected, expected) in [
            ("a few uses of a large container", 3, 200_000, 200, 10, 0, true),
            ("two uses", 2, 200_000, 200, 10, 0, false),
            ("a small container", 1_000_000, 500, 1, 0, 0, false),
            ("a few uses of a medium container", 3, 2_000, 2, 0, 0, false),
            ("many uses of a medium container", 15, 2_000, 2, 0, 0, true),
            ("few but large documents", 3, 400, 400, 0, 0, true),
            ("a tenth matches", 3, 200_000, 200, 10, 20, true),
            ("more match", 1_000, 200_000, 200, 10, 21, false),
            ("a small index of tiny documents", 3, 200_000, 4, 8, 0, true),
            ("a large index that exceeds its container", 3, 200_000, 200, 300, 0, false),
        ] {
            let estimate = Estimate {
                documents,
                text_bytes: text_mib << 20,
                index_bytes: index_mib << 20,
                sampled: 200,
                selected,
            };
            assert_eq!(is_worthwhile(uses, &estimate), expected, "{why}");
        }
    }

    #[test]
    fn uses_count_once_per_query_and_are_forgotten_when_idle() {
        let mut advisor = Advisor::default();
        let query = |advisor: &mut Advisor, id: u64, now_ms: u64| {
            let condition = condition(&format!("/o[@id = '{id}']"));
            (0..4).for_each(|shard| advisor.record(ShardId(shard), ContainerId(1), &condition, now_ms));
        };
        (0..3).for_each(|id| query(&mut advisor, id, 0));
        let due = advisor.due(0);
        assert_eq!((due.len(), due[0].uses, due[0].examples.len()), (1, 3, 3));
        advisor.settle(&due[0]);
        assert!(advisor.due(1).is_empty());
        advisor.pause(&due[0], 0, 1);
        query(&mut advisor, 3, 2);
        assert_eq!([2, 1 + SAMPLE_PAUSE_MS_MIN].map(|now_ms| advisor.due(now_ms).len()), [0, 1]);
        query(&mut advisor, 4, 3 + TRACKED_CONDITION_IDLE_MS_MAX);
        assert_eq!(advisor.due(u64::MAX)[0].uses, 1);
    }

    #[test]
    fn the_least_recently_used_condition_makes_room() {
        let mut advisor = Advisor::default();
        let condition = condition("/o[@id = 'a']");
        (0..=TRACKED_CONDITIONS_MAX as u64).for_each(|n| advisor.record(ShardId(0), ContainerId(n), &condition, n));
        let due = advisor.due(u64::MAX);
        assert!(due.len() == TRACKED_CONDITIONS_MAX && due.iter().all(|candidate| candidate.container.0 > 0));
    }
}
