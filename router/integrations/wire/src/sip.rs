//! The part of SIP that a stateless redirect server needs (RFC 3261, section 8.2.7): a request's headers, and the final
//! response.
//!
//! `ezk_sip_types` parses the lines, the header names and Via. It does not support `tel:` URIs, so the Request-URI
//! stays a string for [`dialed`](crate::dialed). Headers are echoed verbatim, so that a call with an unusual From or To
//! still gets a response.

use std::fmt::Write;
use std::net::SocketAddr;

use bytes::Bytes;
use ezk_sip_types::Name;
use ezk_sip_types::header::HeaderParse;
use ezk_sip_types::header::typed::Via;
use ezk_sip_types::msg::{Line, PullParser};

use crate::DialOutcome;
use crate::dialed::is_sip;

/// Maximum size of the start line and headers.
pub const MAX_HEAD_BYTES: usize = 16 << 10;
/// Maximum body size. The body is skipped, never read.
pub const MAX_BODY_BYTES: usize = 64 << 10;
const DEFAULT_PORT: u16 = 5060;
/// URI parameters that describe the route to this server, and so do not belong in a Contact.
const HOP_PARAMETERS: [&str; 4] = ["transport", "maddr", "ttl", "lr"];

/// The start line and headers of a message.
pub struct Message {
    /// `None` if the message is a response, or lacks a header that a response must echo.
    pub request: Option<Request>,
    /// The size of the body; `None` if it is unreadable or too large, so that a stream cannot continue.
    pub body_len: Option<usize>,
}

/// A request with all the headers that a response needs. It has no `Debug`, because it contains phone numbers.
pub struct Request {
    /// The method from the start line.
    pub method: Method,
    pub uri: String,
    /// The port in the top Via, if it is readable.
    via_port: Option<u16>,
    /// The Via headers in order. Never empty.
    vias: Vec<Line>,
    from: Line,
    to: Line,
    call_id: Line,
    cseq: Line,
}

/// The request method, grouped by how the server handles it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// A call.
    Invite,
    /// A health check.
    Options,
    /// ACK or CANCEL, which get no response from a stateless server.
    Ignored,
    /// Any other method.
    Unsupported,
}

/// A final response.
#[derive(Clone, Copy, Debug, Default)]
pub struct Response<'a> {
    pub status: u16,
    /// The result of the check, for an INVITE.
    pub outcome: Option<DialOutcome>,
    /// The host of a redirect's Contact; empty for the sender's own address.
    pub contact_host: &'a str,
    /// The To tag, which must be the same for each retransmission.
    pub tag: u64,
}

/// The size of the start line and headers at the start of `input`, if they are complete and within the limit.
pub fn head_len(input: &[u8]) -> Option<usize> {
    memchr::memmem::find(&input[..input.len().min(MAX_HEAD_BYTES)], b"\r\n\r\n").map(|index| index + 4)
}

pub fn reason_phrase(status: u16) -> &'static str {
    match status {
        200 => "OK",
        302 => "Moved Temporarily",
        404 => "Not Found",
        405 => "Method Not Allowed",
        503 => "Service Unavailable",
        _ => "Decline",
    }
}

// === impl Message ===

impl Message {
    /// Parses the bytes that [`head_len`] measured.
    pub fn parse(head: &[u8]) -> Self {
        // Some switches send display names in Latin-1.
        let source = Bytes::from(String::from_utf8_lossy(head).into_owned());
        let mut lines = PullParser::new(&source, 0).map_while(|line| str::from_utf8(line.ok()?).ok());
        let start = lines.next().and_then(request_line);
        let (mut vias, mut from, mut to, mut call_id, mut cseq) = (Vec::new(), None, None, None, None);
        let mut length = None;
        for (_, line) in lines.filter_map(|line| Line::parse(&source, line).ok()) {
            let field = match line.name.as_print_str() {
                name if name == Name::VIA.as_print_str() => {
                    vias.push(line);
                    continue;
                }
                name if name == Name::FROM.as_print_str() => &mut from,
                name if name == Name::TO.as_print_str() => &mut to,
                name if name == Name::CALL_ID.as_print_str() => &mut call_id,
                name if name == Name::CSEQ.as_print_str() => &mut cseq,
                name if name == Name::CONTENT_LENGTH.as_print_str() => &mut length,
                _ => continue,
            };
            field.get_or_insert(line);
        }
        let request = || {
            let (method, uri) = start?;
            let via_port = Via::parse(&source, &vias.first()?.value).ok();
            let via_port = via_port.map(|(_, via)| via.sent_by.port.unwrap_or(DEFAULT_PORT));
            Some(Request {
                method,
                uri: uri.into(),
                via_port,
                vias,
                from: from?,
                to: to?,
                call_id: call_id?,
                cseq: cseq?,
            })
        };
        let body_len = length.map_or(Some(0), |line| line.value.trim().parse().ok());
        Self { request: request(), body_len: body_len.filter(|bytes| *bytes <= MAX_BODY_BYTES) }
    }
}

fn request_line(line: &str) -> Option<(Method, &str)> {
    let (method, rest) = line.trim().split_once(' ')?;
    let (uri, version) = rest.rsplit_once(' ')?;
    let is_method = |name: &str| method.eq_ignore_ascii_case(name);
    let method = match method {
        _ if method.contains('/') || !version.eq_ignore_ascii_case("SIP/2.0") => return None,
        _ if is_method("INVITE") => Method::Invite,
        _ if is_method("OPTIONS") => Method::Options,
        _ if is_method("ACK") || is_method("CANCEL") => Method::Ignored,
        _ => Method::Unsupported,
    };
    Some((method, uri.trim()))
}

// === impl Request ===

impl Request {
    pub fn call_id(&self) -> &str {
        self.call_id.value.trim()
    }

    /// The fields that are equal in a retransmission. The URI is among them, so that a reused branch never gets another
    /// number's result.
    pub fn transaction_key(&self) -> [&str; 4] {
        [self.top_via().0, &self.call_id.value, &self.cseq.value, &self.uri]
    }

    /// Whether the Request-URI has a user part that can be written into a Contact.
    pub fn can_redirect(&self) -> bool {
        self.contact_parts().is_some()
    }

    /// The destination of a UDP response. The host is always that of `source`, regardless of the request's headers.
    pub fn reply_address(&self, source: SocketAddr) -> SocketAddr {
        let wants_source_port = self.top_via().0.split(';').skip(1).any(|parameter| is_named(parameter, "rport"));
        let mut address = source;
        address.set_port(self.via_port.filter(|_| !wants_source_port).unwrap_or(source.port()));
        address
    }

    /// Encodes a response to this request, which came from `source`.
    pub fn encode_response(&self, response: Response<'_>, source: SocketAddr) -> String {
        let mut text = String::with_capacity(512);
        self.write(response, source, &mut text).expect("writing to a String cannot fail");
        text
    }

    fn write(&self, response: Response<'_>, source: SocketAddr, text: &mut String) -> std::fmt::Result {
        let (Response { status, outcome, contact_host, tag }, host) = (response, source.ip().to_canonical());
        write!(text, "SIP/2.0 {status} {}\r\nVia: ", reason_phrase(status))?;
        let (top, others) = self.top_via();
        for part in top.split(';').filter(|part| !is_named(part, "received")) {
            match is_named(part, "rport") {
                true => write!(text, "rport={}", source.port())?,
                false => push_unfolded(text, part),
            }
            text.push(';');
        }
        write!(text, "received={host}")?;
        push_unfolded(text, others);
        let vias = self.vias[1..].iter().map(|via| ("Via", via));
        let echoed = [("From", &self.from), ("Call-ID", &self.call_id), ("CSeq", &self.cseq), ("To", &self.to)];
        for (name, line) in vias.chain(echoed) {
            write!(text, "\r\n{name}: ")?;
            push_unfolded(text, &line.value);
        }
        let to_parameters = self.to.value.rsplit('>').next().unwrap_or_default();
        if !to_parameters.split(';').skip(1).any(|parameter| is_named(parameter, "tag")) {
            write!(text, ";tag={tag:016x}")?;
        }
        if let Some((scheme, user, parameters)) = self.contact_parts().filter(|_| status == 302) {
            write!(text, "\r\nContact: <{scheme}:{user}@")?;
            match contact_host {
                "" => write!(text, "{}", SocketAddr::new(host, self.via_port.unwrap_or(source.port())))?,
                host => text.push_str(host),
            }
            let is_kept = |parameter: &&str| !HOP_PARAMETERS.iter().any(|name| is_named(parameter, name));
            parameters.split(';').skip(1).filter(is_kept).try_for_each(|parameter| write!(text, ";{parameter}"))?;
            text.push('>');
        }
        match outcome.map(DialOutcome::as_str) {
            Some(verdict) if outcome == Some(DialOutcome::Clear) => write!(text, "\r\nX-DNC-Verdict: {verdict}")?,
            Some(verdict) => {
                write!(text, "\r\nX-DNC-Verdict: {verdict}\r\nReason: SIP;cause={status};text=\"{verdict}\"")?
            }
            None => text.push_str("\r\nAllow: INVITE, ACK, CANCEL, OPTIONS"),
        }
        text.write_str("\r\nContent-Length: 0\r\n\r\n")
    }

    /// The first entry of the first Via header, and the rest of that header.
    fn top_via(&self) -> (&str, &str) {
        let via = &*self.vias[0].value;
        via.split_at(via.find(',').unwrap_or(via.len()))
    }

    /// The scheme, the user with its parameters, and the host with the URI's parameters.
    fn contact_parts(&self) -> Option<(&str, &str, &str)> {
        let is_plain = self.uri.bytes().all(|byte| byte.is_ascii_graphic() && !matches!(byte, b'<' | b'>' | b'"'));
        match self.uri.split_once(':').filter(|_| is_plain)? {
            (scheme, user) if scheme.eq_ignore_ascii_case("tel") && !user.contains('@') => {
                Some(("sip", user, ";user=phone"))
            }
            (scheme, rest) if is_sip(scheme) => {
                let (user, host) = rest.split_once('@')?;
                Some((scheme, user, host.split('?').next()?))
            }
            _ => None,
        }
    }
}

fn is_named(parameter: &str, name: &str) -> bool {
    parameter.split('=').next().is_some_and(|key| key.trim().eq_ignore_ascii_case(name))
}

/// Appends a header's value on one line.
fn push_unfolded(text: &mut String, value: &str) {
    let mut value = value.trim_end();
    while let Some(index) = memchr::memchr2(b'\r', b'\n', value.as_bytes()) {
        text.push_str(&value[..index]);
        value = &value[index + 1..];
    }
    text.push_str(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "192.0.2.7:40000";

    fn parse(uri: &str, via: &str) -> Request {
        let text = format!(
            "INVITE {uri} SIP/2.0\r\nv: {via}\r\nVIA : SIP/2.0/TCP pbx;branch=c\r\nf: <tel:+12125550100>\r\n ;tag=1\r\n\
             t: <tel:+12015550100;tag=no>\r\ni: id@pbx\r\nCSeq: 7 INVITE\r\nl: 4\r\n\r\nv=0\n"
        );
        let message = Message::parse(&text.as_bytes()[..head_len(text.as_bytes()).unwrap()]);
        assert_eq!(message.body_len, Some(4));
        message.request.unwrap()
    }

    #[test]
    fn redirect_echoes_headers_and_keeps_portability_parameters() {
        let request = parse(
            "sip:+12015550100;npdi;rn=+12015559999@dnc;transport=udp;user=phone?x=y",
            "SIP/2.0/UDP sbc:5070;rport;received=x;branch=a, SIP/2.0/UDP b",
        );
        let response = Response { status: 302, outcome: Some(DialOutcome::Clear), contact_host: "carrier", tag: 255 };
        assert_eq!(
            request.encode_response(response, SOURCE.parse().unwrap()),
            "SIP/2.0 302 Moved Temporarily\r\n\
             Via: SIP/2.0/UDP sbc:5070;rport=40000;branch=a;received=192.0.2.7, SIP/2.0/UDP b\r\n\
             Via: SIP/2.0/TCP pbx;branch=c\r\nFrom: <tel:+12125550100> ;tag=1\r\nCall-ID: id@pbx\r\nCSeq: 7 INVITE\r\n\
             To: <tel:+12015550100;tag=no>;tag=00000000000000ff\r\n\
             Contact: <sip:+12015550100;npdi;rn=+12015559999@carrier;user=phone>\r\n\
             X-DNC-Verdict: CLEAR\r\nContent-Length: 0\r\n\r\n"
        );
    }

    #[test]
    fn a_tel_uri_is_redirected_to_the_sender_and_a_decline_has_no_contact() {
        let request = parse("tel:+12015550100", "SIP/2.0/UDP sbc:5070;branch=a");
        let respond = |status, outcome| {
            request.encode_response(
                Response { status, outcome: Some(outcome), ..Response::default() },
                SOURCE.parse().unwrap(),
            )
        };
        assert!(respond(302, DialOutcome::Clear).contains("Contact: <sip:+12015550100@192.0.2.7:5070;user=phone>\r\n"));
        let declined = respond(603, DialOutcome::Listed);
        assert!(declined.contains("Reason: SIP;cause=603;text=\"LISTED\"") && !declined.contains("Contact"));
        for uri in ["2015550100", "tel:201 555 0100", "sip:2015550100@a;x=>", "http://a"] {
            assert!(!parse(uri, "SIP/2.0/UDP a").can_redirect(), "{uri}");
        }
    }

    #[test]
    fn a_response_goes_only_to_the_source_host() {
        for (via, port) in [
            ("SIP/2.0/UDP 192.0.2.99:5070;maddr=192.0.2.99;received=192.0.2.99", 5070),
            ("SIP/2.0/UDP sbc.example;branch=a", 5060),
            ("SIP/2.0/UDP 192.0.2.99:5070;rport", 40000),
            ("nonsense", 40000),
        ] {
            let address = parse("tel:1", via).reply_address(SOURCE.parse().unwrap());
            assert_eq!(address.to_string(), format!("192.0.2.7:{port}"), "{via}");
        }
    }

    #[test]
    fn responses_and_incomplete_requests_are_ignored() {
        let headers = "Via: SIP/2.0/UDP a\r\nFrom: a\r\nTo: b\r\nCall-ID: c\r\nCSeq: 1 INVITE\r\n";
        let parse_head = |text: String| Message::parse(format!("{text}\r\n").as_bytes());
        assert!(parse_head(format!("INVITE tel:1 SIP/2.0\r\n{headers}")).request.is_some());
        assert!(parse_head(format!("SIP/2.0 200 SIP/2.0\r\n{headers}")).request.is_none());
        assert!(parse_head(format!("INVITE tel:1 SIP/2.0\r\n{}", headers.replace("CSeq", "X"))).request.is_none());
        assert_eq!(parse_head("INVITE tel:1 SIP/2.0\r\nContent-Length: 65537\r\n".into()).body_len, None);
        assert_eq!(head_len(format!("{}\r\n\r\n", "a".repeat(MAX_HEAD_BYTES)).as_bytes()), None);
    }
}
