//! A direct gRPC client for one router, without retries or failover, so that tests see every response as it was sent.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_core::catalog::tenant::DEFAULT_TENANT;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::registry_service_client::RegistryServiceClient;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_proto::v1::tenant_service_client::TenantServiceClient;
use dnc_proto::v1::version_service_client::VersionServiceClient;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};

use crate::cluster::{Cluster, url};
use crate::numbers::ListFile;

/// The timeout of all RPCs except imports and rollbacks.
const RPC_TIMEOUT: Duration = Duration::from_secs(10);

const IMPORT_TIMEOUT: Duration = Duration::from_secs(120);

/// The metadata key that selects the tenant.
const TENANT_HEADER: &str = "x-dnc-tenant";

/// File bytes per import message.
const CHUNK_BYTES: usize = 64 << 10;

/// A connection to one router.
#[derive(Clone, Debug)]
pub struct RouterClient {
    channel: Channel,
    authorization: Option<AsciiMetadataValue>,
}

/// A file to import, which need not be a valid list.
#[derive(Clone, Debug)]
pub struct Upload {
    /// The file name, from which the importer may read a list date and an area code.
    pub name: String,
    /// The file's contents, sent unmodified.
    pub bytes: Vec<u8>,
}

// === impl Upload ===

impl Upload {
    /// Creates an upload from a file name and its contents.
    pub fn new(name: &str, bytes: impl Into<Vec<u8>>) -> Upload {
        Upload { name: name.into(), bytes: bytes.into() }
    }
}

impl From<ListFile> for Upload {
    fn from(file: ListFile) -> Upload {
        Upload { name: file.name, bytes: file.text.into_bytes() }
    }
}

// === impl RouterClient ===

impl RouterClient {
    pub async fn connect(address: SocketAddr) -> Result<RouterClient> {
        let channel = Endpoint::from_shared(url(address))?
            .connect_timeout(Duration::from_secs(5))
            .connect()
            .await
            .with_context(|| format!("connect to the router at {address}"))?;
        Ok(RouterClient { channel, authorization: None })
    }

    /// Wraps a channel, and sends the API key with every call.
    pub(crate) fn with_key(channel: Channel, key: &str) -> Result<RouterClient> {
        Ok(RouterClient { channel, authorization: Some(format!("Bearer {key}").parse()?) })
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.set_timeout(RPC_TIMEOUT);
        if let Some(value) = &self.authorization {
            request.metadata_mut().insert("authorization", value.clone());
        }
        request
    }

    fn request_for<T>(&self, tenant: &str, message: T) -> Result<tonic::Request<T>, Status> {
        let mut request = self.request(message);
        let tenant = tenant.parse().map_err(|_| Status::invalid_argument("the tenant name is not valid metadata"))?;
        request.metadata_mut().insert(TENANT_HEADER, tenant);
        Ok(request)
    }

    /// The underlying channel, for clients of other gRPC services.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Checks a string, which need not be a valid phone number.
    pub async fn check_text(&self, phone_number: &str) -> Result<v1::CheckResponse, Status> {
        let request = v1::CheckRequest { phone_number: phone_number.into(), ..v1::CheckRequest::default() };
        let mut client = CheckServiceClient::new(self.channel());
        Ok(client.check(self.request(request)).await?.into_inner())
    }

    /// Sends a check on behalf of a tenant.
    pub async fn check_for(&self, tenant: &str, request: v1::CheckRequest) -> Result<v1::CheckResponse, Status> {
        Ok(CheckServiceClient::new(self.channel()).check(self.request_for(tenant, request)?).await?.into_inner())
    }

    pub async fn check(&self, number: PhoneNumber) -> Result<Verdict> {
        let response = self.check_text(&number.to_string()).await?;
        if response.phone_number != number.to_string() {
            bail!("the response is for a different number");
        }
        verdict(&response)
    }

    /// Checks several strings, which need not be valid phone numbers, in one request.
    pub async fn bulk_check(&self, phone_numbers: &[String]) -> Result<v1::BulkCheckResponse, Status> {
        self.bulk_check_for(DEFAULT_TENANT, phone_numbers).await
    }

    /// Like [`Self::bulk_check`], on behalf of a tenant.
    pub async fn bulk_check_for(
        &self,
        tenant: &str,
        phone_numbers: &[String],
    ) -> Result<v1::BulkCheckResponse, Status> {
        let item = |(index, phone_number): (usize, &String)| v1::BulkItem {
            phone_number: phone_number.clone(),
            correlation_id: index.to_string(),
        };
        let items = phone_numbers.iter().enumerate().map(item).collect();
        let request = v1::BulkCheckRequest { items, ..v1::BulkCheckRequest::default() };
        let mut client = CheckServiceClient::new(self.channel()).max_decoding_message_size(64 << 20);
        Ok(client.bulk_check(self.request_for(tenant, request)?).await?.into_inner())
    }

    /// Adds a suppression to an opt-out registry. An empty `registry` means `internal`.
    pub async fn suppress(&self, phone_number: &str, registry: &str) -> Result<v1::AddSuppressionResponse, Status> {
        let request = v1::AddSuppressionRequest {
            phone_number: phone_number.into(),
            registry: registry.into(),
            reason: "asked not to be called".into(),
            added_by: "tests".into(),
            ..v1::AddSuppressionRequest::default()
        };
        let mut client = SuppressionServiceClient::new(self.channel());
        Ok(client.add_suppression(self.request(request)).await?.into_inner())
    }

    /// Removes all suppressions of a number. An empty `registry` means `internal`.
    pub async fn remove_suppression(
        &self,
        phone_number: &str,
        registry: &str,
    ) -> Result<v1::RemoveSuppressionResponse, Status> {
        let request = v1::RemoveSuppressionRequest {
            phone_number: phone_number.into(),
            registry: registry.into(),
            reason: "entered by mistake".into(),
            removed_by: "tests".into(),
            ..v1::RemoveSuppressionRequest::default()
        };
        let mut client = SuppressionServiceClient::new(self.channel());
        Ok(client.remove_suppression(self.request(request)).await?.into_inner())
    }

    /// Creates a tenant with no required registries. Succeeds if the tenant already exists.
    pub async fn create_tenant(&self, name: &str) -> Result<(), Status> {
        let request = v1::CreateTenantRequest { name: name.into(), ..v1::CreateTenantRequest::default() };
        match TenantServiceClient::new(self.channel()).create_tenant(self.request(request)).await {
            Err(status) if status.code() != Code::AlreadyExists => Err(status),
            _ => Ok(()),
        }
    }

    pub async fn registries(&self) -> Result<v1::ListRegistriesResponse, Status> {
        let mut client = RegistryServiceClient::new(self.channel());
        Ok(client.list_registries(self.request(v1::ListRegistriesRequest {})).await?.into_inner())
    }

    /// Creates a registry of type `kind` with the jurisdiction `US`.
    pub async fn create_registry(&self, name: &str, kind: &str) -> Result<v1::Registry, Status> {
        let request = v1::CreateRegistryRequest {
            name: name.into(),
            r#type: kind.into(),
            jurisdiction: "US".into(),
            ..v1::CreateRegistryRequest::default()
        };
        let mut client = RegistryServiceClient::new(self.channel());
        Ok(client.create_registry(self.request(request)).await?.into_inner())
    }

    /// Reactivates a registry's previous version. `from: 0` means whichever version is active.
    pub async fn rollback(&self, registry: &str) -> Result<v1::ActivateVersionResponse, Status> {
        let request = v1::RollbackRegistryRequest { registry: registry.into(), from: 0 };
        let mut request = self.request(request);
        request.set_timeout(IMPORT_TIMEOUT);
        let mut client = VersionServiceClient::new(self.channel());
        Ok(client.rollback_registry(request).await?.into_inner())
    }

    /// Imports files into a registry. The header supplies any metadata that the files do not declare.
    pub async fn import(&self, header: v1::ImportHeader, files: &[Upload]) -> Result<v1::ImportResult, Status> {
        self.import_parts(parts(header, files)).await
    }

    /// Sends the parts of an import exactly as given, even if their order is invalid.
    pub async fn import_parts(&self, parts: Vec<v1::import_request::Part>) -> Result<v1::ImportResult, Status> {
        import_result(self.start_import(parts).await?).await
    }

    /// Starts an import, and returns its event stream once it has reached `phase`. Pass the stream to [`import_result`]
    /// to wait for completion.
    pub async fn import_until_phase(
        &self,
        header: v1::ImportHeader,
        files: &[Upload],
        phase: v1::ImportPhase,
    ) -> Result<Streaming<v1::ImportEvent>, Status> {
        let mut events = self.start_import(parts(header, files)).await?;
        while let Some(event) = events.message().await? {
            match event.event {
                Some(v1::import_event::Event::Progress(progress)) if progress.phase() >= phase => return Ok(events),
                Some(v1::import_event::Event::Result(_)) => break,
                Some(v1::import_event::Event::Progress(_)) | None => {}
            }
        }
        Err(Status::internal("the import ended before it reached the phase"))
    }

    async fn start_import(&self, parts: Vec<v1::import_request::Part>) -> Result<Streaming<v1::ImportEvent>, Status> {
        let requests = parts.into_iter().map(|part| v1::ImportRequest { part: Some(part) });
        let mut request = self.request(tokio_stream::iter(requests.collect::<Vec<_>>()));
        request.set_timeout(IMPORT_TIMEOUT);
        let mut client = RegistryServiceClient::new(self.channel());
        Ok(client.import(request).await?.into_inner())
    }
}

/// Waits for the result of an import in progress.
pub async fn import_result(mut events: Streaming<v1::ImportEvent>) -> Result<v1::ImportResult, Status> {
    while let Some(event) = events.message().await? {
        if let Some(v1::import_event::Event::Result(result)) = event.event {
            return Ok(result);
        }
    }
    Err(Status::internal("the import ended without a result"))
}

/// Builds the messages of an import: the header, then each file's name and chunks.
pub fn parts(header: v1::ImportHeader, files: &[Upload]) -> Vec<v1::import_request::Part> {
    use v1::import_request::Part;
    let mut parts = vec![Part::Header(header)];
    for file in files {
        parts.push(Part::File(v1::ImportFile { name: file.name.clone() }));
        parts.extend(file.bytes.chunks(CHUNK_BYTES).map(|chunk| Part::Chunk(chunk.to_vec().into())));
    }
    parts
}

/// Extracts the verdict from a response. Fails if it is missing or inconsistent with `may_call`.
pub fn verdict(response: &v1::CheckResponse) -> Result<Verdict> {
    if let Some(error) = &response.error {
        bail!("{}: {}", error.code, error.message);
    }
    let verdict = match response.verdict() {
        v1::Verdict::Clear => Verdict::Clear,
        v1::Verdict::Listed => Verdict::Listed,
        v1::Verdict::Unknown => Verdict::Unknown(match response.unknown_cause() {
            v1::UnknownCause::NotCovered => Cause::NotCovered,
            v1::UnknownCause::Stale => Cause::Stale,
            v1::UnknownCause::Unavailable => Cause::Unavailable,
            v1::UnknownCause::Restored => Cause::Restored,
            v1::UnknownCause::OutsideHours => Cause::OutsideHours,
            v1::UnknownCause::NoConsent => Cause::NoConsent,
            v1::UnknownCause::StateRules => Cause::StateRules,
            v1::UnknownCause::AttemptLimit => Cause::AttemptLimit,
            v1::UnknownCause::Unspecified => bail!("UNKNOWN without a cause"),
        }),
        v1::Verdict::Unspecified => bail!("the response has no verdict"),
    };
    if response.may_call != (verdict == Verdict::Clear) {
        bail!("may_call is {} for {verdict:?}", response.may_call);
    }
    Ok(verdict)
}

/// Returns the default header for an import into `registry`.
pub fn import_header(registry: &str) -> v1::ImportHeader {
    v1::ImportHeader { registry: registry.into(), ..v1::ImportHeader::default() }
}

/// Like [`import_header`], but activates the list even if it fails a safety check.
pub fn forced_import_header(registry: &str) -> v1::ImportHeader {
    v1::ImportHeader { force: true, ..import_header(registry) }
}

// === impl Cluster ===

impl Cluster {
    /// Connects to the router with this index.
    pub async fn router(&self, index: usize) -> Result<RouterClient> {
        self.router_endpoints()[index].connect().await
    }

    /// Force-imports list files into the federal registry through the first router.
    pub async fn import(&self, files: &[ListFile]) -> Result<v1::ImportResult> {
        let files: Vec<Upload> = files.iter().cloned().map(Upload::from).collect();
        let router = self.router(0).await?;
        router.import(forced_import_header("federal"), &files).await.context("import the sample lists")
    }
}
