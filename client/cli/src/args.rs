//! The list of commands, and the grammar that follows from it.

use crate::command::{Parsed, Row, row};
use crate::commands::*;
use crate::global::Global;
use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory, FromArgMatches};

/// All commands, in the order of `--help`. A row is all that a command needs beyond its own file in `commands/`.
pub const COMMANDS: &[Row] = &[
    row::<init::Init>("init", &[]),
    row::<join::Join>("join", &[]),
    row::<status::Status>("status", &["GetCluster"]),
    row::<doctor::Doctor>("doctor", &["GetCluster"]),
    row::<ready::Ready>("ready", &["Check"]),
    row::<members::Members>("members", &["GetCluster"]),
    row::<remove_node::RemoveNode>("remove-node", &["RemoveNode"]),
    row::<rebuild_node::RebuildNode>("rebuild-node", &["GetCluster", "RebuildNode"]),
    row::<rebalance::Rebalance>("rebalance", &["GetCluster", "Rebalance", "ChangeSettings"]),
    row::<node::Node>("node", &["GetCluster", "SetMaintenance"]),
    row::<ops::Ops>("ops", &["GetCluster"]),
    row::<shards::Shards>("shards", &["GetCluster"]),
    row::<dashboard::Dashboard>("dashboard", &["GetCluster", "WatchCluster"]),
    row::<locate::Locate>("locate", &["Locate"]),
    row::<check::Check>("check", &["GetCluster", "CheckShards"]),
    row::<events::Events>("events", &["ListEvents"]),
    row::<transfer_leadership::TransferLeadership>("transfer-leadership", &["GetCluster", "TransferLeadership"]),
    row::<config::Config>("config", &["ChangeSettings"]),
    row::<container::Container>("container", &["CreateContainer", "ListContainers", "GetContainer", "DeleteContainer"]),
    row::<index::Index>("index", &["CreateIndex", "DropIndex", "ListIndexes", "RebuildIndexes", "GetCluster"]),
    row::<put::Put>("put", &["PutDocument"]),
    row::<get::Get>("get", &["GetDocument"]),
    row::<metadata::Metadata>(
        "metadata",
        &["GetDocument", "BeginTransaction", "TransactionSetMetadata", "CommitTransaction"],
    ),
    row::<ls::Ls>("ls", &["ListContainers", "ListDocuments"]),
    row::<import::Import>("import", &["PutDocument"]),
    row::<export::Export>("export", &["ListContainers", "ListDocuments", "GetDocument"]),
    row::<backup::Backup>(
        "backup",
        &[
            "BeginTransaction",
            "RollbackTransaction",
            "GetCluster",
            "ListContainers",
            "ListDocuments",
            "GetDocument",
            "RecordBackup",
            "ExportAccess",
        ],
    ),
    row::<restore::Restore>(
        "restore",
        &["GetCluster", "ListContainers", "GetContainer", "GetDocument", "CreateContainer", "PutDocument"],
    ),
    row::<restore_node::RestoreNode>("restore-node", &["GetCluster", "RebuildNode"]),
    row::<rm::Rm>("rm", &["ListDocuments", "DeleteDocument"]),
    row::<query::Query>("query", &["Execute", "Explain"]),
    row::<queries::Queries>("queries", &["ListQueries"]),
    row::<kill::Kill>("kill", &["KillQuery"]),
    row::<module::Module>(
        "module",
        &["CreateContainer", "PutDocument", "ListDocuments", "GetDocument", "DeleteDocument"],
    ),
    row::<txn::Txn>(
        "txn",
        &[
            "BeginTransaction",
            "TransactionGet",
            "TransactionPut",
            "TransactionDelete",
            "TransactionExecute",
            "CommitTransaction",
            "RollbackTransaction",
            "GetTransaction",
            "ListTransactions",
        ],
    ),
    row::<drill::Drill>("drill", &["GetCluster", "CreateContainer", "PutDocument", "GetDocument", "DeleteContainer"]),
    row::<login::Login>("login", &["WhoAmI"]),
    row::<whoami::WhoAmI>("whoami", &["WhoAmI"]),
    row::<passwd::Passwd>("passwd", &["ChangePassword"]),
    row::<user::User>("user", &["AddUser", "SetUser", "RemoveUser", "ListUsers"]),
    row::<role::Role>("role", &["SetRole", "RemoveRole", "ListRoles"]),
    row::<key::Key>("key", &["CreateKey", "CreateCertificate", "RemoveKey", "ListKeys"]),
    row::<secure::Secure>("secure", &["GetSecurity", "SetSecurityLevel", "RequireLogin", "WhoAmI"]),
    row::<token::Token>("token", &["CreateJoinToken"]),
    row::<audit::Audit>("audit", &[]),
    row::<context::Context>("context", &[]),
    row::<demo::Demo>("demo", &[]),
    row::<completion::Completion>("completion", &[]),
    row::<exit_codes::ExitCodes>("exit-codes", &[]),
];

#[must_use]
pub fn grammar() -> clap::Command {
    Global::command().subcommands(COMMANDS.iter().map(Row::grammar))
}

/// Takes the flags out of a command line that clap has accepted.
pub fn read(matches: &ArgMatches) -> Result<(Global, Parsed), clap::Error> {
    let mut global = Global::from_arg_matches(matches)?;
    global.grammar = grammar;
    let missing = || clap::Error::new(ErrorKind::MissingSubcommand);
    let (name, flags) = matches.subcommand().ok_or_else(missing)?;
    let row = COMMANDS.iter().find(|row| row.name == name).ok_or_else(missing)?;
    Ok((global, row.parse(flags)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Panics unless clap accepts the line, or shows the help that it asks for.
    fn assert_accepted(words: &[String]) {
        match grammar().try_get_matches_from(words) {
            Ok(matches) => drop(read(&matches).unwrap()),
            Err(error) if error.kind() == ErrorKind::DisplayHelp => {}
            Err(error) => panic!("{words:?}: {error}"),
        }
    }

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn the_grammar_is_consistent() {
        grammar().debug_assert();
    }

    #[test]
    fn the_documented_lines_are_accepted() {
        for line in [
            "pc init --node-id node1 --cluster-id my-cluster --peers node2:5433,node3:5433",
            "pc join --node-id node2 --cluster-id my-cluster --bootstrap-peer node1:5433",
            "pc join --node-id node4 --bootstrap-peer node1:5433",
            "pc status",
            "pc transfer-leadership --to node2",
            "pc --endpoint node3:5432 put orders a.xml a.xml",
        ] {
            assert_accepted(&words(line));
        }
    }

    #[test]
    fn a_bad_name_is_refused_with_its_rule() {
        let parsed = grammar().try_get_matches_from(["pc", "init", "--node-id", "a b", "--cluster-id", "c"]);
        let message = parsed.unwrap_err().to_string();
        assert!(message.contains("[a-z0-9][a-z0-9._-]{0,62}"), "{message}");
    }

    /// The dashboard tells operators what to type.
    #[test]
    fn every_command_on_the_dashboard_is_accepted() {
        for command in phoenixmldb_tui::attention::COMMANDS.into_iter().chain(["shards 3"]) {
            assert_accepted(&words(&format!("phoenixmldb-cluster --endpoint a:1,b:2 {command}")));
        }
    }

    #[test]
    fn top_is_another_name_for_the_dashboard() {
        assert!(grammar().try_get_matches_from(["pc", "top", "--once", "--width", "80"]).is_ok());
        assert!(grammar().try_get_matches_from(["pc", "dashboard", "--watch"]).is_err(), "--watch is about JSON");
    }
}
