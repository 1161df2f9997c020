//! The binary as an operator meets it: what it refuses, how it says so, and what its example files are worth.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// `dnc` without any `DNC_` variable of the test's own environment.
fn command(arguments: &[&str], variables: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dnc"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("DNC_")) {
        command.env_remove(name);
    }
    command.args(arguments).envs(variables.iter().copied());
    command
}

fn dnc(arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    command(arguments, variables).output().expect("the binary starts")
}

/// The first line of a server's log that has these words; the server is ended then.
fn logged(arguments: &[&str], variables: &[(&str, &str)], words: &str) -> String {
    let mut server = command(arguments, variables).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let log = BufReader::new(server.stderr.take().expect("it is read here"));
    let mut said = String::new();
    let found = log.lines().map_while(Result::ok).find(|line| {
        said.push_str(line);
        line.contains(words)
    });
    server.kill().and_then(|()| server.wait()).expect("ended");
    found.unwrap_or_else(|| panic!("it ended without {words:?}: {said}"))
}

fn refused(arguments: &[&str], variables: &[(&str, &str)]) -> String {
    let output = dnc(arguments, variables);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8(output.stderr).expect("it speaks UTF-8")
}

fn example(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(name);
    std::fs::read_to_string(path).expect("the example is there")
}

/// An example file with everything that is commented out switched on.
fn switched_on(name: &str) -> String {
    let plain = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let is_setting = |line: &str| {
        let key = line.split_once(" = ").map(|(key, _)| key);
        let table = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        key.or(table).is_some_and(plain)
    };
    let lines = example(name);
    let lines = lines.lines().map(|line| line.strip_prefix("# ").filter(|rest| is_setting(rest)).unwrap_or(line));
    lines.collect::<Vec<_>>().join("\n")
}

/// `make chaos-mutants` builds another binary, with the feature.
#[cfg(not(feature = "planted-bugs"))]
#[test]
fn the_binary_holds_no_planted_bug_and_takes_no_notice_of_the_variable_that_chooses_one() {
    let binary = std::fs::read(env!("CARGO_BIN_EXE_dnc")).unwrap();
    let named = |name: &str| memchr::memmem::find(&binary, name.as_bytes()).is_some();
    assert!(named("DNC_CONFIG"), "names are found in it");
    assert!(!named(dnc_planted::VARIABLE));
    let plain = dnc(&["--version"], &[]);
    assert_eq!(dnc(&["--version"], &[(dnc_planted::VARIABLE, "no-such-bug")]), plain);
}

#[test]
fn a_missing_setting_is_named_with_all_the_ways_to_give_it() {
    let said = refused(&["meta"], &[]);
    assert!(said.contains("--voters, DNC_VOTERS or `voters` in the configuration file"), "{said}");
    // None of these is this machine.
    let said = refused(&["meta", "--voters", "1=no.such.machine.:1/no.such.machine.:2"], &[]);
    assert!(said.contains("--id, DNC_ID or `id`"), "{said}");
    let said = refused(&["node"], &[]);
    assert!(said.contains("--meta, DNC_META or `meta`"), "{said}");
    let said = refused(&["router"], &[]);
    assert!(said.contains("--meta, DNC_META or `meta`"), "{said}");
}

#[test]
fn an_unknown_key_in_the_file_is_refused_by_name() {
    let folder = tempfile::tempdir().unwrap();
    for role in ["meta", "node", "router"] {
        let path = folder.path().join(role);
        std::fs::write(&path, "deadline = 5\n").unwrap();
        let said = refused(&[role, "--config", path.to_str().unwrap()], &[]);
        assert!(said.contains("unknown key `deadline`") && said.contains(path.to_str().unwrap()), "{said}");
    }
    let path = folder.path().join("nested");
    std::fs::write(&path, "[raft]\nheartbeat = 5\n").unwrap();
    let said = refused(&["node"], &[("DNC_CONFIG", path.to_str().unwrap())]);
    assert!(said.contains("unknown key `raft.heartbeat`"), "{said}");
}

#[test]
fn every_setting_of_the_example_files_exists_and_every_setting_is_in_them() {
    let folder = tempfile::tempdir().unwrap();
    for (role, file) in [("meta", "meta.toml"), ("node", "node.toml"), ("router", "router.toml")] {
        let path = folder.path().join(file);
        let text = switched_on(file);
        // A setting that does not exist, after all others were read, makes the binary name all that there are.
        std::fs::write(&path, format!("no_such_setting = 1\n{text}")).unwrap();
        let said = refused(&[role, "--config", path.to_str().unwrap()], &[]);
        assert!(said.contains("unknown key `no_such_setting`"), "{said}");
        let (_, keys) = said.trim().split_once("valid keys: ").unwrap();
        for key in keys.split(", ") {
            let there = text.lines().any(|line| line.starts_with(&format!("{key} =")) || line == format!("[{key}]"));
            assert!(there, "{file} says nothing of {key}");
        }
        // All of them are right: what is refused next is the address.
        let text = text.replace("127.0.0.1:", "127.0.0.1;");
        std::fs::write(&path, text).unwrap();
        let data = folder.path().join("data");
        let mut arguments = vec![role, "--config", path.to_str().unwrap()];
        if role != "router" {
            arguments.extend(["--data-dir", data.to_str().unwrap()]);
        }
        let said = refused(&arguments, &[]);
        assert!(said.contains("cannot listen on `127.0.0.1;"), "{said}");
    }
}

#[test]
fn a_taken_port_is_named_with_the_setting_that_changes_it() {
    let held = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = held.local_addr().unwrap().to_string();
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    let said = refused(&["dev", "--data-dir", data, "--grpc-listen", &taken], &[]);
    assert!(said.contains(&taken) && said.contains("in use by another process"), "{said}");
    assert!(said.contains("--grpc-listen, DNC_GRPC_LISTEN"), "{said}");
}

#[test]
fn a_data_folder_that_cannot_be_written_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    std::fs::write(&file, "").unwrap();
    let said = refused(&["dev", "--data-dir", file.to_str().unwrap()], &[]);
    assert!(said.contains("data directory") && said.contains(file.to_str().unwrap()), "{said}");
}

#[test]
fn a_data_folder_of_somebody_else_is_refused_in_those_words_and_left_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_str().unwrap();
    let mark = |format| {
        let cluster = "00000000000000000000000000000007";
        format!(r#"{{"format":{format},"release":"0.9.0","role":"node","id":6,"cluster":"{cluster}"}}"#)
    };
    let voter = ["meta", "--id", "1", "--voters", "1=127.0.0.1:1/127.0.0.1:2", "--data-dir", path];
    let node = ["node", "--meta", "127.0.0.1:1", "--data-dir", path];
    let dev = ["dev", "--data-dir", path];
    let cases: [(u32, &[&str], &str); 4] = [
        (1, &voter, "belongs to node 6, but this process is meta voter 1: start it with its own data directory"),
        (1, &dev, "belongs to node 6, but this process is a `dnc dev` cluster: start it with"),
        (9, &node, "was written by dnc 0.9.0 in a format that this release"),
        (9, &voter, "was written by dnc 0.9.0 in a format that this release"),
    ];
    for (format, arguments, why) in cases {
        std::fs::write(folder.path().join("dnc.owner"), mark(format)).unwrap();
        let said = refused(arguments, &[]);
        assert!(said.contains(path) && said.contains(why), "{said}");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "something was written there");
    }
}

/// The `dnc.owner` of a node that has joined a cluster.
const JOINED: &str =
    r#"{"format":1,"release":"0.2.0","role":"node","id":6,"cluster":"00000000000000000000000000000007"}"#;

#[test]
fn a_server_that_others_reach_starts_with_tls_or_when_it_is_told_that_this_is_meant() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let data = data.to_str().unwrap();
    let (open, inside) = ("0.0.0.0:0", "127.0.0.1:0");
    let node = [
        ["node", "--meta", "127.0.0.1:1", "--data-dir", data, "--advertise", "127.0.0.1:1"],
        ["--listen", open, "--raft-listen", inside, "--http-listen", inside, "--log-format=text"],
    ]
    .concat();
    let router =
        ["router", "--meta", "127.0.0.1:1", "--grpc-listen", inside, "--http-listen", open, "--spool-dir", data];
    let dev = ["dev", "--data-dir", data, "--grpc-listen", inside, "--http-listen", open];
    for (arguments, port, lacks) in [
        (&node[..], "(listen)", "it has no TLS. "),
        (&router, "(http_listen)", "it has no TLS and no authentication. "),
        (&dev, "(http_listen)", "it has no TLS and no authentication. "),
    ] {
        let said = refused(arguments, &[]);
        for part in ["0.0.0.0:", port, lacks, "docs/security.md", "--insecure, DNC_INSECURE=true"] {
            assert!(said.contains(part), "{part:?} is not in {said}");
        }
    }
    assert!(refused(&router, &[("DNC_AUTHENTICATION", "required")]).contains("it has no TLS. "));

    let meant = logged(&node, &[("DNC_INSECURE", "true")], "anyone who can reach 0.0.0.0:");
    assert!(meant.contains("WARN") && meant.contains("`insecure` is set"), "{meant}");
    assert!(logged(&[&router[..], &["--insecure"]].concat(), &[], "anyone who can reach").contains("WARN"));

    // It belongs to a cluster that ran like this before.
    std::fs::write(Path::new(data).join("dnc.owner"), JOINED).unwrap();
    let goes_on = logged(&node, &[], "anyone who can reach 0.0.0.0:");
    assert!(goes_on.contains("WARN") && goes_on.contains("already ran this way"), "{goes_on}");
}

#[test]
fn a_node_that_began_on_loopback_is_not_opened_by_another_address_alone() {
    let folder = tempfile::tempdir().unwrap();
    let node = |listen| {
        let ports =
            ["--listen", listen, "--raft-listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", "--advertise=127.0.0.1:1"];
        [["node", "--meta", "127.0.0.1:1", "--data-dir", folder.path().to_str().unwrap()], ports].concat()
    };
    logged(&node("127.0.0.1:0"), &[], "starting node");
    std::fs::write(folder.path().join("dnc.owner"), JOINED).unwrap();
    assert!(refused(&node("0.0.0.0:0"), &[]).contains("--insecure"));
    assert!(
        logged(&node("0.0.0.0:0"), &[("DNC_INSECURE", "true")], "anyone who can reach").contains("`insecure` is set")
    );
}

#[test]
fn a_router_of_a_cluster_that_runs_in_the_clear_goes_on_in_it_and_a_protected_node_does_not() {
    let folder = tempfile::tempdir().unwrap();
    let free = || std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let (service, raft) = (free(), free());
    let voters = format!("1={service}/{raft}");
    let voter = ["meta", "--insecure", "--id=1", "--voters", &voters, "--listen", &service, "--raft-listen", &raft];
    let others = ["--http-listen=127.0.0.1:0", "--data-dir", folder.path().to_str().unwrap()];
    let mut voter = command(&[&voter[..], &others].concat(), &[]).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(voter.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(log.any(|line| line.contains("joined the meta group")));
    let router = ["router", "--meta", &service, "--grpc-listen=0.0.0.0:0", "--http-listen=127.0.0.1:0"];
    let goes_on = logged(&router, &[], "anyone who can reach 0.0.0.0:");
    let protected = tempfile::tempdir().unwrap();
    std::fs::write(protected.path().join("dnc.protected"), "").unwrap();
    let node =
        ["node", "--meta", &service, "--data-dir", protected.path().to_str().unwrap(), "--advertise=127.0.0.1:1"];
    let ports = ["--listen=0.0.0.0:0", "--raft-listen=127.0.0.1:0", "--http-listen=127.0.0.1:0"];
    let stays_closed = logged(&[&node[..], &ports].concat(), &[], "anyone who can reach 0.0.0.0:");
    voter.kill().and_then(|()| voter.wait()).unwrap();
    assert!(stays_closed.starts_with("error: "), "{stays_closed}");
    assert!(goes_on.contains("WARN") && goes_on.contains("its cluster already ran this way"), "{goes_on}");
}

#[test]
fn without_a_router_a_command_fails_with_the_address_that_was_tried_and_what_to_do() {
    let nobody = format!("http://{}", std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap());
    for command in [["check", "2015550100"], ["registry", "list"]] {
        let said = refused(&command, &[("DNC_ROUTER", &nobody)]);
        assert!(said.starts_with(&format!("error: no router at {nobody}: ")) && said.contains("dnc dev"), "{said}");
    }
}

#[test]
fn shells_and_man_are_told_of_all_commands() {
    for shell in ["bash", "zsh", "fish"] {
        let script = String::from_utf8(dnc(&["completions", shell], &[]).stdout).unwrap();
        assert!(script.contains("bulk-add") && script.contains("key-file"), "{shell}");
    }
    let folder = tempfile::tempdir().unwrap();
    assert!(dnc(&["man", "--to", folder.path().to_str().unwrap()], &[]).status.success());
    let page = std::fs::read_to_string(folder.path().join("dnc-suppress-add.1")).unwrap();
    assert!(page.contains("dnc suppress add 201"), "{page}");
}

#[test]
fn help_lists_connection_flags_after_the_commands_own() {
    let help = String::from_utf8(dnc(&["optout", "add", "--help"], &[]).stdout).unwrap();
    let (own, connection) = help.split_once("\nConnection:").unwrap();
    assert!(own.contains("--reason") && !own.contains("--key-file"), "{help}");
    assert!(connection.contains("--key-file") && !connection.contains("--output"), "{help}");
}

#[test]
fn help_keeps_to_the_width_of_a_terminal() {
    let help = String::from_utf8(dnc(&["import", "--help"], &[("COLUMNS", "70")]).stdout).unwrap();
    assert!(help.contains("Examples:") && help.lines().all(|line| line.chars().count() <= 70), "{help}");
}

/// Answers one request with this, and says where.
fn answering(answer: &'static str) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    std::thread::spawn(move || {
        let (mut caller, _) = listener.accept().expect("a caller");
        let mut asked = [0; 1_024];
        assert!(caller.read(&mut asked).expect("a request") > 0);
        caller.write_all(answer.as_bytes()).expect("it waits");
    });
    address
}

#[test]
fn health_tells_ready_from_not_ready_from_nobody_by_its_exit_code() {
    let nobody = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let cases = [
        (answering("HTTP/1.1 200 OK\r\ncontent-length: 6\r\nconnection: close\r\n\r\nready\n"), 0),
        (answering("HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\r\n"), 1),
        (answering("SSH-2.0-something\r\n"), 2),
        (nobody, 2),
    ];
    for (address, code) in cases {
        let output = dnc(&["health", &address], &[]);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[test]
fn generated_lists_are_the_same_each_time() {
    let folder = tempfile::tempdir().unwrap();
    let lists = |name: &str| -> Vec<(String, Vec<u8>)> {
        let out = folder.path().join(name);
        let arguments = [
            "bench",
            "generate",
            "--numbers",
            "2000",
            "--areas",
            "2",
            "--seed",
            "7",
            "--list-date",
            "2026-01-09",
            "--out",
        ];
        let output = dnc(&[&arguments[..], &[out.to_str().unwrap()]].concat(), &[]);
        assert!(output.status.success(), "{output:?}");
        let mut files: Vec<_> = std::fs::read_dir(&out)
            .unwrap()
            .map(|entry| entry.unwrap())
            .map(|entry| (entry.file_name().into_string().unwrap(), std::fs::read(entry.path()).unwrap()))
            .collect();
        files.sort();
        files
    };
    let files = lists("one");
    assert_eq!(files, lists("two"));
    assert_eq!(files.len(), 2);
    assert!(files[0].0.starts_with("2026-1-9_201_") && files[1].0.starts_with("2026-1-9_202_"), "{:?}", files[0].0);
    let lines: usize = files.iter().map(|(_, text)| text.iter().filter(|byte| **byte == b'\n').count()).sum();
    assert_eq!(lines, 2_000);
}

#[test]
fn only_an_unoptimized_binary_says_so_in_its_version_and_its_benchmark() {
    for arguments in [&["version"][..], &["bench", "--numbers", "1000", "--router", "not a URL"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_dnc")).args(arguments).output().expect("it runs");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert_eq!(text.contains("unoptimized"), cfg!(debug_assertions), "{text}");
    }
}
