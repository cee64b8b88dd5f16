//! The text of `atropos --help`: the commands by purpose, examples and exit codes.

use clap::Command;

use crate::report::palette::style_text;
use crate::report::wrap::wrap_text;

/// Each command is in one group, in the order in which people need them.
const GROUPS: &[(&str, &[&str])] = &[
    ("Start", &["run", "new", "list", "explain"]),
    (
        "Find bugs",
        &["sweep", "replay", "shrink", "explore", "merge"],
    ),
    ("Measure", &["compare", "placement"]),
    ("Test real code", &["maelstrom", "crash-test", NEW_SERVERS]),
    ("Check recorded histories", &["check", "export"]),
    (
        "Tools",
        &["validate", "schema", "completions", "man", "help"],
    ),
];

/// Real servers have no command of their own.
const NEW_SERVERS: &str = "new servers";
const ABOUT_NEW_SERVERS: &str = "Write a scenario and a client for real servers, such as Redis";

pub(super) const EXAMPLES: &str = "\
Examples:
  atropos run raft/leader-partition
  atropos new raft && atropos run raft.toml
  atropos sweep canary/raft-forgets-vote --seeds 0..20
  atropos shrink canary/raft-forgets-vote --seed 0x9
  atropos compare compare/wan3 --seeds 0..5
  atropos maelstrom test -w broadcast --bin node.py --nemesis partition
  atropos check results/raft/leader-partition/0x1/history.jsonl";

pub(super) const EXIT_CODES: &str = "\
Exit codes:
  0  no violation, or the result that `[expect]` demands
  1  a violation in any seed, even if the bug is planted, or an `[expect]` is not met
  2  wrong usage or input
  3  unknown: a limit was reached, or there was nothing to check
  4  a replay or a second run differed from the first run
  130  interrupted by Ctrl-C; after SIGTERM it is 143";

/// clap has only one heading for all commands, so the groups become a part of its template.
pub(super) fn group_commands(program: Command) -> Command {
    let styles = program.get_styles();
    let format_heading = |text: &str| style_text(*styles.get_header(), format!("{text}:"));

    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (purpose, names) in GROUPS {
        template += &format!("\n{}\n", format_heading(purpose));

        for name in *names {
            let label = style_text(*styles.get_literal(), format!("{name:11}"));
            template += &format!("  {label}  {}\n", describe_command(&program, name));
        }
    }

    template += &format!("\n{}\n{{options}}{{after-help}}", format_heading("Options"));
    program.help_template(template)
}

fn describe_command(program: &Command, name: &str) -> String {
    match name {
        NEW_SERVERS => ABOUT_NEW_SERVERS.to_owned(),
        // clap adds this command only when it parses the arguments.
        "help" => "Print the help of a command".to_owned(),
        _ => {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            about.expect("each command has a description").to_string()
        }
    }
}

/// People copy the examples, so those stay on one line.
pub(super) fn wrap_help(help: &str, width: usize) -> String {
    let mut text = String::new();
    for line in help.split_inclusive('\n') {
        if line.starts_with("  atropos ") {
            text += line;
        } else {
            text += &wrap_text(line, width);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::CommandLineArguments;

    #[test]
    fn each_command_is_in_one_group() {
        let mut program = CommandLineArguments::command();
        program.build();

        for command in program.get_subcommands().map(Command::get_name) {
            let groups = GROUPS.iter().filter(|(_, names)| names.contains(&command));
            assert_eq!(groups.count(), 1, "{command}");
        }
    }
}
