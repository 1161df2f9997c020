//! The gate: as a call, and as a `tower` layer in front of a service that makes calls.

use std::sync::Arc;

use dnc_proto::v1;
use dnc_proto::v1::gate_service_client::GateServiceClient;
use futures::future::BoxFuture;
use tower::BoxError;
use tower::filter::{AsyncFilterLayer, AsyncPredicate};

use super::{Client, Error, is_unavailable, retry};

/// Asks the gate about each request of a service. See [`Client::gate_layer`].
pub struct Gate<F> {
    client: Client,
    call_of: Arc<F>,
}

/// Why a request has not reached the service behind a gate.
#[derive(Debug, thiserror::Error)]
pub enum Stopped {
    /// The gate says no, by this check.
    #[error("call blocked: the number is {}", .0.verdict().as_str_name().trim_start_matches("VERDICT_"))]
    Refused(Box<v1::CheckResponse>),
    /// No router has said yes.
    #[error("call blocked: the number could not be checked")]
    Unchecked(#[source] Error),
}

// === impl Client ===

impl Client {
    /// Whether a call may pass. It is tried as a check is.
    pub async fn gate(&self, request: v1::CheckRequest) -> Result<v1::GateResponse, Error> {
        let send = async |channel, request| GateServiceClient::new(channel).gate(request).await;
        let missing = |answer: &v1::GateResponse| answer.check.as_ref().is_none_or(is_unavailable).into();
        Ok(self.call_for_best(retry::CHECK, request, send, missing).await?)
    }

    /// A layer that lets a request through only if the gate lets its call pass. Otherwise the error is [`Stopped`].
    ///
    /// ```
    /// # use dnc_proto::v1::CheckRequest;
    /// # fn dialer(client: dnc_client::Client) -> impl tower::Service<String> {
    /// let gate = client.gate_layer(|number: &String| CheckRequest { phone_number: number.clone(), ..Default::default() });
    /// tower::ServiceBuilder::new().layer(gate).service_fn(async |number: String| Ok::<_, std::io::Error>(number))
    /// # }
    /// ```
    pub fn gate_layer<R, F: Fn(&R) -> v1::CheckRequest>(&self, call_of: F) -> AsyncFilterLayer<Gate<F>> {
        AsyncFilterLayer::new(Gate { client: self.clone(), call_of: Arc::new(call_of) })
    }
}

// === impl Gate ===

impl<F> Clone for Gate<F> {
    fn clone(&self) -> Self {
        Gate { client: self.client.clone(), call_of: Arc::clone(&self.call_of) }
    }
}

impl<R: Send + 'static, F: Fn(&R) -> v1::CheckRequest> AsyncPredicate<R> for Gate<F> {
    type Future = BoxFuture<'static, Result<R, BoxError>>;
    type Request = R;

    fn check(&mut self, request: R) -> Self::Future {
        let (client, call) = (self.client.clone(), (self.call_of)(&request));
        Box::pin(async move {
            match client.gate(call).await.map_err(Stopped::Unchecked)? {
                v1::GateResponse { passes: true, .. } => Ok(request),
                v1::GateResponse { check, .. } => Err(Stopped::Refused(Box::new(check.unwrap_or_default())).into()),
            }
        })
    }
}
