//! Propagates trace context from clients to nodes in the W3C `traceparent` header.
//!
//! Spans come from `tracing`, and the process configures their exporter at startup. With tracing disabled, each
//! function here costs only a level check.

use std::collections::HashMap;

use futures::future::Either;
use opentelemetry::context::{FutureExt, WithContext};
use opentelemetry::trace::TraceContextExt;
use opentelemetry::{Context, global};
use tracing::level_filters::LevelFilter;
use tracing::{Level, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// Header and metadata key that identifies the sender's span.
pub const TRACEPARENT: &str = "traceparent";

/// The remote span that a request was sent from. Empty if the request has none or tracing is disabled here.
#[derive(Clone, Debug, Default)]
pub struct RemoteParent(Option<Context>);

/// Returns the current span's `traceparent` for an outgoing request, or an empty string if it is not traced.
pub fn current() -> String {
    if !is_enabled() {
        return String::new();
    }
    let context = Span::current().context();
    let mut headers = HashMap::<String, String>::new();
    global::get_text_map_propagator(|propagator| propagator.inject_context(&context, &mut headers));
    headers.remove(TRACEPARENT).unwrap_or_default()
}

/// Whether the level filter allows the spans of checks.
fn is_enabled() -> bool {
    LevelFilter::current() >= Level::DEBUG
}

// === impl RemoteParent ===

impl RemoteParent {
    /// Parses a `traceparent` header. A missing or invalid one results in no parent.
    pub fn from_header(traceparent: Option<&[u8]>) -> Self {
        let header = traceparent
            .filter(|header| !header.is_empty() && is_enabled())
            .and_then(|header| std::str::from_utf8(header).ok());
        let context = header.map(|header| {
            let header = HashMap::from([(TRACEPARENT.to_owned(), header.to_owned())]);
            global::get_text_map_propagator(|propagator| propagator.extract_with_context(&Context::new(), &header))
        });
        Self(context.filter(|context| context.span().span_context().is_valid()))
    }

    /// Wraps `work` so that its top-level spans become children of the remote span.
    pub fn scope<F>(self, work: F) -> Either<WithContext<F>, F> {
        match self.0 {
            Some(context) => Either::Left(work.with_context(context)),
            None => Either::Right(work),
        }
    }

    /// Creates a span, as a child of the remote span if there is one.
    pub fn span(self, make: impl FnOnce() -> Span) -> Span {
        let _parent = self.0.map(Context::attach);
        make()
    }

    /// Creates a child of the remote span, or a disabled span if there is none. For work that is traced only when its
    /// client is.
    pub fn child_span(self, make: impl FnOnce() -> Span) -> Span {
        if self.0.is_some() { self.span(make) } else { Span::none() }
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry::trace::TracerProvider;
    use opentelemetry_sdk::propagation::TraceContextPropagator;
    use opentelemetry_sdk::trace::SdkTracerProvider;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    const CLIENT_HEADER: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn trace_id(header: &str) -> &str {
        header.split('-').nth(1).unwrap_or_default()
    }

    #[test]
    fn client_trace_propagates_only_when_tracing_is_enabled() {
        assert_eq!(current(), "");
        assert!(RemoteParent::from_header(Some(CLIENT_HEADER.as_bytes())).0.is_none());
        global::set_text_map_propagator(TraceContextPropagator::new());
        let provider = SdkTracerProvider::builder().build();
        let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
        let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(spans));
        let header_under = |parent: RemoteParent| {
            futures::executor::block_on(parent.scope(async { tracing::debug_span!("check").in_scope(current) }))
        };
        let header = header_under(RemoteParent::from_header(Some(CLIENT_HEADER.as_bytes())));
        assert_eq!(trace_id(&header), trace_id(CLIENT_HEADER));
        assert_ne!(header, CLIENT_HEADER, "the span ID should be new");
        let child = RemoteParent::from_header(Some(header.as_bytes())).child_span(|| tracing::debug_span!("node"));
        assert_eq!(trace_id(&child.in_scope(current)), trace_id(CLIENT_HEADER));
        for invalid in [None, Some(&b""[..]), Some(b"nonsense"), Some(b"\xff")] {
            let header = header_under(RemoteParent::from_header(invalid));
            assert!(
                !header.is_empty() && trace_id(&header) != trace_id(CLIENT_HEADER),
                "should start a new trace: {header}"
            );
            assert!(RemoteParent::from_header(invalid).child_span(|| unreachable!("there is no parent")).is_none());
        }
    }
}
