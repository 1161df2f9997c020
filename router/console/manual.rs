//! Part of the build script: renders the manual as HTML.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

/// Links stay relative, because the pages are served with the paths that they have in `docs/`.
pub fn render(markdown: &str) -> String {
    let mut events = Vec::new();
    for mut event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match &mut event {
            Event::Start(Tag::Link { dest_url, .. }) if !dest_url.contains("://") => {
                *dest_url = dest_url.replacen(".md", ".html", 1).into();
            }
            Event::End(TagEnd::Heading(_)) => set_heading_id(&mut events),
            _ => {}
        }
        events.push(event);
    }
    let mut body = String::new();
    html::push_html(&mut body, events.into_iter());
    include_str!("manual.html").replace("{{ body }}", &body)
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
