//! Handlers for event subscriptions, webhooks, and reviews of SMS replies that may be opt-outs.
//!
//! A *resync* resends all active opt-outs to a webhook. The last argument of `Reviews::resolve` is whether the reply is
//! an opt-out.

use dnc_api::grpc::Responses;
use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;
use futures::StreamExt;

use crate::EventsApi;
use crate::api::subscriber::Subscriber;

impl EventsApi {
    pub(crate) async fn subscribe(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::SubscribeRequest,
    ) -> Result<Responses<v1::Event>> {
        let subscriber = Subscriber::new(&self.events, call, tenant, "grpc")?;
        Ok(subscriber.stream(&request).await?.map(v1::Event::from).map(Ok).boxed())
    }

    pub(crate) async fn get_events_info(&self, call: &Call, _: v1::GetEventsInfoRequest) -> Result<v1::EventsInfo> {
        Ok(self.events.info(&call.principal()?))
    }

    pub(crate) async fn list_deliveries(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListDeliveriesRequest,
    ) -> Result<v1::DeliveryLog> {
        Ok(self.webhooks.delivery_log(tenant, &request.name).await?)
    }

    pub(crate) async fn resync_webhook(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ResyncWebhookRequest,
    ) -> Result<v1::Webhook> {
        Ok(self.webhooks.resync(tenant, request.name).await?)
    }

    pub(crate) async fn test_webhook(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::TestWebhookRequest,
    ) -> Result<v1::DeliveryAttempt> {
        Ok(self.webhooks.test(tenant, &request.name).await?)
    }

    pub(crate) async fn delete_webhook(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::DeleteWebhookRequest,
    ) -> Result<v1::DeleteWebhookResponse> {
        Ok(self.webhooks.delete(tenant, request.name).await?)
    }

    pub(crate) async fn confirm_reviews(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ResolveReviewsRequest,
    ) -> Result<v1::ResolvedReviews> {
        Ok(self.reviews.resolve(tenant, request, /* is_opt_out */ true).await?)
    }

    pub(crate) async fn dismiss_reviews(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ResolveReviewsRequest,
    ) -> Result<v1::ResolvedReviews> {
        Ok(self.reviews.resolve(tenant, request, /* is_opt_out */ false).await?)
    }
}
