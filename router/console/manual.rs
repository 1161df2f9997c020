//! Part of the build script: renders the pages of the manual that the console's users need as HTML.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

/// Paths in `docs/`, without the extension.
pub const PAGES: [&str; 22] = [
    "manager",
    "console",
    "server",
    "users",
    "alerts",
    "ftc",
    "scrub",
    "leads",
    "layouts",
    "history",
    "attempts",
    "reassigned",
    "registries",
    "loads",
    "files",
    "policies",
    "calls",
    "compliance",
    "webhooks",
    "backup",
    "glossary",
    "integrations/README",
];

/// Omits screenshots. A link to a page that is not embedded becomes plain text.
pub fn render(page: &str, markdown: &str) -> String {
    let (mut events, mut is_plain_link) = (Vec::new(), false);
    let mut parser = Parser::new_ext(markdown, Options::ENABLE_TABLES);
    while let Some(mut event) = parser.next() {
        match &mut event {
            Event::Start(Tag::Image { .. }) => {
                parser.find(|event| *event == Event::End(TagEnd::Image));
                continue;
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                let url = embedded_url(page, dest_url);
                is_plain_link = url.is_none();
                let Some(url) = url else { continue };
                *dest_url = url.into();
            }
            Event::End(TagEnd::Link) if is_plain_link => continue,
            Event::End(TagEnd::Heading(_)) => set_heading_id(&mut events),
            _ => {}
        }
        events.push(event);
    }
    let mut body = String::new();
    html::push_html(&mut body, events.into_iter());
    include_str!("manual.html").replace("{{ body }}", &body)
}

fn embedded_url(page: &str, link: &str) -> Option<String> {
    if link.starts_with('#') || link.contains("://") {
        return Some(link.into());
    }
    let (path, fragment) = link.split_once(".md")?;
    let path = match page.split_once('/') {
        Some((directory, _)) => path.strip_prefix("../").map_or_else(|| format!("{directory}/{path}"), String::from),
        None => path.into(),
    };
    PAGES.contains(&path.as_str()).then(|| format!("/console/manual/{path}.html{fragment}"))
}

/// Gives the last heading the anchor that links in Markdown use for it.
fn set_heading_id(events: &mut [Event<'_>]) {
    let mut title = String::new();
    for event in events.iter_mut().rev() {
        match event {
            Event::Text(text) | Event::Code(text) => title.insert_str(0, text),
            Event::Start(Tag::Heading { id, .. }) => {
                title.retain(|c| c.is_alphanumeric() || " -_".contains(c));
                *id = Some(title.to_lowercase().replace(' ', "-").into());
                return;
            }
            _ => {}
        }
    }
}
