//! Fuzzes SIP parsing and responses with arbitrary bytes, and with arbitrary parts inserted into a valid INVITE.

#![no_main]

use std::net::SocketAddr;

use dnc_wire::DialOutcome;
use dnc_wire::dialed::{self, DialPrefix};
use dnc_wire::sip::{Message, Response, head_len};
use libfuzzer_sys::fuzz_target;

const TEMPLATE: [&str; 6] = [
    "INVITE sip:+12015550100",
    "@dnc",
    " SIP/2.0\r\nVia: SIP/2.0/UDP sbc",
    "\r\nFrom: <sip:a@sbc>;tag=1\r\nTo: <sip:b@dnc>",
    "\r\nCall-ID: 1\r\nCSeq: 1 INVITE\r\n",
    "",
];

fuzz_target!(|input: &[u8]| {
    verify_response(input);
    let parts = input.split(|byte| *byte == b'|').chain(std::iter::repeat(&[][..]));
    let mut invite: Vec<u8> =
        TEMPLATE.iter().zip(parts).flat_map(|(fixed, part)| [fixed.as_bytes(), part].concat()).collect();
    invite.extend_from_slice(b"\r\n\r\n");
    verify_response(&invite);
});

fn verify_response(input: &[u8]) {
    let Some(request) = head_len(input).and_then(|size| Message::parse(&input[..size]).request) else { return };
    let source = SocketAddr::from(([192, 0, 2, 7], 40_000));
    assert_eq!(request.reply_address(source).ip(), source.ip());
    let prefixes = DialPrefix::parse_list("9,011+").expect("valid prefixes");
    let number = dialed::parse(&request.uri, &prefixes).ok().filter(|_| request.can_redirect());
    let (status, outcome) = if number.is_some() { (302, DialOutcome::Clear) } else { (603, DialOutcome::Invalid) };
    let response = request.encode_response(Response { status, outcome: Some(outcome), ..Response::default() }, source);

    let head = response.strip_suffix("\r\nContent-Length: 0\r\n\r\n").expect("a complete response");
    let allowed_headers = ["Via:", "From:", "To:", "Call-ID:", "CSeq:", "Contact:", "X-DNC-Verdict:", "Reason:"];
    let is_allowed =
        |line: &str| allowed_headers.iter().any(|name| line.starts_with(name)) && !line.contains(['\r', '\n']);
    assert!(head.split("\r\n").skip(1).all(is_allowed), "the request injected a header line");
    assert!(response.len() <= 4 * input.len() + 256, "the response is far larger than the request");
    let contact = head.split("\r\n").find_map(|line| line.strip_prefix("Contact: "));
    assert_eq!(contact.is_some(), number.is_some());
    if let Some(redirected) = contact.and_then(|contact| dialed::parse(contact, &prefixes).ok()) {
        assert_eq!(Some(redirected), number, "redirected to another number");
    }
}
