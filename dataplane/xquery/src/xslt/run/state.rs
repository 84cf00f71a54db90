//! What a transformation keeps besides the state of the evaluator.

use super::accumulators::{Accumulated, Origin};
use super::documents::Stripped;
use super::evaluate::Prepared;
use super::merging::MergeGroup;
use super::operations::ArgumentKey;
use super::results::Results;
use super::shared::{KeyIndex, Shared};
use crate::xslt::message_log::MessageLog;
use crate::xslt::plan::ParamId;
use hashbrown::HashMap;
use phoenixmldb_xdm::catalog::Catalogs;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Node, QueryBudget, Sequence, Str, Tree};
use std::sync::{Arc, Weak};

pub(super) type Arguments = Vec<(ParamId, Sequence)>;

/// The parts of the dynamic context that XSLT adds (§5.3.4). The default is what a function sees.
#[derive(Default)]
pub(super) struct Context {
    pub(super) mode: usize,
    /// The rank of the current template rule in the current mode.
    pub(super) rule: Option<usize>,
    pub(super) tunnel: Option<Arc<Arguments>>,
    pub(super) group: Option<Box<Group>>,
    pub(super) merge_group: Option<Box<MergeGroup>>,
    pub(super) captures: Vec<Str>,
    /// Whether the output is a result, as opposed to the value of a variable or function.
    pub(super) is_final_output: bool,
}

#[derive(Clone)]
pub(super) struct Group {
    pub(super) items: Sequence,
    pub(super) key: Option<Sequence>,
}

pub(super) struct Call {
    pub(super) arguments: Arguments,
    /// What the budget held once the arguments were computed.
    pub(super) held_bytes: u64,
    pub(super) tunnel: Option<Arc<Arguments>>,
}

/// What an instruction in tail position leaves for the loop around it.
pub(super) enum Jump {
    Call { template: usize, call: Call },
    NextIteration(Call),
    Break,
}

/// Memory that counts against a budget until it is dropped.
#[derive(Default)]
pub(super) struct Retained {
    budget: Option<Arc<QueryBudget>>,
    bytes: u64,
}

impl Retained {
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn shrink_to(&mut self, bytes: u64) {
        if let Some(budget) = self.budget.as_ref().filter(|_| bytes < self.bytes) {
            budget.release(std::mem::replace(&mut self.bytes, bytes) - bytes);
        }
    }

    pub(super) fn grow(&mut self, budget: &Arc<QueryBudget>, bytes: u64) -> Result<()> {
        self.budget.get_or_insert_with(|| budget.clone()).retain(bytes)?;
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Retained {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

pub(super) struct Selected {
    pub(super) origin: u32,
    pub(super) rows: Arc<[u32]>,
}

/// What has been computed for one tree.
#[derive(Default)]
pub(super) struct TreeState {
    tree: Weak<Tree>,
    /// Keeps a stored document alive, because the resolver would otherwise load it again with a new identity.
    _stored: Option<Arc<Tree>>,
    /// Counts the trees in the order in which the transformation meets them.
    pub(super) number: u64,
    pub(super) retained: Retained,
    /// The rows for each value of a key; `None` while the index is being built.
    pub(super) keys: HashMap<usize, Option<KeyIndex>>,
    /// The numbers of counted nodes, by cache id and row.
    pub(super) numbers: HashMap<(usize, u32), usize>,
    /// The last selection of each part of a pattern, by cache id and level.
    pub(super) selections: HashMap<(usize, u16), Selected>,
    pub(super) namespaces: HashMap<u32, Vec<Node>>,
    pub(super) stripped: Option<Stripped>,
    pub(super) accumulated: HashMap<usize, Accumulated>,
    /// `None` if all accumulators apply.
    pub(super) applicable_accumulators: Option<Vec<usize>>,
    pub(super) origin: Option<Origin>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(super) context: Context,
    pub(super) jump: Option<Jump>,
    pub(super) results: Results,
    pub(in crate::xslt) log: Option<MessageLog>,
    /// Set by an error in a global variable, which `xsl:try` must not catch where the variable is first read.
    pub(super) has_failed: bool,
    /// The results of `document()`, by reference and base URI.
    pub(super) documents: HashMap<(Str, Option<Str>), Node>,
    /// The binary documents that were read as XML, by URI.
    pub(super) parsed_binaries: HashMap<Str, Node>,
    pub(super) catalogs: Catalogs,
    /// What this transformation shares with all others of its stylesheet.
    pub(in crate::xslt) shared: Option<Arc<Shared>>,
    pub(super) function_results: HashMap<(usize, Vec<ArgumentKey>), Sequence>,
    pub(super) prepared: HashMap<(u32, Str), Arc<Prepared>>,
    pub(super) retained: Retained,
    trees: HashMap<u64, TreeState>,
    trees_after_purge: usize,
    trees_met: u64,
}

impl State {
    pub(super) fn of_tree(&mut self, tree: &Arc<Tree>) -> &mut TreeState {
        // Purging whenever the number has doubled forgets temporary trees at a constant cost for each.
        if self.trees.len() > 2 * self.trees_after_purge {
            self.trees.retain(|_, state| state.tree.strong_count() > 0);
            self.trees_after_purge = self.trees.len();
        }
        self.trees.entry(tree.serial()).or_insert_with(|| {
            self.trees_met += 1;
            TreeState {
                tree: Arc::downgrade(tree),
                _stored: tree.document_uri().map(|_| tree.clone()),
                number: self.trees_met,
                ..TreeState::default()
            }
        })
    }
}
