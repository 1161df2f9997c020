//! Fuzzes the router's HTTP/2 fast path for gRPC checks (the "shortcut") with arbitrary client bytes.

#![no_main]

use dnc_fuzz::connection::run_connection;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: (u8, &[u8])| run_connection(input.1, usize::from(input.0) * 4));
