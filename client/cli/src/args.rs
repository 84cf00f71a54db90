//! The list of commands, and the grammar that follows from it.

use crate::command::{Parsed, Row, row};
use crate::commands::*;
use crate::global::Global;
use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory, FromArgMatches};

/// All commands. Besides its own file in `commands/`, a command needs a row here and an entry in [`GROUPS`].
pub const COMMANDS: &[Row] = &[
    row::<init::Init>("init", &[]),
    row::<join::Join>("join", &[]),
    row::<status::Status>("status", &["GetCluster"]),
    row::<doctor::Doctor>("doctor", &["GetCluster", "GetNodeMetrics"]),
    row::<support_bundle::SupportBundle>("support-bundle", &["GetCluster", "ListEvents", "GetNodeMetrics"]),
    row::<ready::Ready>("ready", &["Check"]),
    row::<members::Members>("members", &["GetCluster"]),
    row::<remove_node::RemoveNode>("remove-node", &["RemoveNode"]),
    row::<rebuild_node::RebuildNode>("rebuild-node", &["GetCluster", "RebuildNode"]),
    row::<recover_quorum::RecoverQuorum>("recover-quorum", &["RecoverQuorum", "GetCluster"]),
    row::<finalize::Finalize>("finalize", &["GetCluster", "FinalizeUpgrade"]),
    row::<rebalance::Rebalance>("rebalance", &["GetCluster", "Rebalance", "ChangeSettings"]),
    row::<split_shard::SplitShard>("split-shard", &["GetCluster", "SplitShard"]),
    row::<node::Node>("node", &["GetCluster", "SetMaintenance"]),
    row::<ops::Ops>("ops", &["GetCluster"]),
    row::<shards::Shards>("shards", &["GetCluster"]),
    row::<dashboard::Dashboard>("dashboard", &["GetCluster", "WatchCluster"]),
    row::<locate::Locate>("locate", &["Locate"]),
    row::<check::Check>("check", &["GetCluster", "CheckShards", "ListContainers"]),
    row::<events::Events>("events", &["ListEvents"]),
    row::<transfer_leadership::TransferLeadership>("transfer-leadership", &["GetCluster", "TransferLeadership"]),
    row::<config::Config>("config", &["ChangeSettings"]),
    row::<container::Container>(
        "container",
        &[
            "CreateContainer",
            "ListContainers",
            "GetContainer",
            "UpdateContainer",
            "RenameContainer",
            "DeleteContainer",
            "SetRules",
            "ListDeletedContainers",
            "ValidateDocuments",
            "DescribeContainer",
        ],
    ),
    row::<index::Index>(
        "index",
        &["CreateIndex", "DropIndex", "ListIndexes", "RebuildIndexes", "GetCluster", "Execute"],
    ),
    row::<put::Put>("put", &["PutDocument"]),
    row::<get::Get>("get", &["GetDocument"]),
    row::<metadata::Metadata>(
        "metadata",
        &["GetDocument", "BeginTransaction", "TransactionSetMetadata", "CommitTransaction"],
    ),
    row::<label::Label>("label", &["GetDocument", "BeginTransaction", "TransactionSetMetadata", "CommitTransaction"]),
    row::<ls::Ls>("ls", &["ListContainers", "ListDocuments"]),
    row::<watch::Watch>("watch", &["ListChanges"]),
    row::<history::History>("history", &["ListVersions"]),
    row::<diff::Diff>("diff", &["ListVersions", "GetDocument"]),
    row::<revert::Revert>("revert", &["ListVersions", "GetDocument", "PutDocument"]),
    row::<import::Import>("import", &["CreateDocuments", "PutDocument", "GetDocument", "GetContainer"]),
    row::<export::Export>("export", &["ListContainers", "ListDocuments", "GetDocuments", "GetDocument"]),
    row::<backup::Backup>(
        "backup",
        &[
            "BeginTransaction",
            "RollbackTransaction",
            "GetCluster",
            "ListContainers",
            "ListDocuments",
            "GetDocuments",
            "GetDocument",
            "ListDeletedContainers",
            "PinSnapshot",
            "RecordBackup",
            "WhoAmI",
            "ListUsers",
            "ExportAccess",
        ],
    ),
    row::<restore::Restore>(
        "restore",
        &[
            "GetCluster",
            "ListContainers",
            "GetContainer",
            "GetDocument",
            "MarkAtomicRestore",
            "CreateContainer",
            "BeginTransaction",
            "RollbackTransaction",
            "PrepareRestore",
            "PutDocument",
            "RestoreDocuments",
        ],
    ),
    row::<restore_node::RestoreNode>(
        "restore-node",
        &["GetCluster", "ListContainers", "PostponeRebuild", "RebuildNode", "StageBackup"],
    ),
    row::<rm::Rm>("rm", &["ListDocuments", "DeleteDocument"]),
    row::<transfer::Cp>("cp", &["ListDocuments", "BeginTransaction", "TransactionExecute", "CommitTransaction"]),
    row::<transfer::Mv>("mv", &["ListDocuments", "BeginTransaction", "TransactionExecute", "CommitTransaction"]),
    row::<query::Query>("query", &["Execute", "Explain", "PrepareBulkUpdate", "RunBulkUpdate"]),
    // Its calls depend on its input, which the examples do not have.
    row::<shell::Shell>("shell", &[]),
    row::<transform::Transform>("transform", &["Execute", "ListDocuments"]),
    row::<queries::Queries>("queries", &["ListQueries", "ListQueryStatistics"]),
    row::<kill::Kill>("kill", &["KillQuery"]),
    row::<module::Module>("module", &["PutModule", "ListDocuments", "GetDocument", "DeleteModule"]),
    row::<deploy::Deploy>("deploy", &["Deploy"]),
    row::<application::Application>("application", &["ListApplications", "ListEndpoints", "Undeploy"]),
    row::<endpoint::Endpoint>("endpoint", &["ListEndpoints", "GetEndpoint", "PutEndpoint", "DeleteEndpoint"]),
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
    row::<standby::Standby>(
        "standby",
        &["GetCluster", "FollowPrimary", "SwitchOver", "PromoteStandby", "RemoveStandby"],
    ),
    row::<drill::Drill>("drill", &["GetCluster", "CreateContainer", "PutDocument", "GetDocument", "DeleteContainer"]),
    row::<login::Login>("login", &["WhoAmI", "GetSignIn"]),
    row::<logout::Logout>("logout", &[]),
    row::<whoami::WhoAmI>("whoami", &["WhoAmI"]),
    row::<passwd::Passwd>("passwd", &["ChangePassword"]),
    row::<user::User>("user", &["AddUser", "SetUser", "RemoveUser", "ListUsers"]),
    row::<role::Role>("role", &["SetRole", "RemoveRole", "ListRoles"]),
    row::<key::Key>("key", &["CreateKey", "CreateCertificate", "RemoveKey", "ListKeys"]),
    row::<oidc::Oidc>("oidc", &["SetProvider", "MapGroup", "CheckToken", "ListProviders", "RemoveProvider"]),
    row::<secure::Secure>("secure", &["GetSecurity", "GetNodeMetrics", "SetSecurityLevel", "RequireLogin", "WhoAmI"]),
    row::<allow::Allow>("allow", &["AllowHosts", "GetSecurity"]),
    row::<token::Token>("token", &["CreateJoinToken"]),
    row::<audit::Audit>("audit", &[]),
    row::<context::Context>("context", &[]),
    row::<demo::Demo>("demo", &[]),
    row::<completion::Completion>("completion", &[]),
    row::<exit_codes::ExitCodes>("exit-codes", &[]),
];

/// The headings of `--help` and of the command reference, each with its commands in display order.
pub const GROUPS: &[(&str, &[&str])] = &[
    (
        "Data",
        &[
            "container",
            "put",
            "get",
            "ls",
            "cp",
            "mv",
            "rm",
            "metadata",
            "label",
            "history",
            "diff",
            "revert",
            "watch",
            "import",
            "export",
            "query",
            "shell",
            "transform",
            "queries",
            "kill",
            "txn",
            "index",
            "locate",
        ],
    ),
    ("Applications", &["deploy", "application", "endpoint", "module"]),
    (
        "Cluster",
        &[
            "init",
            "join",
            "status",
            "doctor",
            "support-bundle",
            "ready",
            "members",
            "shards",
            "events",
            "config",
            "node",
            "remove-node",
            "rebuild-node",
            "recover-quorum",
            "finalize",
            "rebalance",
            "split-shard",
            "transfer-leadership",
            "ops",
            "check",
        ],
    ),
    ("Backup", &["backup", "restore", "restore-node", "standby"]),
    (
        "Security",
        &["secure", "allow", "login", "logout", "whoami", "passwd", "user", "role", "key", "oidc", "token", "audit"],
    ),
    ("Tools", &["dashboard", "demo", "drill", "context", "completion", "exit-codes"]),
];

/// The help heading that separates the flags of all commands from a command's own.
const GLOBAL_OPTIONS: &str = "Global options";

#[must_use]
pub fn grammar() -> clap::Command {
    let grammar = Global::command().mut_args(|arg| arg.help_heading(GLOBAL_OPTIONS));
    let grammar = grammar.subcommands(COMMANDS.iter().map(Row::grammar));
    // clap cannot group subcommands, so the template shows our own listing in place of clap's.
    let header = grammar.get_styles().get_header();
    let options = format!("{header}{GLOBAL_OPTIONS}:{header:#}");
    // The examples come first, because few readers reach the end of that listing.
    let top = "{about-with-newline}\n{usage-heading} {usage}{after-help}\n\n{before-help}";
    let template = [top, options.as_str(), "\n{options}"].concat();
    let listing = grouped_commands(&grammar);
    grammar.before_help(listing).help_template(template)
}

/// Lists the commands with their summaries under the headings of [`GROUPS`].
fn grouped_commands(grammar: &clap::Command) -> String {
    let (header, literal) = (grammar.get_styles().get_header(), grammar.get_styles().get_literal());
    let width = COMMANDS.iter().map(|row| row.name.len()).max().unwrap_or(0);
    let mut lines = Vec::new();
    for (heading, names) in GROUPS {
        lines.push(format!("{header}{heading}:{header:#}"));
        for name in *names {
            let about = grammar.find_subcommand(name).and_then(clap::Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            lines.push(format!("  {literal}{name:<width$}{literal:#}  {about}"));
        }
        lines.push(String::new());
    }
    lines.join("\n").trim_end().to_owned()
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

    /// The plain text that a command line with `--help` prints.
    fn help(line: &str) -> String {
        grammar().try_get_matches_from(words(line)).unwrap_err().to_string()
    }

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let grammar = grammar();
        let visible = grammar.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn the_help_lists_commands_under_their_groups() {
        let help = help("pc --help");
        for (heading, names) in GROUPS {
            assert!(help.contains(&format!("\n\n{heading}:\n  {} ", names[0])), "{heading}: {help}");
        }
        assert!(help.contains("\n\nGlobal options:\n") && help.contains("--endpoint"), "{help}");
    }

    #[test]
    fn the_help_shows_its_examples_on_the_first_screen() {
        let help = help("pc --help");
        assert!(help.lines().take(12).any(|line| line == "  phoenixmldb-cluster shell"), "{help}");
    }

    #[test]
    fn a_command_lists_its_own_flags_before_the_global_ones() {
        for (line, flag) in [("pc query --help", "--limit-output"), ("pc container create --help", "--shard-key-path")]
        {
            let help = help(line);
            let (own, global) = help.split_once("\nGlobal options:\n").unwrap();
            assert!(own.contains(flag) && !own.contains("--endpoint") && global.contains("--endpoint"), "{help}");
        }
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
        for command in
            phoenixmldb_tui::attention::COMMANDS.map(|(_, command)| command).into_iter().chain(["shards 3", "events"])
        {
            assert_accepted(&words(&format!("phoenixmldb-cluster --endpoint a:1,b:2 {command}")));
        }
    }

    #[test]
    fn top_is_another_name_for_the_dashboard() {
        assert!(grammar().try_get_matches_from(["pc", "top", "--once", "--width", "80"]).is_ok());
        assert!(grammar().try_get_matches_from(["pc", "dashboard", "--watch"]).is_err(), "--watch is about JSON");
    }
}
