//! The HTTP tests of earlier releases, on today's harness. `tests/released/run` takes them from git and builds this target.

#![allow(warnings)] // released code cannot follow later lints

include!(env!("PHOENIXMLDB_RELEASED_MODULES"));
