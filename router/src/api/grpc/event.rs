//! `EventService` and `WebhookService`.

use dnc_proto::v1;
use dnc_proto::v1::event_service_server::EventService;
use dnc_proto::v1::webhook_service_server::WebhookService;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use super::{for_tenant, status};
use crate::api::state::State;
use crate::api::subscriber::Subscriber;
use crate::authentication::Session;

/// Events and webhooks over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl EventService for Service {
    type SubscribeStream = BoxStream<'static, Result<v1::Event, Status>>;

    async fn subscribe(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let session = request.extensions().get::<Session>().cloned();
        let by = self.0.authentication.principal(session.as_ref()).map_err(|why| status(&why))?;
        let subscribe = |tenant, asked| async move {
            let messages = Subscriber::new(&self.0, tenant, (&by, session), "grpc")?.stream(&asked).await?;
            Ok::<_, dnc_events::Error>(messages.map(v1::Event::from).map(Ok).boxed())
        };
        for_tenant(&self.0, request, subscribe).await
    }

    async fn get_events_info(
        &self,
        request: Request<v1::GetEventsInfoRequest>,
    ) -> Result<Response<v1::EventsInfo>, Status> {
        let by = self.0.authentication.principal(request.extensions().get::<Session>()).map_err(|why| status(&why))?;
        Ok(Response::new(self.0.events.info(&by)))
    }
}

#[tonic::async_trait]
impl WebhookService for Service {
    async fn create_webhook(
        &self,
        request: Request<v1::CreateWebhookRequest>,
    ) -> Result<Response<v1::CreatedWebhook>, Status> {
        for_tenant(&self.0, request, |tenant, asked| self.0.webhooks.create(tenant, asked)).await
    }

    async fn list_webhooks(
        &self,
        request: Request<v1::ListWebhooksRequest>,
    ) -> Result<Response<v1::ListWebhooksResponse>, Status> {
        for_tenant(&self.0, request, |tenant, _| self.0.webhooks.list(tenant)).await
    }

    async fn update_webhook(
        &self,
        request: Request<v1::UpdateWebhookRequest>,
    ) -> Result<Response<v1::CreatedWebhook>, Status> {
        for_tenant(&self.0, request, |tenant, asked| self.0.webhooks.update(tenant, asked)).await
    }

    async fn delete_webhook(
        &self,
        request: Request<v1::DeleteWebhookRequest>,
    ) -> Result<Response<v1::DeleteWebhookResponse>, Status> {
        for_tenant(&self.0, request, |tenant, asked| self.0.webhooks.delete(tenant, asked.name)).await
    }
}
