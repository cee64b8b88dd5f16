//! The values of the user's variables reach the servers, and no result. A finding runs in its folder.
#![cfg(native_runner)]

use std::fs;

use super::{has_interpreter, parse_results};
use crate::folder::{Ended, Folder};

/// Each value in these tests begins so.
const HIDDEN: &str = "madeup";
/// It is ready at once, and answers no request.
const CLIENT: &str = "#!/bin/sh\nread init; echo '{\"type\": \"init_ok\"}'; sleep 99";

fn execute(folder: &Folder, arguments: &str, variables: &[(&str, &str)]) -> Ended {
    let mut command = folder.command(arguments);
    Ended::new(command.envs(variables.iter().copied()).output().unwrap())
}

fn assert_hidden(folder: &Folder, ended: &Ended) {
    assert!(!format!("{ended:?}").contains(HIDDEN), "{ended:#?}");

    for path in folder.files("results") {
        let bytes = fs::read(folder.0.join(&path)).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains(HIDDEN), "{path}");
    }
}

/// Converts `compose.yaml`. The shell of the machine takes the place of each image.
fn convert(folder: &Folder, variables: &[(&str, &str)]) -> Ended {
    let arguments = "new servers --compose compose.yaml --output -";
    let ended = execute(folder, arguments, variables).with(0);

    let (_, services) = ended.out.split_once("[servers.services.").unwrap();
    let lines = services.split_inclusive('\n');
    let lines = lines.filter(|line| !line.starts_with("image") && !line.starts_with("mounts"));
    let text = format!(
        "protocol = 'servers'\nduration = '500ms'\nclients.count = 1\n[servers]\nclient = 'client.sh'\n\
         clients_ask = ['a']\n[servers.services.{}",
        String::from_iter(lines)
    );

    folder.write("client.sh", CLIENT);
    folder.write("test.toml", text);
    ended
}

fn read_logs(folder: &Folder) -> String {
    let mut logs = folder.files("results");
    logs.retain(|path| path.split('.').next_back() == Some("log"));
    logs.iter().map(|path| folder.read(path)).collect()
}

/// The server prints its words and variables in capitals, which no mask hides.
#[test]
fn servers_get_the_values_that_compose_gives_them() {
    let folder = Folder::new("secrets");
    let compose = r#"
name: shop
x-show: &show [sh, -c, 'printf "<%s>" "$$@" "$$LOGIN" "$$MORE" | tr a-z A-Z; echo; sleep 9', sh]
services:
  a:
    entrypoint: *show
    command: --key=${ODD} ${FLAGS} "${FLAGS}" {${ODD}}
    env_file: a.env
  b:
    entrypoint: *show
    command: ["${LOGIN}", "${QUOTED}"]
    env_file: [{ path: b.env, format: raw }]
    environment: ["MORE=${UNSET_VARIABLE:-usual}"]
"#;
    let compose = compose.replace("    entrypoint", "    image: i\n    entrypoint");
    folder.write("compose.yaml", compose);
    folder.write(
        ".env",
        "FLAGS=-x madeup-1\nHOST_OF_DB=madeup-2\nQUOTED=\"madeup'3\"",
    );
    folder.write("a.env", "LOGIN=madeup-4\nMORE=\"${LOGIN}@${HOST_OF_DB}\"");
    folder.write("b.env", "LOGIN='madeup-$5'");

    let mut shell = vec![("ODD", "#madeup{{6"), ("LOGIN", "madeup-7")];
    let conversion = convert(&folder, &shell);
    assert!(!conversion.out.contains(HIDDEN), "{}", conversion.out);
    assert_eq!(conversion.err, "");

    shell[0].1 = "#madeup{{8";
    execute(&folder, "run test.toml", &shell);

    let logs = read_logs(&folder);
    for line in [
        "<--KEY=#MADEUP{{8><-X><MADEUP-1><-X MADEUP-1><{#MADEUP{{8}><MADEUP-4><MADEUP-7@MADEUP-2>",
        "<MADEUP-7><MADEUP'3><'MADEUP-$5'><USUAL>",
    ] {
        assert!(logs.contains(line), "{line}\n{logs}\n{}", conversion.out);
    }
}

#[test]
fn conversion_names_the_values_that_stay_in_the_scenario() {
    let folder = Folder::new("secrets");
    folder.write(
        "compose.yaml",
        "name: shop\nservices:\n  a:\n    image: i\n    user: $OWNER",
    );

    let err = convert(&folder, &[("OWNER", "madeup-1")]).err;
    let warning = "compose.yaml:5: the scenario has the value of `OWNER`";
    assert!(err.contains(warning), "{err}");
}

#[test]
fn finding_lacks_the_values_and_needs_their_variables() {
    let folder = Folder::new("secrets");
    let compose = r#"
name: shop
services:
  a:
    image: i
    entrypoint: [sh, -c, 'sleep 0.3; cat keys/* >own.log; cat own.log; echo $$OF_FILE $$OF_SHELL $$SHORT; exit 1']
    env_file: login.txt
    environment: { OF_SHELL: , SHORT: "${SHORT}" }
    secrets: [{ source: token, target: /keys/token }, key]
secrets:
  token: { environment: TOKEN }
  key: { file: key.txt }
"#;
    folder.write("compose.yaml", compose);
    folder.write("login.txt", "OF_FILE=madeup-1");
    folder.write("key.txt", "madeup-2\nmadeup-3\n");

    let mut shell = vec![
        ("OF_SHELL", "madeup-4"),
        ("TOKEN", "madeup-5"),
        ("SHORT", "seven-7"),
    ];
    assert!(!convert(&folder, &shell).out.contains(HIDDEN));

    // Without an image, the files lie in the working folder.
    let files = "files.'keys/key' = '{{ secrets.key }}'\nfiles.\"keys/token";
    let text = folder.read("test.toml");
    folder.write("test.toml", text.replace("files.\"/keys/token", files));

    let run = execute(&folder, "run test.toml", &shell).with(1);
    assert_hidden(&folder, &run);
    let masks = "[masked OF_FILE] [masked OF_SHELL] seven-7";
    assert!(run.unwrapped().contains(masks), "{}", run.out);
    assert!(read_logs(&folder).contains("[masked TOKEN]"));

    let shrink = execute(&folder, "shrink test.toml --for 1ms --json", &shell).with(0);
    assert_hidden(&folder, &shrink);
    assert_eq!(
        parse_results(&shrink)["finding_repeats"],
        true,
        "{shrink:#?}"
    );

    let other = Folder::new("secrets");
    let finding = folder.0.join("results/test/shrunk-0x0/finding");
    fs::rename(finding, other.0.join("a")).unwrap();

    let page = other.read("a/README.md");
    let err = other.atropos("run a/scenario.toml").with(2).err;
    for name in ["OF_FILE", "OF_SHELL", "SHORT", "TOKEN", "key"] {
        assert!(page.contains(&format!("\n    {name}\n")), "{page}");
        assert!(err.contains(&format!("`{name}`")), "{err}");
    }

    shell.extend([("OF_FILE", "madeup-1"), ("key", "madeup-2\nmadeup-3\n")]);
    let run = execute(&other, "run a/scenario.toml --json", &shell).with(0);
    assert_eq!(
        parse_results(&run)["digest"],
        parse_results(&shrink)["digest"]
    );
}

/// The client sends the value in segments that cut it, and gets it back as the text of an error.
#[test]
fn masks_cover_messages_and_errors_and_keep_the_digest() {
    if !has_interpreter("python3") {
        return;
    }

    let folder = Folder::new("secrets");
    folder.write(
        "server.py",
        "import socket
listener = socket.create_server(('', 7000))
while True:
    with listener.accept()[0] as peer:
        peer.sendall(peer.makefile('rb').readline())",
    );
    folder.write(
        "client.py",
        "import json, os, socket, sys, time
input()
time.sleep(0.5)
print(json.dumps(dict(type='init_ok')), flush=True)
for line in sys.stdin:
    with socket.create_connection(('n0', 7000)) as peer:
        peer.sendall(f'LOGIN {os.environ[\"LOGIN\"]}\\n'.encode())
        text = peer.makefile().readline()
    print(text, file=sys.stderr, flush=True)
    print(json.dumps(dict(type='error', code=11, text=text)), flush=True)",
    );

    let scenario = "protocol = 'servers'\nnodes = 1\nduration = '50ms'\nclients.count = 1\n[servers]\n\
        bin = 'server.py'\nprocesses = ['python3 -S {{ bin }}']\nclient = 'client.py'\n\
        segment_bytes = 16\nenvironment = ['LOGIN']";
    folder.write("test.toml", scenario);
    let value = "madeup-111-madeup";

    let replay = execute(&folder, "replay test.toml", &[("LOGIN", value)]);
    assert!(replay.out.contains("LOGIN [masked LOGIN]"), "{replay:#?}");
    assert_hidden(&folder, &replay);

    let run = execute(&folder, "run test.toml --json", &[("LOGIN", value)]);
    assert!(read_logs(&folder).contains("LOGIN [masked LOGIN]"));
    assert_hidden(&folder, &run);

    let literal = scenario.replace("'LOGIN'", &format!("'LOGIN={value}'"));
    folder.write("test.toml", literal);
    let plain = folder.atropos("run test.toml --json");
    assert!(read_logs(&folder).contains(value));
    assert_eq!(
        parse_results(&plain)["digest"],
        parse_results(&run)["digest"]
    );
}

/// Python's own library encodes the value, and a read returns it.
#[test]
fn masks_cover_encodings_and_results() {
    if !has_interpreter("python3") {
        return;
    }

    let folder = Folder::new("secrets");
    folder.write(
        "client.py",
        "import base64, json, os, sys, urllib.parse as url
password = url.unquote(url.urlparse(os.environ['DATABASE']).password)
raw = password.encode()
forms = [password, json.dumps(password), raw, raw.hex(), url.quote(password), url.quote_plus(password)]
forms += [encode(user + raw + b'!') for user in (b'', b'a', b'ab')
          for encode in (base64.b64encode, base64.urlsafe_b64encode)]
forms += [json.dumps(json.dumps(password)), repr([password]), raw.hex(' ')]
forms += [''.join(f'\\\\x{byte:02x}' for byte in raw)]
forms += base64.encodebytes(b'x' * 48 + raw).decode().split()
input()
for form in forms:
    print(form, file=sys.stderr, flush=True)
print(json.dumps(dict(type='init_ok')), flush=True)
for line in sys.stdin:
    print(json.dumps(dict(type=json.loads(line)['type'] + '_ok', value=password)), flush=True)",
    );
    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\nduration = '200ms'\nclients.count = 1\n[servers]\n\
         processes = ['sleep 999']\nclient = 'client.py'\nenvironment = ['DATABASE']",
    );

    let address = "postgres://user:madeup%20%C3%A4%2F%3F%3F%3F~~~%22%27@n0/shop";
    let run = execute(&folder, "run test.toml", &[("DATABASE", address)]).with(1);
    assert_hidden(&folder, &run);

    let history = folder.read("results/test/0x0/history.jsonl");
    assert!(history.contains("[masked DATABASE]"), "{history}");

    let logs = read_logs(&folder);
    let forms = Vec::from_iter(logs.lines().filter(|line| !line.contains("atropos:")));
    assert_eq!(forms.len(), 18, "{logs}");
    for form in forms {
        assert!(form.contains("[masked DATABASE]"), "{form}");
    }
}

/// The finding gets no copy of a file that only a script names.
#[test]
fn finding_that_fails_otherwise_in_its_folder_is_reported() {
    let folder = Folder::new("secrets");
    folder.write("server.sh", "sleep 0.3; cat \"${0%/*}/part.txt\"; exit 2");
    folder.write("part.txt", "the disk is broken\n");
    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\nduration = '500ms'\nclients.count = 1\n[servers]\n\
         bin = 'server.sh'\nprocesses = ['sh {{ bin }}']\nclient = 'client.sh'",
    );
    folder.write("client.sh", CLIENT);

    let ended = folder.atropos("shrink test.toml --for 1ms").with(0);
    assert!(
        ended.out.contains("finding (does not repeat there)"),
        "{ended:#?}"
    );
    assert!(ended.err.contains("part.txt"), "{}", ended.err);
}

#[test]
fn finding_needs_the_variables_that_its_run_has_inherited() {
    let folder = Folder::new("secrets");
    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\nduration = '500ms'\nclients.count = 1\n[servers]\n\
         processes = [\"sh -c 'sleep 0.3; echo $LOGIN; exit 1'\"]\nclient = 'client.sh'\n\
         environment = ['LOGIN', 'UNSET_VARIABLE']",
    );
    folder.write("client.sh", CLIENT);

    let shell = [("LOGIN", "madeup-1")];
    let ended = execute(&folder, "shrink test.toml --for 1ms", &shell).with(0);
    assert!(ended.out.contains("finding\n"), "{ended:#?}");
    assert_hidden(&folder, &ended);

    let run = "run results/test/shrunk-0x0/finding/scenario.toml";
    execute(&folder, run, &shell).with(0);

    let err = folder.atropos(run).with(2).err;
    assert!(err.contains("in your shell: `LOGIN`\n"), "{err}");
}

#[test]
fn finding_has_no_copy_of_a_file_of_secrets() {
    let folder = Folder::new("secrets");
    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\nduration = '500ms'\nclients.count = 1\n[servers]\n\
         processes = [\"sh -c 'sleep 0.3; cat {{ bin_folder }}/db.env; exit 1'\"]\n\
         bin = 'client.sh'\nclient = 'client.sh'\nsecrets.LOGIN = 'db.env'",
    );
    folder.write("client.sh", CLIENT);
    folder.write("db.env", "LOGIN=madeup-1\n");

    let ended = folder.atropos("shrink test.toml --for 1ms").with(0);
    assert_hidden(&folder, &ended);
}

#[test]
fn stored_failure_reads_its_secrets_anew() {
    let folder = Folder::new("secrets");
    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\nduration = '500ms'\nclients.count = 1\nswarm.chance = 0.01\n[servers]\n\
         processes = [\"sh -c 'sleep 0.3; echo {{ secrets.LOGIN }}; exit 1'\"]\n\
         client = 'client.sh'\nsecrets.LOGIN = 'db.env'",
    );
    folder.write("client.sh", CLIENT);
    folder.write("db.env", "LOGIN=madeup-1\n");

    let sweep = folder.atropos("sweep test.toml --seeds 0..1").with(1);
    assert_hidden(&folder, &sweep);

    let stored = folder.files("regressions");
    assert!(!stored.is_empty());
    assert!(
        stored
            .iter()
            .all(|path| !folder.read(path).contains(HIDDEN))
    );

    folder.write("db.env", "LOGIN=short\n");
    for scenario in ["test.toml --seed 0", "results/test/0x0/scenario.toml"] {
        let out = folder.atropos(&format!("run {scenario}")).with(1).out;
        assert!(out.contains("| short"), "{out}");
    }
}
