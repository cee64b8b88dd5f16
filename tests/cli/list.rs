//! `atropos list scenarios` with a folder, and on a terminal.

use serde_json::Value;

use crate::folder::Folder;
use crate::shipped;

fn list_shipped(prefix: &str) -> Vec<String> {
    let mut names = Vec::new();
    for name in shipped::names() {
        if name.starts_with(prefix) {
            names.push(name);
        }
    }

    names.sort();
    names
}

#[test]
#[ignore = "slow tier"]
fn pipe_gets_one_line_for_each_scenario_of_the_folder() {
    let folder = Folder::new("list-folder");
    for (argument, prefix) in [
        ("", ""),
        ("zookeeper", "zookeeper/"),
        ("./scenarios/abd/", "abd/"),
        ("bugs", "bugs/"),
        ("bugs/paxos", "bugs/paxos/"),
    ] {
        let ended = folder
            .atropos(&format!("list scenarios {argument}"))
            .with(0);
        let lines = ended.out.lines().skip(1);
        let names: Vec<_> = lines
            .filter_map(|line| line.split_whitespace().next())
            .collect();

        assert_eq!(names, list_shipped(prefix), "{argument}");
    }
}

#[test]
fn json_has_own_and_shipped_scenarios_of_the_folder() {
    let folder = Folder::new("list-json");
    folder.write("scenarios/raft/a.toml", "protocol = \"raft\"\n");

    let ended = folder.atropos("list scenarios raft --json").with(0);
    let json: Value = serde_json::from_str(&ended.out).unwrap();
    let scenarios = json["scenarios"].as_array().unwrap();

    assert_eq!(scenarios.len(), list_shipped("raft/").len() + 1);
    assert_eq!(scenarios[0]["file"], "scenarios/raft/a.toml");
}

#[test]
fn wrong_folder_is_an_error_with_a_remedy() {
    let folder = Folder::new("list-errors");
    for (arguments, remedy) in [
        ("scenarios rafft", "did you mean `raft`?"),
        ("scenarios bugs/paxo --json", "did you mean `bugs/paxos`?"),
        ("scenarios nothing-similar", "the folders are abd, "),
        ("scenarios raft/storm.toml", "`atropos explain raft/storm`"),
        ("bugs raft", "`atropos list scenarios bugs/raft`"),
    ] {
        let ended = folder.atropos(&format!("list {arguments}")).with(2);
        assert!(
            ended.out.is_empty() && ended.err.contains(remedy),
            "{ended:?}"
        );
    }
}

#[cfg(target_os = "linux")]
mod on_terminal {
    use std::ffi::CStr;
    use std::fs::File;
    use std::io::Read;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::OpenOptionsExt;

    use super::{Folder, list_shipped};

    #[test]
    #[ignore = "slow tier"]
    fn overview_describes_each_folder_and_where_to_begin() {
        let text = run(&Folder::new("list-overview"), "list scenarios");
        assert!(text.lines().count() < 40, "{text}");
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");

        let names = list_shipped("");
        for name in &names {
            let prefix = name.split_inclusive('/').next().unwrap();
            let count = names.iter().filter(|name| name.starts_with(prefix)).count();
            let row = find_row(&text, prefix);

            assert!(
                row.starts_with(&format!("{count}  ")),
                "{prefix} needs its count and a description: {row}"
            );
        }

        // The step of a renamed scenario would disappear silently.
        for command in ["run", "sweep", "compare", "new", "list"] {
            assert!(text.contains(&format!("\n  atropos {command} ")), "{text}");
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn overview_shows_own_and_invalid_scenarios() {
        let folder = Folder::new("list-own");
        folder.write("scenarios/raft/bad.toml", "nodes = 0\n");
        folder.write(
            "scenarios/mine.toml",
            "description = \"Mine.\"\nprotocol = \"raft\"\n",
        );

        let text = run(&folder, "list scenarios");
        assert_eq!(find_row(&text, "mine"), "Mine.");
        assert!(find_row(&text, "raft/").ends_with("; 1 invalid"), "{text}");
    }

    #[test]
    fn folder_shows_its_scenarios_and_subfolders() {
        let folder = Folder::new("list-subfolders");
        let names = list_shipped("bugs/paxos/");

        let bugs = run(&folder, "list scenarios bugs");
        assert_eq!(find_row(&bugs, "bugs/paxos/"), names.len().to_string());

        // A terminal of unknown size counts as 80 columns wide.
        let paxos = run(&folder, "list scenarios bugs/paxos/");
        assert!(
            paxos.lines().all(|line| line.chars().count() <= 80),
            "{paxos}"
        );
        for name in names {
            assert_ne!(find_row(&paxos, &name), "");
        }
    }

    #[test]
    fn json_is_the_same_as_in_a_pipe() {
        let folder = Folder::new("list-same-json");
        let arguments = "list scenarios abd --json";

        assert_eq!(run(&folder, arguments), folder.atropos(arguments).out);
    }

    /// Returns the rest of the line that begins with `name`.
    fn find_row<'a>(text: &'a str, name: &str) -> &'a str {
        let start = format!("  {name} ");
        let row = text.lines().find_map(|line| line.strip_prefix(&start));
        row.unwrap_or_else(|| panic!("no {name} in {text}")).trim()
    }

    /// Runs `atropos` with a new pseudo-terminal as its stdout.
    fn run(folder: &Folder, arguments: &str) -> String {
        let (mut screen, stdout) = open_terminal();
        let mut child = folder.command(arguments).stdout(stdout).spawn().unwrap();

        // Linux reports the end of the output as EIO.
        let mut bytes = Vec::new();
        if let Err(error) = screen.read_to_end(&mut bytes) {
            assert_eq!(error.raw_os_error(), Some(libc::EIO));
        }

        assert!(child.wait().unwrap().success());
        String::from_utf8(bytes).unwrap().replace("\r\n", "\n")
    }

    /// With `openpty`, the children of other tests would inherit both ends and keep them open.
    #[expect(unsafe_code, reason = "the standard library has no pseudo-terminals")]
    fn open_terminal() -> (File, File) {
        let mut options = File::options();
        options.read(true).write(true).custom_flags(libc::O_NOCTTY);
        let screen = options.open("/dev/ptmx").unwrap();
        let fd = screen.as_raw_fd();
        let mut path = [0_u8; 64];

        // SAFETY: `fd` is open, and `ptsname_r` writes at most `path.len()` bytes.
        unsafe {
            assert_eq!(libc::unlockpt(fd), 0);
            assert_eq!(libc::ptsname_r(fd, path.as_mut_ptr().cast(), path.len()), 0);
        }

        let path = CStr::from_bytes_until_nul(&path).unwrap().to_str().unwrap();
        (screen, options.open(path).unwrap())
    }
}
