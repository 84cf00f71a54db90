//! How a process was started, so that the same one can be started again: program, arguments, environment, folder, and where
//! its output goes. `procfs` is not used, because it drops empty arguments and rejects those that are not UTF-8.

use crate::error::DrillError;
use fs_err as fs;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

#[derive(Debug)]
pub(crate) struct CommandLine {
    program: PathBuf,
    /// The first one is the name under which the program was called.
    pub(crate) args: Vec<OsString>,
    env: Vec<(OsString, OsString)>,
    folder: PathBuf,
    output: [Option<File>; 2],
}

/// The parts of a list as `/proc` shows it: each ends with a zero byte.
fn parts(list: &[u8]) -> Vec<OsString> {
    let list = list.strip_suffix(b"\0").unwrap_or(list);
    list.split(|byte| *byte == 0).map(|part| OsString::from_vec(part.to_vec())).collect()
}

fn variable(text: &OsString) -> Option<(OsString, OsString)> {
    let at = text.as_bytes().iter().position(|byte| *byte == b'=')?;
    let (name, value) = text.as_bytes().split_at(at);
    Some((OsStr::from_bytes(name).to_owned(), OsStr::from_bytes(&value[1..]).to_owned()))
}

/// The path of a program. After an upgrade the system adds to it that the old file is deleted; the new one has its place.
fn present(program: &Path) -> PathBuf {
    let path = program.as_os_str().as_bytes();
    PathBuf::from(OsStr::from_bytes(path.strip_suffix(b" (deleted)").unwrap_or(path)))
}

impl CommandLine {
    /// Reads how a process was started. Error: it is gone, or belongs to another user.
    pub(crate) fn of(pid: u32) -> Result<Self, DrillError> {
        let of = |name: &str| PathBuf::from(format!("/proc/{pid}/{name}"));
        let io = || DrillError::io(format!("process {pid}"));
        // A terminal, a file or a pipe can be opened once more, and a socket cannot.
        let output = |number: u32| std::fs::OpenOptions::new().append(true).open(of(&format!("fd/{number}"))).ok();
        Ok(Self {
            program: present(&fs::read_link(of("exe")).map_err(io())?),
            args: parts(&fs::read(of("cmdline")).map_err(io())?),
            env: parts(&fs::read(of("environ")).map_err(io())?).iter().filter_map(variable).collect(),
            folder: fs::read_link(of("cwd")).map_err(io())?,
            output: [output(1), output(2)],
        })
    }

    /// Whether systemd has started the process: then it also starts it again.
    pub(crate) fn is_of_a_service(&self, pid: u32) -> bool {
        self.env.iter().any(|(name, value)| name == "SYSTEMD_EXEC_PID" && *value == *pid.to_string())
    }

    /// Starts the program. It goes on when this one ends, and Ctrl-C does not reach it.
    pub(crate) fn start(&self) -> Result<Child, DrillError> {
        let io = || DrillError::io(self.program.display().to_string());
        let mut command = Command::new(&self.program);
        if let Some((name, args)) = self.args.split_first() {
            command.arg0(name).args(args);
        }
        command
            .env_clear()
            .envs(self.env.iter().cloned())
            .current_dir(&self.folder)
            .stdin(Stdio::null())
            .process_group(0);
        for (place, file) in self.output.iter().enumerate() {
            let to = file.as_ref().map_or_else(|| Ok(Stdio::null()), |file| file.try_clone().map(Stdio::from));
            let to = to.map_err(io())?;
            if place == 0 {
                command.stdout(to)
            } else {
                command.stderr(to)
            };
        }
        command.spawn().map_err(io())
    }

    /// The same program with other arguments at the end, and another file for its output.
    pub(crate) fn with(&self, more: impl IntoIterator<Item = OsString>, log: File) -> Self {
        let args = self.args.iter().cloned().chain(more).collect();
        let (program, env, folder) = (self.program.clone(), self.env.clone(), self.folder.clone());
        Self { program, args, env, folder, output: [None, Some(log)] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn a_process_is_started_again_as_it_was() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let script = r#"echo "$0 $1 $A $PWD"; read -r line"#;
        let mut first = Command::new("/bin/sh")
            .args(["-c", script, "b c", "d"])
            .env_clear()
            .envs([("A", "x=\ny"), ("SYSTEMD_EXEC_PID", "1")])
            .current_dir(folder.path())
            .stdin(Stdio::piped())
            .stdout(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let written = || std::fs::read_to_string(&log).unwrap();
        while written().is_empty() {
            std::thread::yield_now();
        }
        let line = CommandLine::of(first.id()).unwrap();
        assert!(line.is_of_a_service(1) && !line.is_of_a_service(first.id()));
        drop(first.stdin.take());
        first.wait().unwrap();
        let once = written();
        assert!(once.starts_with("b c d x=\ny /"), "{once}");
        // Its standard input is empty now, so it ends by itself.
        line.start().unwrap().wait().unwrap();
        assert_eq!(written(), once.repeat(2));
        assert!(CommandLine::of(u32::MAX).is_err());

        let other = File::create(folder.path().join("other")).unwrap();
        line.with([OsString::from("e")], other).start().unwrap().wait().unwrap();
        let mut text = String::new();
        File::open(&log).unwrap().read_to_string(&mut text).unwrap();
        assert_eq!(text, once.repeat(2), "the output goes elsewhere");
    }

    #[test]
    fn an_upgraded_program_is_found_under_its_old_path() {
        assert_eq!(present(Path::new("/bin/a (deleted)")), Path::new("/bin/a"));
        assert_eq!(present(Path::new("/bin/a")), Path::new("/bin/a"));
    }
}
