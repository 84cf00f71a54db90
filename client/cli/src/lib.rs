//! `phoenixmldb-cluster`: the command line of operators and users.
//!
//! | file | what |
//! |---|---|
//! | [`args`] | the list of commands, and the grammar |
//! | `commands/` | a file for each command: flags, examples, and what it does |
//! | [`command`] | what a command consists of |
//! | [`global`] | the flags of all commands |
//! | `values`, `consistency` | values of flags |
//! | [`contexts`] | which cluster a command talks to |
//! | `login`, `login_flags`, `secrets` | who a command signs in as; passwords and keys, which are never arguments |
//! | `provider_login` | logging in through an identity provider |
//! | [`output`], `table`, `confirm` | results to stdout, notes and questions to stderr |
//! | `progress_line` | the progress of an operation that a command waits for |
//! | [`error`], [`exit`] | what went wrong, and the table of exit codes |
//! | `warnings` | the schema warnings of a write |
//! | `cluster` | nodes and shards as tables |
//! | `applications` | deployments and endpoints as text and JSON, and their errors |
//! | `bootstrap` | what `init` and `join` leave in a node's folder |
//! | `files` | reads and saves the files that commands name |
//! | [`diagnostic`] | errors of queries, with the wrong part underlined |
//! | `encryption` | the flags for encrypted connections |
//! | `hints` | shows the hints of the server |
//!
//! No file imports one that imports it: `commands` import the files below them in this table, [`args`] imports
//! `commands`.

// Only tests and benchmarks of this project import this crate.
#![allow(missing_docs)]

mod applications;
pub mod args;
mod bootstrap;
mod cluster;
pub mod command;
mod commands;
mod confirm;
mod consistency;
pub mod contexts;
pub mod diagnostic;
pub mod encryption;
pub mod error;
pub mod exit;
mod files;
pub mod global;
mod hints;
mod login;
mod login_flags;
pub mod output;
mod progress_line;
mod provider_login;
mod secrets;
mod table;
mod values;
mod warnings;
