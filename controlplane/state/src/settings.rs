//! The settings of a cluster, one row of [`SETTINGS`] each: its key in the configuration file, its flag, how it is read
//! and shown, and its rule.
//!
//! The command line, the configuration file, `config show` and [`apply`](crate::apply()) read this table, so that a new
//! setting is a field of [`Settings`] and a row here. `--help` lists settings in the order of the rows, `config show`
//! lists them by section.

use crate::limits::COPY_BYTES_PER_S_MIN;
use crate::limits::{MAX_SHARD_BYTES_MIN, SCRUB_BYTES_PER_S_MIN, SCRUB_INTERVAL_MS_MIN};
use crate::units::{byte_rate, duration, duration_ms, duration_range_ms, percentage, share, shown_rate};
use crate::units::{duration_or_off, shown_size, size_or_off};
use phoenixmldb_types::Settings;
use phoenixmldb_types::limits::{REPLICATION_FACTOR_MAX, SHARDS_MAX};
use phoenixmldb_types::units::period_text;
use std::fmt;

pub struct Setting {
    /// Section and key in the configuration file. Empty: the setting has only a flag.
    pub key: &'static str,
    /// The flag without its dashes. The environment variable has the same name: `PHOENIXMLDB_SHARDS`.
    pub flag: &'static str,
    /// The line of `--help`, with the default.
    pub help: &'static str,
    pub read: Read,
    /// The value as the configuration file has it. Empty: `config show` leaves the setting out.
    pub show: fn(&Settings) -> String,
    /// The rule of this setting, also in relation to other settings. Error: the rule in words, with the value.
    pub check: fn(&Settings) -> Result<(), String>,
}

/// How a value is written, and which fields it sets.
pub enum Read {
    U32(fn(&mut Settings, u32)),
    U64(fn(&mut Settings, u64)),
    /// Error: the broken rule, with the text.
    Text(fn(&mut Settings, &str) -> Result<(), String>),
    /// A name that stands for values of other settings. Their own flags and keys win over it.
    Preset {
        /// Keys of these other settings.
        of: &'static [&'static str],
        choices: &'static [Choice],
    },
}

pub struct Choice {
    pub name: &'static str,
    pub help: &'static str,
    pub set: fn(&mut Settings),
}

const SECTIONS: [&str; 2] = ["raft", "sharding"];

pub const SETTINGS: &[Setting] = &[
    Setting {
        key: "sharding.shardCount",
        flag: "shards",
        help: "Number of shards that the cluster is bootstrapped with; splits add more [default: 16]",
        read: Read::U32(|settings, count| settings.shard_count = count),
        show: |settings| settings.shard_count.to_string(),
        check: |settings| at_most(settings.shard_count, SHARDS_MAX),
    },
    Setting {
        key: "sharding.replicationFactor",
        flag: "replicas",
        help: "Replication factor: the number of replicas of each shard [default: 3]",
        read: Read::U32(|settings, copies| settings.replication_factor = copies),
        show: |settings| settings.replication_factor.to_string(),
        check: |settings| at_most(settings.replication_factor, REPLICATION_FACTOR_MAX),
    },
    Setting {
        key: "",
        flag: "expect-data-nodes",
        help: "Number of data nodes to wait for before placing shards [default: all initial members, or the \
             replication factor]",
        read: Read::U32(|settings, nodes| settings.expect_data_nodes = nodes),
        show: |_| String::new(),
        check: |_| Ok(()),
    },
    Setting {
        key: "sharding.rebalanceThreshold",
        flag: "rebalance-threshold",
        help: "Imbalance above which shards are rebalanced [default: 10%]",
        read: Read::Text(|settings, text| share(text).map(|share| settings.rebalance_threshold = share)),
        show: |settings| percentage(settings.rebalance_threshold),
        check: |settings| {
            let share = settings.rebalance_threshold;
            rule(share > 0.0 && share <= 1.0, || format!("{share} must be greater than 0 and at most 1"))
        },
    },
    Setting {
        key: "sharding.leaderZone",
        flag: "leader-zone",
        help: "Zone whose nodes lead the shards and the timestamp oracle, or off [default: off]",
        read: Read::Text(|settings, text| {
            settings.leader_zone = if text == "off" { String::new() } else { text.to_owned() };
            Ok(())
        }),
        show: |settings| if settings.leader_zone.is_empty() { "off".to_owned() } else { settings.leader_zone.clone() },
        check: |settings| {
            let zone = &settings.leader_zone;
            rule(!zone.contains(char::is_control), || format!("{zone:?} must not contain control characters"))
        },
    },
    Setting {
        key: "sharding.repairAfter",
        flag: "repair-after",
        help: "How long a data node can be down before its replicas are rebuilt on other nodes [default: 5min]",
        read: Read::Text(|settings, text| duration_ms(text).map(|ms| settings.repair_after_ms = ms)),
        show: |settings| duration(settings.repair_after_ms),
        check: |settings| rule(settings.repair_after_ms > 0, || "must be greater than 0".to_owned()),
    },
    Setting {
        key: "sharding.copyRate",
        flag: "copy-rate",
        help: "Maximum rate at which a node sends data to build replicas on other nodes, such as 50MB/s [default: \
             unlimited]",
        read: Read::Text(|settings, text| byte_rate(text).map(|rate| settings.copy_bytes_per_s = rate)),
        show: |settings| shown_rate(settings.copy_bytes_per_s),
        check: |settings| {
            let rate = settings.copy_bytes_per_s;
            rule(rate == 0 || rate >= COPY_BYTES_PER_S_MIN, || {
                format!("{} is below the minimum of {}", shown_rate(rate), shown_rate(COPY_BYTES_PER_S_MIN))
            })
        },
    },
    Setting {
        key: "sharding.maxShardBytes",
        flag: "max-shard-bytes",
        help: "Size of a shard's documents above which it is split automatically, such as 10GB, or off [default: 4GB]",
        read: Read::Text(|settings, text| size_or_off(text).map(|bytes| settings.max_shard_bytes = bytes)),
        show: |settings| shown_size(settings.max_shard_bytes),
        check: |settings| {
            let bytes = settings.max_shard_bytes;
            rule(bytes == 0 || bytes >= MAX_SHARD_BYTES_MIN, || {
                format!("{} is below the minimum of {}", shown_size(bytes), shown_size(MAX_SHARD_BYTES_MIN))
            })
        },
    },
    Setting {
        key: "sharding.scrubInterval",
        flag: "scrub-interval",
        help: "Pause between a node's background checks for corrupt data, or off [default: 1d]",
        read: Read::Text(|settings, text| duration_or_off(text).map(|ms| settings.scrub_interval_ms = ms)),
        show: |settings| period_text(settings.scrub_interval_ms),
        check: |settings| {
            let ms = settings.scrub_interval_ms;
            rule(ms == 0 || ms >= SCRUB_INTERVAL_MS_MIN, || {
                format!("{} is below the minimum of {}", duration(ms), duration(SCRUB_INTERVAL_MS_MIN))
            })
        },
    },
    Setting {
        key: "sharding.scrubRate",
        flag: "scrub-rate",
        help: "Maximum rate at which a node reads data to check it for corruption, or unlimited [default: 8MB/s]",
        read: Read::Text(|settings, text| byte_rate(text).map(|rate| settings.scrub_bytes_per_s = rate)),
        show: |settings| shown_rate(settings.scrub_bytes_per_s),
        check: |settings| {
            let rate = settings.scrub_bytes_per_s;
            rule(rate == 0 || rate >= SCRUB_BYTES_PER_S_MIN, || {
                format!("{} is below the minimum of {}", shown_rate(rate), shown_rate(SCRUB_BYTES_PER_S_MIN))
            })
        },
    },
    Setting {
        key: "raft.profile",
        flag: "raft-profile",
        help: "Raft timeout preset for a single site (lan) or geographically distant sites (wan) [default: lan]",
        read: Read::Preset {
            of: &["raft.electionTimeout", "raft.heartbeatInterval"],
            choices: &[
                Choice {
                    name: "lan",
                    help: "Single site: election timeout 150-300ms, heartbeat interval 50ms",
                    set: |settings| set_timing(settings, (150, 300), 50),
                },
                // A round trip between continents takes up to 250 ms.
                Choice {
                    name: "wan",
                    help: "Distant sites: election timeout 1000-2000ms, heartbeat interval 250ms",
                    set: |settings| set_timing(settings, (1_000, 2_000), 250),
                },
            ],
        },
        show: |_| String::new(),
        check: |_| Ok(()),
    },
    Setting {
        key: "raft.electionTimeout",
        flag: "election-timeout",
        help: "Raft election timeout, as a range or its lower bound [default: 150-300ms]",
        read: Read::Text(|settings, text| {
            (settings.election_timeout_min_ms, settings.election_timeout_max_ms) = duration_range_ms(text)?;
            Ok(())
        }),
        show: |settings| format!("{}-{}ms", settings.election_timeout_min_ms, settings.election_timeout_max_ms),
        check: |settings| {
            let (min, max) = (settings.election_timeout_min_ms, settings.election_timeout_max_ms);
            let heartbeat = settings.heartbeat_ms;
            rule(min >= heartbeat.saturating_mul(2), || {
                format!("{min} ms is less than twice the heartbeat interval of {heartbeat} ms")
            })?;
            rule(max > min, || format!("the upper bound, {max} ms, must be greater than the lower bound, {min} ms"))
        },
    },
    Setting {
        key: "raft.heartbeatInterval",
        flag: "heartbeat-interval",
        help: "Raft heartbeat interval [default: 50ms]",
        read: Read::Text(|settings, text| duration_ms(text).map(|ms| settings.heartbeat_ms = ms)),
        show: |settings| format!("{}ms", settings.heartbeat_ms),
        check: |settings| rule(settings.heartbeat_ms > 0, || "must be greater than 0".to_owned()),
    },
    Setting {
        key: "raft.snapshotThreshold",
        flag: "snapshot-threshold",
        help: "Number of log entries between snapshots [default: 10000]",
        read: Read::U64(|settings, entries| settings.snapshot_threshold = entries),
        show: |settings| settings.snapshot_threshold.to_string(),
        check: |settings| rule(settings.snapshot_threshold > 0, || "must be at least 1".to_owned()),
    },
    Setting {
        key: "raft.maxLogEntries",
        flag: "max-log-entries",
        help: "Maximum number of log entries to retain [default: 100000]",
        read: Read::U64(|settings, entries| settings.max_log_entries = entries),
        show: |settings| settings.max_log_entries.to_string(),
        check: |settings| {
            let (most, snapshot) = (settings.max_log_entries, settings.snapshot_threshold);
            rule(most >= snapshot, || format!("{most} is less than snapshotThreshold, {snapshot}"))
        },
    },
];

fn rule(holds: bool, broken: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(broken()) }
}

fn at_most(count: u32, max: u32) -> Result<(), String> {
    rule((1..=max).contains(&count), || format!("{count} is not between 1 and {max}"))
}

fn set_timing(settings: &mut Settings, election_timeout_ms: (u64, u64), heartbeat_ms: u64) {
    (settings.election_timeout_min_ms, settings.election_timeout_max_ms) = election_timeout_ms;
    settings.heartbeat_ms = heartbeat_ms;
}

impl Setting {
    /// Sets what the text stands for. Error: the broken rule, with the text.
    pub fn set(&self, settings: &mut Settings, text: &str) -> Result<(), String> {
        let not_whole = |_| format!("{text:?} is not a non-negative integer");
        match self.read {
            Read::U32(set) => set(settings, text.parse().map_err(not_whole)?),
            Read::U64(set) => set(settings, text.parse().map_err(not_whole)?),
            Read::Text(set) => set(settings, text)?,
            Read::Preset { choices, .. } => {
                let names = || choices.iter().map(|choice| choice.name).collect::<Vec<_>>().join(" or ");
                let chosen = choices.iter().find(|choice| choice.name == text);
                (chosen.ok_or_else(|| format!("{text:?} is not {}", names()))?.set)(settings);
            }
        }
        Ok(())
    }
}

/// The settings of one section of the configuration file, each with its key there.
pub fn in_section(section: &str) -> impl Iterator<Item = (&'static str, &'static Setting)> {
    SETTINGS.iter().filter_map(move |setting| {
        let (found, key) = setting.key.split_once('.')?;
        (found == section).then_some((key, setting))
    })
}

fn in_file() -> impl Iterator<Item = &'static Setting> {
    SECTIONS.into_iter().flat_map(in_section).map(|(_, setting)| setting)
}

/// Keys and values of all settings, as the configuration file has them.
#[must_use]
pub fn shown(settings: &Settings) -> Vec<(&'static Setting, String)> {
    let all = in_file().map(|setting| (setting, (setting.show)(settings)));
    all.filter(|(_, value)| !value.is_empty()).collect()
}

/// A setting whose value breaks its rule.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invalid {
    pub key: &'static str,
    pub rule: String,
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.rule)
    }
}

/// Checks every setting. Error: the first one that breaks its rule.
///
/// Check settings before they are proposed: JSON, and so the log, has no form for a number that is none.
pub fn check(settings: &Settings) -> Result<(), Invalid> {
    in_file().try_for_each(|setting| (setting.check)(settings).map_err(|rule| Invalid { key: setting.key, rule }))
}

/// What differs, as `heartbeat_ms 50 -> 100, …`; empty when nothing does. This text is part of the replicated state.
pub(crate) fn changes(old: &Settings, new: &Settings) -> String {
    macro_rules! list {
        ($($name:ident)*) => {{
            let Settings { $($name: _),* } = old; // so that a new setting has to be listed
            [$((old.$name != new.$name).then(|| format!("{} {} -> {}", stringify!($name), old.$name, new.$name))),*]
        }};
    }
    let all = list!(
        shard_count replication_factor rebalance_threshold election_timeout_min_ms election_timeout_max_ms heartbeat_ms
        snapshot_threshold max_log_entries expect_data_nodes repair_after_ms copy_bytes_per_s max_shard_bytes
        scrub_interval_ms scrub_bytes_per_s leader_zone
    );
    all.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_rule_names_the_setting_and_its_value() {
        assert_eq!(check(&Settings::default()), Ok(()));
        let wrong = |change: fn(&mut Settings), rule: &str| {
            let mut settings = Settings::default();
            change(&mut settings);
            assert_eq!(check(&settings).unwrap_err().to_string(), rule);
        };
        wrong(|s| s.shard_count = 0, "sharding.shardCount: 0 is not between 1 and 4096");
        wrong(|s| s.shard_count = 4097, "sharding.shardCount: 4097 is not between 1 and 4096");
        wrong(|s| s.replication_factor = 8, "sharding.replicationFactor: 8 is not between 1 and 7");
        wrong(
            |s| s.rebalance_threshold = f64::NAN,
            "sharding.rebalanceThreshold: NaN must be greater than 0 and at most 1",
        );
        wrong(|s| s.heartbeat_ms = 0, "raft.heartbeatInterval: must be greater than 0");
        wrong(
            |s| s.heartbeat_ms = 80,
            "raft.electionTimeout: 150 ms is less than twice the heartbeat interval of 80 ms",
        );
        wrong(
            |s| s.election_timeout_min_ms = 300,
            "raft.electionTimeout: the upper bound, 300 ms, must be greater than the lower bound, 300 ms",
        );
        wrong(|s| s.snapshot_threshold = 0, "raft.snapshotThreshold: must be at least 1");
        wrong(|s| s.copy_bytes_per_s = 999_000, "sharding.copyRate: 999kB/s is below the minimum of 4MB/s");
        wrong(|s| s.scrub_interval_ms = 24, "sharding.scrubInterval: 24ms is below the minimum of 1s");
        wrong(|s| s.scrub_bytes_per_s = 8, "sharding.scrubRate: 8B/s is below the minimum of 1MB/s");
        wrong(|s| s.repair_after_ms = 0, "sharding.repairAfter: must be greater than 0");
        wrong(|s| s.max_shard_bytes = 4, "sharding.maxShardBytes: 4B is below the minimum of 1MB");
        wrong(|s| s.max_log_entries = 9_999, "raft.maxLogEntries: 9999 is less than snapshotThreshold, 10000");
    }

    #[test]
    fn every_setting_reads_what_it_shows() {
        let other = Settings {
            shard_count: 8,
            replication_factor: 5,
            rebalance_threshold: 0.3,
            election_timeout_min_ms: 1_500,
            election_timeout_max_ms: 2_500,
            heartbeat_ms: 70,
            snapshot_threshold: 7,
            max_log_entries: 9,
            repair_after_ms: 90_000,
            copy_bytes_per_s: 12_500_000,
            scrub_interval_ms: 0,
            scrub_bytes_per_s: 0,
            max_shard_bytes: 0,
            leader_zone: "eu-1".to_owned(),
            ..Settings::default()
        };
        for settings in [Settings::default(), other] {
            let mut read = Settings::default();
            for (setting, text) in shown(&settings) {
                assert_eq!(setting.set(&mut read, &text), Ok(()), "{} {text}", setting.key);
            }
            assert_eq!(read, settings);
        }
    }

    #[test]
    fn settings_are_shown_as_the_file_has_them() {
        let text: Vec<String> =
            shown(&Settings::default()).iter().map(|(s, value)| format!("{} {value}", s.key)).collect();
        for line in [
            "raft.electionTimeout 150-300ms",
            "raft.heartbeatInterval 50ms",
            "raft.snapshotThreshold 10000",
            "raft.maxLogEntries 100000",
            "sharding.shardCount 16",
            "sharding.replicationFactor 3",
            "sharding.rebalanceThreshold 10%",
            "sharding.leaderZone off",
            "sharding.repairAfter 5min",
            "sharding.copyRate unlimited",
        ] {
            assert!(text.iter().any(|shown| shown == line), "{line} is missing in {text:?}");
        }
    }

    #[test]
    fn every_setting_has_a_flag_and_a_section_of_its_own() {
        let flags: BTreeSet<&str> = SETTINGS.iter().map(|setting| setting.flag).collect();
        assert_eq!(flags.len(), SETTINGS.len());
        let keys: BTreeSet<&str> = in_file().map(|setting| setting.key).collect();
        let with_keys = SETTINGS.iter().filter(|setting| !setting.key.is_empty());
        assert_eq!(keys.len(), with_keys.count(), "a key is used twice, or its section is not one of {SECTIONS:?}");
    }

    #[test]
    fn a_change_is_told_with_both_values() {
        let old = Settings::default();
        let new = Settings { heartbeat_ms: 60, rebalance_threshold: 0.25, ..old.clone() };
        assert_eq!(changes(&old, &old), "");
        assert_eq!(changes(&old, &new), "rebalance_threshold 0.1 -> 0.25, heartbeat_ms 50 -> 60");
    }
}
