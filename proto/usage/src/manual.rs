//! Generates a man page for a binary and for each of its commands.

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, ArgMatches, Command, value_parser};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use jiff::Timestamp;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::io;
use std::path::PathBuf;

pub(crate) const COMMAND: &str = "manual";

/// The command line `PROGRAM manual DIRECTORY`.
pub(crate) fn grammar(program: &Command) -> Command {
    let directory = Arg::new("DIRECTORY").required(true).value_parser(value_parser!(PathBuf));
    let manual = Command::new(COMMAND)
        .about("Write the man pages")
        .arg(directory.help("Output directory, which is created if it is missing"));
    let name = program.get_name().to_owned();
    Command::new(COMMAND).bin_name(&name).display_name(name).subcommand(manual)
}

/// Writes the pages of `program`. `matches` were parsed with [`grammar`].
pub(crate) fn run(program: Command, matches: &ArgMatches) -> io::Result<()> {
    let directory = matches.subcommand_matches(COMMAND).and_then(|manual| manual.get_one::<PathBuf>("DIRECTORY"));
    let directory = directory.expect("the grammar requires a directory");
    fs_err::create_dir_all(directory)?;
    pages(program, &date())?.into_iter().try_for_each(|(name, page)| fs_err::write(directory.join(name), page))
}

/// Follows `SOURCE_DATE_EPOCH`, so that packages are reproducible.
fn date() -> String {
    let fixed = std::env::var("SOURCE_DATE_EPOCH").ok().and_then(|seconds| seconds.parse().ok());
    let seconds = fixed.unwrap_or_else(|| (SystemClock.wall_ms() / 1_000).cast_signed());
    Timestamp::from_second(seconds).unwrap_or_default().strftime("%F").to_string()
}

/// The file name and the content of each page.
fn pages(program: Command, date: &str) -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut program = program.disable_help_subcommand(true);
    program.build();
    let (mut pending, mut pages) = (vec![&program], Vec::new());
    while let Some(command) = pending.pop() {
        pending.extend(command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()));
        let man = Man::new(command.clone().after_help(Resettable::<StyledStr>::Reset))
            .title(command.get_display_name().unwrap_or(command.get_name()).to_uppercase())
            .date(date)
            .source(concat!("PhoenixmlDb ", env!("CARGO_PKG_VERSION")))
            .manual("PhoenixmlDb Manual");
        let mut rendered = Vec::new();
        man.render(&mut rendered)?;
        // clap_mangen surrounds the blank line before a list of values with line breaks, which mandoc warns about.
        let mut page = String::from_utf8_lossy(&rendered).replace("\n.br\n\n.br\n", "\n.sp\n").into_bytes();
        if let Some(text) = command.get_after_help() {
            closing_sections(&text.to_string()).to_writer(&mut page)?;
        }
        pages.push((man.get_filename(), page));
    }
    Ok(pages)
}

/// Formats the text that follows the options in `--help`. clap_mangen would refill its examples and tables as prose.
fn closing_sections(text: &str) -> Roff {
    let is_verbatim = |line: &str| line.starts_with(|first: char| first == ' ' || first.is_ascii_digit());
    let mut roff = Roff::new();
    for (number, paragraph) in text.trim_end().split("\n\n").enumerate() {
        let mut lines: Vec<&str> = paragraph.lines().filter(|line| !line.is_empty()).collect();
        let heading = lines.first().copied().and_then(|line| line.strip_suffix(':'));
        match heading.filter(|heading| heading.split(' ').count() <= 2) {
            Some(heading) => {
                roff.control("SH", [heading.to_uppercase().as_str()]);
                lines.remove(0);
            }
            None if number == 0 => {
                roff.control("SH", ["NOTES"]);
            }
            None => {
                roff.control("PP", []);
            }
        }
        for run in lines.chunk_by(|a, b| is_verbatim(a) == is_verbatim(b)) {
            if is_verbatim(run[0]) {
                roff.control("nf", []).text([roman(run.join("\n"))]).control("fi", []);
            } else {
                roff.text([roman(run.join("\n"))]);
            }
        }
    }
    roff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_visible_command_has_a_page_with_verbatim_examples() {
        let list = Command::new("ls").after_help("A note.\n\nExamples:\n  px user ls\n  px user ls | head");
        let program = Command::new("px").subcommand(Command::new("user").subcommand(list));
        let pages = pages(program.subcommand(Command::new("internal").hide(true)), "2026-01-02").unwrap();
        let names: Vec<&str> = pages.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["px.1", "px-user.1", "px-user-ls.1"]);
        let page = String::from_utf8_lossy(&pages[2].1);
        assert!(page.contains(".TH PX-USER-LS 1 2026-01-02 "), "{page}");
        assert!(
            page.ends_with(".SH NOTES\nA note.\n.SH EXAMPLES\n.nf\n  px user ls\n  px user ls | head\n.fi\n"),
            "{page}"
        );
    }
}
