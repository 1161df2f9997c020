//! End-to-end tests of the `dnc` binary: startup errors and their messages, help, and the example configuration files.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// Builds a `dnc` command that inherits no `DNC_` environment variables from the test.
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

/// Starts a server, waits for the first log line that contains `needle`, and kills the server.
fn wait_for_log(arguments: &[&str], variables: &[(&str, &str)], needle: &str) -> String {
    let mut server = command(arguments, variables).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let log = BufReader::new(server.stderr.take().expect("stderr is piped"));
    let mut stderr = String::new();
    let matched = log.lines().map_while(Result::ok).find(|line| {
        stderr.push_str(line);
        line.contains(needle)
    });
    server.kill().and_then(|()| server.wait()).expect("the server should exit");
    matched.unwrap_or_else(|| panic!("the server exited without logging {needle:?}: {stderr}"))
}

fn run_failing(arguments: &[&str], variables: &[(&str, &str)]) -> String {
    let output = dnc(arguments, variables);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8(output.stderr).expect("stderr should be UTF-8")
}

fn example(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(name);
    std::fs::read_to_string(path).expect("the example file should exist")
}

/// Returns an example file with all commented-out settings enabled.
fn uncommented_example(name: &str) -> String {
    let is_identifier =
        |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let is_setting = |line: &str| {
        let key = line.split_once(" = ").map(|(key, _)| key);
        let table = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        key.or(table).is_some_and(is_identifier)
    };
    let lines = example(name);
    let lines = lines.lines().map(|line| line.strip_prefix("# ").filter(|rest| is_setting(rest)).unwrap_or(line));
    lines.collect::<Vec<_>>().join("\n")
}

/// Planted bugs are deliberate bugs that the chaos tests must find. `make chaos-mutants` builds a separate binary with
/// them.
#[cfg(not(feature = "planted-bugs"))]
#[test]
fn default_build_has_no_planted_bugs() {
    let binary = std::fs::read(env!("CARGO_BIN_EXE_dnc")).unwrap();
    let contains = |name: &str| memchr::memmem::find(&binary, name.as_bytes()).is_some();
    assert!(contains("DNC_CONFIG"), "the search should find a known variable name");
    assert!(!contains(dnc_planted::ENV_VAR));
    let plain = dnc(&["--version"], &[]);
    assert_eq!(dnc(&["--version"], &[(dnc_planted::ENV_VAR, "no-such-bug")]), plain);
}

#[test]
fn missing_setting_error_names_flag_env_var_and_key() {
    let stderr = run_failing(&["meta"], &[]);
    assert!(stderr.contains("--voters, DNC_VOTERS or `voters` in the configuration file"), "{stderr}");
    // No voter's host name matches this machine, so the ID cannot be inferred.
    let stderr = run_failing(&["meta", "--voters", "1=no.such.machine.:1/no.such.machine.:2"], &[]);
    assert!(stderr.contains("--id, DNC_ID or `id`"), "{stderr}");
    let stderr = run_failing(&["node"], &[]);
    assert!(stderr.contains("--meta, DNC_META or `meta`"), "{stderr}");
    let stderr = run_failing(&["router"], &[]);
    assert!(stderr.contains("--meta, DNC_META or `meta`"), "{stderr}");
}

#[test]
fn unknown_config_key_is_rejected_by_name() {
    let dir = tempfile::tempdir().unwrap();
    for role in ["meta", "node", "router"] {
        let path = dir.path().join(role);
        std::fs::write(&path, "deadline = 5\n").unwrap();
        let stderr = run_failing(&[role, "--config", path.to_str().unwrap()], &[]);
        assert!(stderr.contains("unknown key `deadline`") && stderr.contains(path.to_str().unwrap()), "{stderr}");
    }
    let path = dir.path().join("nested");
    std::fs::write(&path, "[raft]\nheartbeat = 5\n").unwrap();
    let stderr = run_failing(&["node"], &[("DNC_CONFIG", path.to_str().unwrap())]);
    assert!(stderr.contains("unknown key `raft.heartbeat`"), "{stderr}");
}

#[test]
fn example_files_list_exactly_the_valid_settings() {
    let dir = tempfile::tempdir().unwrap();
    for (role, file) in [("meta", "meta.toml"), ("node", "node.toml"), ("router", "router.toml")] {
        let path = dir.path().join(file);
        let text = uncommented_example(file);
        // An unknown key makes the binary list all valid keys.
        std::fs::write(&path, format!("no_such_setting = 1\n{text}")).unwrap();
        let stderr = run_failing(&[role, "--config", path.to_str().unwrap()], &[]);
        assert!(stderr.contains("unknown key `no_such_setting`"), "{stderr}");
        let (_, keys) = stderr.trim().split_once("valid keys: ").unwrap();
        for key in keys.split(", ") {
            let is_present =
                text.lines().any(|line| line.starts_with(&format!("{key} =")) || line == format!("[{key}]"));
            assert!(is_present, "{file} does not mention {key}");
        }
        // Break the listen address: reaching that error proves that all settings were accepted.
        let text = text.replace("127.0.0.1:", "127.0.0.1;");
        std::fs::write(&path, text).unwrap();
        let data = dir.path().join("data");
        let mut arguments = vec![role, "--config", path.to_str().unwrap()];
        if role != "router" {
            arguments.extend(["--data-dir", data.to_str().unwrap()]);
        }
        let stderr = run_failing(&arguments, &[]);
        assert!(stderr.contains("cannot listen on `127.0.0.1;"), "{stderr}");
    }
}

#[test]
fn port_conflict_error_names_address_and_setting() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    let stderr = run_failing(&["dev", "--data-dir", data, "--grpc-listen", &address], &[]);
    assert!(stderr.contains(&address) && stderr.contains("in use by another process"), "{stderr}");
    assert!(stderr.contains("--grpc-listen, DNC_GRPC_LISTEN"), "{stderr}");
}

#[test]
fn dev_names_the_settings_that_it_ignores() {
    let dir = tempfile::tempdir().unwrap();
    let dev = ["dev", "--data-dir", dir.path().to_str().unwrap(), "--grpc-listen", "127.0.0.1:0"];
    let variables = [
        ("DNC_AUTHENTICATION", "required"),
        ("DNC_TLS__CERT", "server.pem"),
        ("DNC_HTTP_LISTEN", "127.0.0.1:0"),
        ("DNC_RESP_LISTEN", "127.0.0.1:0"),
        ("DNC_TENANT", "acme"),
    ];
    let warning = wait_for_log(&dev, &variables, "dnc dev ignores");
    assert!(warning.contains("these settings: DNC_AUTHENTICATION, DNC_TLS__CERT. "), "{warning}");
}

#[test]
fn unwritable_data_dir_error_names_the_path() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    let stderr = run_failing(&["dev", "--data-dir", file.to_str().unwrap()], &[]);
    assert!(stderr.contains("data directory") && stderr.contains(file.to_str().unwrap()), "{stderr}");
}

#[test]
fn foreign_or_newer_data_dir_is_rejected_untouched() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    let owner_file = |format| {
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
    for (format, arguments, expected) in cases {
        std::fs::write(dir.path().join("dnc.owner"), owner_file(format)).unwrap();
        let stderr = run_failing(arguments, &[]);
        assert!(stderr.contains(path) && stderr.contains(expected), "{stderr}");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "the data directory was modified");
    }
}

/// The `dnc.owner` of a node that has joined a cluster.
const JOINED_NODE_OWNER_FILE: &str =
    r#"{"format":1,"release":"0.2.0","role":"node","id":6,"cluster":"00000000000000000000000000000007"}"#;

#[test]
fn exposed_server_requires_tls_or_insecure_flag() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let data = data.to_str().unwrap();
    let (wildcard, loopback) = ("0.0.0.0:0", "127.0.0.1:0");
    let node = [
        ["node", "--meta", "127.0.0.1:1", "--data-dir", data, "--advertise", "127.0.0.1:1"],
        ["--listen", wildcard, "--raft-listen", loopback, "--http-listen", loopback, "--log-format=text"],
    ]
    .concat();
    let router =
        ["router", "--meta", "127.0.0.1:1", "--grpc-listen", loopback, "--http-listen", wildcard, "--spool-dir", data];
    let dev = ["dev", "--data-dir", data, "--grpc-listen", loopback, "--http-listen", wildcard];
    for (arguments, port, missing) in [
        (&node[..], "(listen)", "it has no TLS. "),
        (&router, "(http_listen)", "it has no TLS and no authentication. "),
        (&dev, "(http_listen)", "it has no TLS and no authentication. "),
    ] {
        let stderr = run_failing(arguments, &[]);
        for part in ["0.0.0.0:", port, missing, "docs/security.md", "--insecure, DNC_INSECURE=true"] {
            assert!(stderr.contains(part), "{part:?} is not in {stderr}");
        }
    }
    assert!(run_failing(&router, &[("DNC_AUTHENTICATION", "required")]).contains("it has no TLS. "));

    let warning = wait_for_log(&node, &[("DNC_INSECURE", "true")], "anyone who can reach 0.0.0.0:");
    assert!(warning.contains("WARN") && warning.contains("`insecure` is set"), "{warning}");
    assert!(wait_for_log(&[&router[..], &["--insecure"]].concat(), &[], "anyone who can reach").contains("WARN"));

    // Simulate a node whose cluster already ran without TLS.
    std::fs::write(Path::new(data).join("dnc.owner"), JOINED_NODE_OWNER_FILE).unwrap();
    let upgrade_warning = wait_for_log(&node, &[], "anyone who can reach 0.0.0.0:");
    assert!(upgrade_warning.contains("WARN") && upgrade_warning.contains("already ran this way"), "{upgrade_warning}");
}

#[test]
fn moving_node_off_loopback_requires_insecure_flag() {
    let dir = tempfile::tempdir().unwrap();
    let node = |listen| {
        let ports =
            ["--listen", listen, "--raft-listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", "--advertise=127.0.0.1:1"];
        [["node", "--meta", "127.0.0.1:1", "--data-dir", dir.path().to_str().unwrap()], ports].concat()
    };
    wait_for_log(&node("127.0.0.1:0"), &[], "starting node");
    std::fs::write(dir.path().join("dnc.owner"), JOINED_NODE_OWNER_FILE).unwrap();
    assert!(run_failing(&node("0.0.0.0:0"), &[]).contains("--insecure"));
    assert!(
        wait_for_log(&node("0.0.0.0:0"), &[("DNC_INSECURE", "true")], "anyone who can reach")
            .contains("`insecure` is set")
    );
}

#[test]
fn plaintext_cluster_allows_exposed_router_but_not_protected_node() {
    let dir = tempfile::tempdir().unwrap();
    let free_address = || std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let (service, raft) = (free_address(), free_address());
    let voters = format!("1={service}/{raft}");
    let voter = ["meta", "--insecure", "--id=1", "--voters", &voters, "--listen", &service, "--raft-listen", &raft];
    let extra_args = ["--http-listen=127.0.0.1:0", "--data-dir", dir.path().to_str().unwrap()];
    let mut voter = command(&[&voter[..], &extra_args].concat(), &[]).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(voter.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(log.any(|line| line.contains("joined the meta group")));
    let router = ["router", "--meta", &service, "--grpc-listen=0.0.0.0:0", "--http-listen=127.0.0.1:0"];
    let upgrade_warning = wait_for_log(&router, &[], "anyone who can reach 0.0.0.0:");
    let protected = tempfile::tempdir().unwrap();
    std::fs::write(protected.path().join("dnc.protected"), "").unwrap();
    let node =
        ["node", "--meta", &service, "--data-dir", protected.path().to_str().unwrap(), "--advertise=127.0.0.1:1"];
    let ports = ["--listen=0.0.0.0:0", "--raft-listen=127.0.0.1:0", "--http-listen=127.0.0.1:0"];
    let node_error = wait_for_log(&[&node[..], &ports].concat(), &[], "anyone who can reach 0.0.0.0:");
    voter.kill().and_then(|()| voter.wait()).unwrap();
    assert!(node_error.starts_with("error: "), "{node_error}");
    assert!(
        upgrade_warning.contains("WARN") && upgrade_warning.contains("its cluster already ran this way"),
        "{upgrade_warning}"
    );
}

#[test]
fn unreachable_router_error_has_address_and_hint() {
    let unreachable = format!("http://{}", std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap());
    for command in [["check", "2015550100"], ["registry", "list"]] {
        let stderr = run_failing(&command, &[("DNC_ROUTER", &unreachable)]);
        assert!(
            stderr.starts_with(&format!("error: no router at {unreachable}: ")) && stderr.contains("dnc dev"),
            "{stderr}"
        );
    }
}

#[test]
fn completions_and_man_pages_cover_subcommands() {
    for shell in ["bash", "zsh", "fish"] {
        let script = String::from_utf8(dnc(&["completions", shell], &[]).stdout).unwrap();
        assert!(script.contains("bulk-add") && script.contains("key-file"), "{shell}");
    }
    let dir = tempfile::tempdir().unwrap();
    assert!(dnc(&["man", "--to", dir.path().to_str().unwrap()], &[]).status.success());
    let page = std::fs::read_to_string(dir.path().join("dnc-suppress-add.1")).unwrap();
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
fn help_wraps_to_terminal_width() {
    let help = String::from_utf8(dnc(&["import", "--help"], &[("COLUMNS", "70")]).stdout).unwrap();
    assert!(help.contains("Examples:") && help.lines().all(|line| line.chars().count() <= 70), "{help}");
}

/// Starts a server that sends `response` to one request, and returns its address.
fn serve_once(response: &'static str) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a client should connect");
        let mut request = [0; 1_024];
        assert!(stream.read(&mut request).expect("a request") > 0);
        stream.write_all(response.as_bytes()).expect("the client should await the response");
    });
    address
}

#[test]
fn health_exit_code_distinguishes_ready_not_ready_and_unreachable() {
    let unreachable = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let cases = [
        (serve_once("HTTP/1.1 200 OK\r\ncontent-length: 6\r\nconnection: close\r\n\r\nready\n"), 0),
        (serve_once("HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\r\n"), 1),
        (serve_once("SSH-2.0-something\r\n"), 2),
        (unreachable, 2),
    ];
    for (address, code) in cases {
        let output = dnc(&["health", &address], &[]);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[test]
fn generated_lists_are_deterministic() {
    let dir = tempfile::tempdir().unwrap();
    let lists = |name: &str| -> Vec<(String, Vec<u8>)> {
        let out = dir.path().join(name);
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
fn version_and_bench_warn_only_in_unoptimized_builds() {
    for arguments in [&["version"][..], &["bench", "--numbers", "1000", "--router", "not a URL"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_dnc")).args(arguments).output().expect("the binary starts");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("output should be UTF-8");
        assert_eq!(text.contains("unoptimized"), cfg!(debug_assertions), "{text}");
    }
}
