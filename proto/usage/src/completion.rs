//! Generates shell completion scripts.

use clap::Command;
pub use clap_complete::Shell;

/// Print a shell completion script
#[derive(clap::Args, Debug)]
pub struct Completion {
    /// Target shell
    pub shell: Shell,
}

/// The script that completes the commands and flags of `grammar` in `shell`.
#[must_use]
pub fn completion_script(shell: Shell, mut grammar: Command) -> String {
    let name = grammar.get_name().to_owned();
    // For Bash, clap_complete escapes a hyphen in the binary's name in two different ways, so that no subcommand ever
    // matches. Generate the script for a name without hyphens, and register it for the real one.
    let generated_name = if shell == Shell::Bash { name.replace('-', "__") } else { name.clone() };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut grammar, &generated_name, &mut script);
    String::from_utf8_lossy(&script).replace(&format!(" {generated_name}\n"), &format!(" {name}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Arg;

    #[test]
    fn bash_completes_the_flags_of_subcommands() {
        let remove = Command::new("remove-node").arg(Arg::new("cancel").long("cancel"));
        let script = completion_script(Shell::Bash, Command::new("px-cluster").subcommand(remove));
        let complete = "COMP_WORDS=(px-cluster remove-node --can); COMP_CWORD=2
            function=$(complete -p px-cluster | grep -o '_px[a-z_]*')
            $function px-cluster --can remove-node
            echo ${COMPREPLY[*]}";
        let output =
            std::process::Command::new("bash").arg("-c").arg(format!("{script}\n{complete}")).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "--cancel\n", "{output:?}");
    }
}
