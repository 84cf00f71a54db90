//! Queries, from their text to their results.
//!
//! ```text
//!  compile and plan ─► one timestamp for all shards ─► evaluate the plan, whose operators send fragments to the shards
//! ```
//!
//! | file | what |
//! |---|---|
//! | `start`, `compiled`, `modules` | the calls of clients; compiles a query with the modules that are stored in the cluster |
//! | `namespaces` | the default namespaces that a query takes from its containers |
//! | `query_run`, `run` | runs a query, at a strong or a stale timestamp |
//! | `here`, `evaluate` | evaluates the plan on this node |
//! | `resolver`, `shards` | what the engine asks for: documents, collections, and the requests of its operators |
//! | `reader`, `held_documents` | reads single documents; keeps track of those that a query holds |
//! | `scout`, `running_scout`, `remote_waits` | finds out which distant documents a query is about to read |
//! | `module_lookup`, `module_folders` | tells whether a relative URI in a stored module names a document beside it |
//! | `stylesheets` | checks the modules of cached XSLT stylesheets |
//! | `history` | reads earlier versions of documents |
//! | `binary` | reads and lists binary documents |
//! | `requests`, `pruning`, `fan_out` | starts a fragment on the shards that it concerns |
//! | `key_scope` | hides the documents with other shard keys than the one that the client has given |
//! | `key_survey`, `key_findings` | finds out whether a condition on a JSON shard key can name the shards |
//! | `joins` | decides where a join runs |
//! | `selection`, `pushdown` | receives selected documents, and results that the shards have computed |
//! | `reloading` | limits what an operator holds, and reads released documents again |
//! | `deep_pages` | asks each shard for only its share of a page |
//! | `document_parts` | fetches and keeps only what a query needs of a large document |
//! | `results`, `spill`, `partial_groups`, `group_spill` | merges and sorts the results of the shards, and hands them to the reader |
//! | `updates`, `document_updates`, `addresses` | turns the updates of a query into writes: of nodes, and of whole documents by URI |
//! | `update_size` | rejects an update early if it cannot fit into a transaction |
//! | `bulk`, `batch_scope` | runs an update in resumable batches; what such a batch may read and change |
//! | `explain`, `explain_choice`, `explain_indexes`, `statistics` | the operator tree, with estimates or with what has happened |
//! | `hints` | probable mistakes in a query, and advice for its errors |
//! | `scaling_advice` | the option that would spare a query most of its shards |
//! | `cluster_access` | what the shards of this node ask its coordinator for |
//! | `describe` | lists the paths of a container |
//! | `interface` | compiles a module without running it |
//! | `variables` | values of external variables |
//! | `request`, `batch` | what clients ask, and what they get |
//! | `running` | operators list and end the queries of all nodes, and read their statistics |
//! | `recording` | adds each query to the statistics of its shape |

mod addresses;
mod application_files;
pub(crate) mod batch;
mod batch_scope;
mod binary;
pub(crate) mod bulk;
mod cluster_access;
pub(crate) mod compiled;
mod csv;
mod deep_pages;
pub(crate) mod describe;
mod document_parts;
mod document_updates;
mod endpoint;
pub(crate) mod evaluate;
mod explain;
mod explain_choice;
mod explain_indexes;
mod fan_out;
mod group_spill;
mod held_documents;
mod here;
pub(crate) mod hints;
mod history;
mod interface;
mod joins;
pub(crate) mod key_findings;
mod key_scope;
mod key_survey;
mod module_folders;
mod module_lookup;
pub(crate) mod modules;
pub(crate) mod namespaces;
mod partial_groups;
mod pruning;
mod pushdown;
mod query_run;
mod reader;
mod recording;
mod reloading;
mod remote_waits;
pub(crate) mod request;
mod requests;
pub(crate) mod resolver;
pub(crate) mod results;
mod roles;
mod run;
mod running;
mod running_scout;
mod scaling_advice;
mod scout;
mod selection;
mod shards;
mod spill;
mod spread_read;
pub(crate) mod start;
mod statistics;
mod stylesheets;
mod update_size;
mod updates;
pub(crate) mod variables;
