//! `atropos new servers --compose`. The folder `compose` has a project with each form of each key.
#![cfg(feature = "servers")]

use std::path::Path;

use crate::folder::{Ended, Folder};
use crate::support::read_file;

const FILES: [&str; 5] = [
    "compose.yaml",
    ".env",
    "part/base.yaml",
    "part/included.yaml",
    "part/service.env",
];

/// `save` converts the text of each file.
fn copy_project(save: impl Fn(&str) -> Vec<u8>) -> Folder {
    let folder = Folder::new("compose");
    for name in FILES {
        folder.write(
            name,
            save(&read_file(&format!("tests/cli/programs/compose/{name}"))),
        );
    }
    folder
}

fn convert(folder: &Folder, flags: &str) -> Ended {
    let mut command = folder.command(&format!("new servers --compose compose.yaml {flags}"));
    for name in ["TAG", "EMPTY", "COMPOSE_PROFILES", "COMPOSE_PROJECT_NAME"] {
        command.env_remove(name);
    }

    command.env("XDG_CACHE_HOME", folder.0.join("cache"));
    Ended::new(command.output().unwrap())
}

/// The expected scenario equals what Docker reads, by `.ci/extended compose`.
#[test]
fn project_gives_the_same_scenario_however_it_is_saved() {
    let expected = read_file("tests/cli/programs/compose/expected.toml");
    let ways: [fn(&str) -> Vec<u8>; 4] = [
        |text| text.into(),
        |text| text.replace('\n', "\r\n").into(),
        |text| format!("\u{feff}{}", text.trim_end()).into(),
        |text| {
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect()
        },
    ];

    for save in ways {
        let ended = convert(&copy_project(save), "--output -").with(0);
        assert_eq!(ended.out, expected);

        let warnings = Vec::from_iter(ended.err.lines());
        assert_eq!(
            warnings,
            [
                "warning: compose.yaml:20: no shell reads this command, so Compose drops `>&1`",
                "warning: compose.yaml:73: the service `absent` is left out; `--profile debug` adds it",
            ]
        );
    }
}

#[test]
fn later_file_and_profile_change_the_project() {
    let folder = copy_project(|text| text.into());
    let more = "services:\n  words: { command: other }\n  values: { environment: !override [ONLY=1] }\n  built: !reset null";
    folder.write("more.yaml", more);

    let text = convert(&folder, "--compose more.yaml --profile debug --output -")
        .with(0)
        .out;
    assert!(
        text.contains("processes = [\"other\"]") && text.contains("[servers.services.absent]"),
        "{text}"
    );
    assert!(
        text.contains("\"ONLY=1\"") && !text.contains("FILLED") && !text.contains("built"),
        "{text}"
    );
}

#[test]
fn missing_images_leave_a_scenario_and_the_command_that_saves_them() {
    let folder = copy_project(|text| text.into());
    folder.write("test/client.py", "mine");

    let steps = convert(&folder, "--output test/all.toml").with(0).out;
    assert!(
        steps.contains("docker save -o test/images.tar forms-built store:1.2 tool\n"),
        "{steps}"
    );
    assert_eq!(folder.read("test/client.py"), "mine");
    assert!(
        folder
            .read("test/all.toml")
            .contains("mounts.\"/part\" = \"../part:ro\"")
    );

    convert(&folder, "").with(0);
    assert!(folder.read("client.py").contains("PORT = 7000"));

    // With any image in their place, all keys and templates are valid.
    #[cfg(native_runner)]
    {
        let text = folder
            .read("servers.toml")
            .replace("images.tar:", "part\" # ");
        let command = "\nprocesses = ['a']\n";
        let text = ["built", "included", "values"]
            .iter()
            .fold(text, |text, name| {
                text.replace(
                    &format!("services.{name}]\n"),
                    &format!("services.{name}]{command}"),
                )
            });
        folder.write("servers.toml", text);

        let mut command = folder.command("validate servers.toml");
        Ended::new(
            command
                .env("XDG_CACHE_HOME", folder.0.join("cache"))
                .output()
                .unwrap(),
        )
        .with(0);
    }
}

#[test]
fn each_refusal_has_its_line_and_writes_nothing() {
    let laughs = (0..9).map(|level| {
        format!(
            "x-{}: &a{} [{}]\n",
            level + 1,
            level + 1,
            format!("*a{level}, ").repeat(9)
        )
    });
    let laughs = format!("x-0: &a0 a\n{}", String::from_iter(laughs));

    let of_service = [
        (
            "comand: a",
            "Compose has no key `comand` here; did you mean `command`?",
        ),
        (
            "networks: { n: { ipv4_address: 10.0.0.2 } }",
            "atropos chooses the addresses",
        ),
        (
            "extra_hosts: ['db:10.0.0.2']",
            "atropos chooses the addresses",
        ),
        ("network_mode: service:b", "each service has its own host"),
        (
            "volumes: ['shared:/a']",
            "`shared` is mounted more than once and is writable",
        ),
        (
            "volumes: ['other:/a']",
            "the top key `volumes` lacks `other`",
        ),
        ("volumes_from: [b]", "hosts share no folders"),
        ("depends_on: [bb]", "`bb` is no service"),
        ("ports: ['80:99999']", "expected a port up to 65535"),
        ("extends: a", "extend each other in a circle"),
        ("env_file: missing.env", "missing.env: cannot read the file"),
        ("command: sh -c 'a", "lacks a closing '"),
        (
            "user: ${WHO_IS_UNSET:?name a user}",
            "has no value: name a user",
        ),
        ("user: ${a b}", "expected `${NAME}`"),
        ("scale: 99999999999", "expected a number from 0 to 200"),
        ("image: twice", "the line 3 has the key `image` too"),
        ("secrets: [key]", "the top key `secrets` lacks `key`"),
    ];
    let of_service = of_service.map(|(line, expected)| {
        let other = "b: { image: b, volumes: ['shared:/b:ro'] }\nvolumes: { shared: }";
        (
            format!("services:\n  a:\n    image: a\n    {line}\n  {other}"),
            ":4: ",
            expected,
        )
    });

    let of_file = [
        ("", ": ", "the file is empty"),
        ("services: {}", ":1: ", "expected a service that runs"),
        (
            "db:\n  image: a",
            ":1: ",
            "a service belongs below `services`",
        ),
        (
            "name: 店\nservices: { a: { image: a } }",
            ":1: ",
            "needs a `name`",
        ),
        (
            "services:\n  a: { image: a, depends_on: [b] }\n  b: { image: b, depends_on: [a] }",
            ":2: ",
            "leads into a circle",
        ),
        ("services:\n  a: [", ":", "invalid YAML"),
        (
            "services:\n  a: { user: a }",
            ":2: ",
            "needs `image` or `build`",
        ),
        (
            "include: [compose.yaml]",
            ":1: ",
            "does not include this one",
        ),
        (&laughs, ":", "at most 32 MiB"),
    ];
    let of_file = of_file.map(|(text, line, expected)| (text.to_owned(), line, expected));

    for (text, line, expected) in of_service.into_iter().chain(of_file) {
        let folder = Folder::new("compose");
        folder.write("compose.yaml", &text);

        let errors = convert(&folder, "").with(2).err;
        let has_it =
            |one: &str| one.contains(&format!("compose.yaml{line}")) && one.contains(expected);
        assert!(errors.lines().any(has_it), "{text}\n{errors}");
        assert!(!Path::exists(&folder.0.join("servers.toml")));
    }
}

/// Each of these projects would need a time or a memory that doubles with each line.
#[test]
fn projects_that_multiply_are_refused() {
    const APP: &str = "services:\n  app:\n    image: app:1\n";
    let repeat = |count, line: &dyn Fn(usize) -> String| String::from_iter((0..count).map(line));

    let alias = |i| format!("x-{}: &a{0} [{}]\n", i + 1, format!("*a{i},").repeat(10));
    let aliases = format!(
        "x-0: &a0 {}\n{}{APP}",
        "x".repeat(20_000),
        repeat(5, &alias)
    );
    let doubling = "V0=value\n".to_owned() + &repeat(41, &|i| format!("V{}=$V{i}$V{i}\n", i + 1));
    let include = |i: usize| format!("include: [{}]", format!("{}.yaml,", i + 1).repeat(5));

    for (compose, variables) in [(&*aliases, ""), (APP, &doubling), (&include(0), "")] {
        let folder = Folder::new("compose");
        folder.write("compose.yaml", compose);
        folder.write(".env", variables);
        folder.write("12.yaml", APP);
        for index in 1..12 {
            folder.write(&format!("{index}.yaml"), include(index));
        }

        let errors = convert(&folder, "").with(2).err;
        assert!(errors.contains("at most 32 MiB"), "{errors}");
    }
}

/// The last service is reached on 10^15 paths.
#[test]
fn layers_of_services_and_many_variables_are_converted() {
    let mut text = "services:\n".to_owned();
    let mut conditions = String::new();
    for index in 0..60_usize {
        let earlier = Vec::from_iter((index.saturating_sub(3)..index).map(|one| format!("s{one}")));
        text += &format!(
            "  s{index}: {{ image: a, healthcheck: {{ test: 'true' }}, depends_on: {earlier:?} }}\n"
        );
        conditions += &format!("s{index}: {{ condition: service_healthy }}, ");
    }
    text += &format!("  tests: {{ image: a, depends_on: {{ {conditions} }} }}");

    let folder = Folder::new("compose");
    folder.write("compose.yaml", text);
    let variables = String::from_iter((0..60_000).map(|index| format!("V{index}=value\n")));

    folder.write(".env", variables.clone() + "not a definition");
    assert!(convert(&folder, "").with(2).err.contains(".env:60001: "));

    folder.write(".env", variables);
    convert(&folder, "").with(0);
    assert!(folder.read("servers.toml").contains("s59"));
}
