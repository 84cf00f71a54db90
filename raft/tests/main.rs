//! Integration tests of Raft groups, simulated and over gRPC. They form one binary, so shared code is compiled and linked once.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod busy;
mod common;
mod disk_rollback;
mod faults;
mod full_disks;
mod groups;
mod leadership_transfer;
mod leases;
mod log_loss;
mod membership;
mod model;
mod only_member;
mod partitions;
mod restarts;
