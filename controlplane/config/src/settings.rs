//! The settings of the cluster on the command line: one flag for each row of [`SETTINGS`].

use crate::error::{ConfigError, wrong};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser, ValueParser};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};
use phoenixmldb_raft::limits::PURGE_MARGIN_ENTRIES;
use phoenixmldb_state::settings::{Read, SETTINGS, Setting, check};
use phoenixmldb_types::Settings;
use std::collections::BTreeMap;

/// What the flags say, by their names.
#[derive(Clone, Debug, Default)]
pub struct SettingFlags(BTreeMap<&'static str, String>);

fn argument(setting: &'static Setting) -> Arg {
    // The parser keeps names for as long as the program runs.
    let name: &'static str = setting.flag.replace('-', "_").to_uppercase().leak();
    let variable: &'static str = format!("PHOENIXMLDB_{name}").leak();
    let parser: ValueParser = match setting.read {
        Read::U32(_) => value_parser!(u32).map(|number| number.to_string()).into(),
        Read::U64(_) => value_parser!(u64).map(|number| number.to_string()).into(),
        Read::Text(_) => ValueParser::string(),
        Read::Preset { choices, .. } => {
            let values = choices.iter().map(|choice| PossibleValue::new(choice.name).help(choice.help));
            PossibleValuesParser::new(values).into()
        }
    };
    let argument = Arg::new(setting.flag).long(setting.flag).value_name(name).help(setting.help);
    argument.env(variable).hide_env_values(true).value_parser(parser)
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.iter().map(argument))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |setting: &Setting| Some((setting.flag, matches.get_one::<String>(setting.flag)?.clone()));
        Ok(Self(SETTINGS.iter().filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl SettingFlags {
    /// Puts what the flags say in place of these settings. Error: names the flag.
    pub(crate) fn apply(&self, settings: &mut Settings) -> Result<(), ConfigError> {
        for setting in SETTINGS {
            if let Some(text) = self.0.get(setting.flag) {
                setting.set(settings, text).map_err(|rule| wrong(format!("--{}", setting.flag), rule))?;
            }
        }
        Ok(())
    }
}

/// Checks every setting. Error: names the key.
pub fn check_settings(settings: &Settings) -> Result<(), ConfigError> {
    check(settings).map_err(|invalid| wrong(invalid.key, invalid.rule))
}

/// Warnings about settings that are allowed and may surprise.
pub(crate) fn notes(settings: &Settings) -> impl Iterator<Item = String> {
    let copies = settings.replication_factor;
    let even = copies
        .is_multiple_of(2)
        .then(|| format!("replicationFactor {copies} is even: it tolerates no more failures than {}", copies - 1));
    short_log(settings).into_iter().chain(even)
}

/// A log keeps more entries than there are between two snapshots, so that a follower that is a little behind needs no
/// snapshot.
fn short_log(settings: &Settings) -> Option<String> {
    let (given, least) = (settings.max_log_entries, settings.snapshot_threshold.saturating_add(PURGE_MARGIN_ENTRIES));
    let margin = PURGE_MARGIN_ENTRIES;
    (given < least).then(|| {
        format!(
            "maxLogEntries {given} is raised to {least}: the log keeps at least {margin} entries more than \
             snapshotThreshold"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clusters were formed with logs that are as long as the distance between their snapshots.
    #[test]
    fn a_short_log_is_accepted_with_a_warning() {
        let close = Settings { snapshot_threshold: 4_000, max_log_entries: 4_000, ..Settings::default() };
        assert_eq!(check_settings(&close), Ok(()));
        let note = short_log(&close).unwrap();
        assert!(note.starts_with("maxLogEntries 4000 is raised to 5000"), "{note}");
        assert_eq!(short_log(&Settings::default()), None);
    }

    #[test]
    fn every_setting_is_documented() {
        let page = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/configuration.md");
        let page = std::fs::read_to_string(page).unwrap();
        for setting in SETTINGS {
            let row = match setting.key {
                "" => format!("| | `--{}` |", setting.flag),
                key => format!("| `{key}` | `--{}` |", setting.flag),
            };
            assert!(page.contains(&row), "docs/reference/configuration.md has no row {row}");
        }
    }
}
