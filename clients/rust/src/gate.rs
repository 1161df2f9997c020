//! The gate, which allows or denies a phone call: as an RPC, and as a `tower` layer for a service that places calls.

use std::sync::Arc;

use dnc_proto::v1;
use dnc_proto::v1::gate_service_client::GateServiceClient;
use futures::future::BoxFuture;
use tower::BoxError;
use tower::filter::{AsyncFilterLayer, AsyncPredicate};

use super::{Client, Error, is_unavailable, retry};

/// A `tower` predicate that checks each request with the gate. See [`Client::gate_layer`].
pub struct Gate<F> {
    client: Client,
    to_check_request: Arc<F>,
}

/// Why the gate layer did not forward a request.
#[derive(Debug, thiserror::Error)]
pub enum Stopped {
    /// The gate denied the call, based on this check.
    #[error("call blocked: the number is {}", .0.verdict().as_str_name().trim_start_matches("VERDICT_"))]
    Refused(Box<v1::CheckResponse>),
    /// The gate request failed, so the call was not allowed.
    #[error("call blocked: the number could not be checked")]
    Unchecked(#[source] Error),
}

// === impl Client ===

impl Client {
    /// Returns whether the gate allows a call: the number is CLEAR, or is blocked only by registries that a gradual
    /// rollout does not enforce for it yet. Uses the retry policy of checks.
    pub async fn gate(&self, request: v1::CheckRequest) -> Result<v1::GateResponse, Error> {
        let send = async |channel, request| GateServiceClient::new(channel).gate(request).await;
        let count_unavailable = |response: &v1::GateResponse| response.check.as_ref().is_none_or(is_unavailable).into();
        Ok(self.call_for_best(retry::CHECK, request, send, count_unavailable).await?)
    }

    /// Returns a layer that forwards a request only if the gate allows its call, and otherwise fails with [`Stopped`].
    ///
    /// ```
    /// # use dnc_proto::v1::CheckRequest;
    /// # fn dialer(client: dnc_client::Client) -> impl tower::Service<String> {
    /// let to_check = |number: &String| CheckRequest { phone_number: number.clone(), ..Default::default() };
    /// let gate = client.gate_layer(to_check);
    /// tower::ServiceBuilder::new().layer(gate).service_fn(async |number: String| Ok::<_, std::io::Error>(number))
    /// # }
    /// ```
    pub fn gate_layer<R, F: Fn(&R) -> v1::CheckRequest>(&self, to_check_request: F) -> AsyncFilterLayer<Gate<F>> {
        AsyncFilterLayer::new(Gate { client: self.clone(), to_check_request: Arc::new(to_check_request) })
    }
}

// === impl Gate ===

impl<F> Clone for Gate<F> {
    fn clone(&self) -> Self {
        Gate { client: self.client.clone(), to_check_request: Arc::clone(&self.to_check_request) }
    }
}

impl<R: Send + 'static, F: Fn(&R) -> v1::CheckRequest> AsyncPredicate<R> for Gate<F> {
    type Future = BoxFuture<'static, Result<R, BoxError>>;
    type Request = R;

    fn check(&mut self, request: R) -> Self::Future {
        let (client, check_request) = (self.client.clone(), (self.to_check_request)(&request));
        Box::pin(async move {
            match client.gate(check_request).await.map_err(Stopped::Unchecked)? {
                v1::GateResponse { passes: true, .. } => Ok(request),
                v1::GateResponse { check, .. } => Err(Stopped::Refused(Box::new(check.unwrap_or_default())).into()),
            }
        })
    }
}
