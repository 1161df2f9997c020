//! Opens S3 buckets through OpenDAL, with the same HTTP client and timeouts as for other remote servers.

use http::{Request, Response};
use opendal::{
    Buffer, ErrorKind, HttpBody, HttpTransport, HttpTransporter, OperationContext, Operator, Result as DalResult,
};
use opendal_http_transport_reqwest::ReqwestTransport;
use parking_lot::Mutex;

use crate::{Location, OwnStorage, RateLimit, SourceError, SyncOptions, client};

/// Used if neither the settings nor the environment specify a region.
const DEFAULT_REGION: &str = "us-east-1";

struct RateLimitedTransport {
    inner: ReqwestTransport,
    rate_limit: RateLimit,
}

// === impl HttpTransport for RateLimitedTransport ===

impl HttpTransport for RateLimitedTransport {
    async fn fetch(&self, request: Request<Buffer>) -> DalResult<Response<HttpBody>> {
        self.rate_limit.wait().await;
        self.inner.fetch(request).await
    }
}

/// Opens the bucket of an `s3://` URL, rooted at the URL's path. `key` is `ACCESS_KEY_ID:SECRET_ACCESS_KEY`; without
/// it, credentials come from the environment.
pub fn open_bucket(
    location: &Location,
    key: Option<&str>,
    options: &SyncOptions,
    rate_limit: &RateLimit,
) -> Result<Operator, SourceError> {
    open(opendal::services::S3::default(), location, key, options, rate_limit)
}

/// A bucket that stays open for the life of a process, and follows the key of `dnc server`.
pub struct Bucket {
    location: Location,
    options: SyncOptions,
    /// The client, and the key that it was opened with.
    current: Mutex<(Option<String>, Operator)>,
}

impl Bucket {
    /// Like [`open_bucket`] without a key, but sends checksums: a bucket with Object Lock rejects uploads without one.
    pub fn open(location: &Location, options: &SyncOptions) -> Result<Self, SourceError> {
        let current = Mutex::new((own_key(options), open_with_checksums(location, options)?));
        Ok(Self { location: location.clone(), options: options.clone(), current })
    }

    pub fn operator(&self) -> Result<Operator, SourceError> {
        let (key, mut current) = (own_key(&self.options), self.current.lock());
        if current.0 != key {
            *current = (key, open_with_checksums(&self.location, &self.options)?);
        }
        Ok(current.1.clone())
    }
}

fn own_key(options: &SyncOptions) -> Option<String> {
    options.own_storage.as_ref()?.access().key
}

fn open_with_checksums(location: &Location, options: &SyncOptions) -> Result<Operator, SourceError> {
    let builder = opendal::services::S3::default().checksum_algorithm("crc32c");
    open(builder, location, None, options, &RateLimit::new(u16::MAX))
}

fn open(
    builder: opendal::services::S3,
    location: &Location,
    key: Option<&str>,
    options: &SyncOptions,
    rate_limit: &RateLimit,
) -> Result<Operator, SourceError> {
    let bucket = location.url().host_str().unwrap_or_default();
    let mut builder = builder.bucket(bucket).root(&location.path());
    let own = options.own_storage.as_ref().filter(|own| own.contains(location)).map(OwnStorage::access);
    let (endpoint, region, key) = match &own {
        Some(own) => (&own.endpoint, &own.region, own.key.as_deref()),
        None => (&options.s3_endpoint, &options.s3_region, key),
    };
    if !endpoint.is_empty() {
        builder = builder.endpoint(endpoint);
    }
    let env_has_region = ["AWS_REGION", "AWS_DEFAULT_REGION"].iter().any(|name| std::env::var_os(name).is_some());
    if !region.is_empty() {
        builder = builder.region(region);
    } else if !env_has_region {
        builder = builder.region(DEFAULT_REGION);
    }
    if let Some(key) = key {
        let (id, secret) = key
            .split_once(':')
            .ok_or_else(|| SourceError::permanent("the key must have the form ACCESS_KEY_ID:SECRET_ACCESS_KEY"))?;
        builder = builder.access_key_id(id).secret_access_key(secret).disable_config_load().disable_ec2_metadata();
    }
    let transport =
        RateLimitedTransport { inner: ReqwestTransport::new(client(options)?), rate_limit: rate_limit.clone() };
    let context = OperationContext::new().with_http_transport(HttpTransporter::new(transport));
    let bucket =
        Operator::new(builder).map_err(|error| bucket_error(&error, "cannot create the object storage client"))?;
    Ok(bucket.with_context(context))
}

/// Converts an OpenDAL error. Its own message is not used, because it contains URLs and requests.
pub fn bucket_error(error: &opendal::Error, context: &str) -> SourceError {
    let permanent = |message: &str| SourceError::permanent(format!("{context}: {message}"));
    let transient = |message: &str| SourceError::transient(format!("{context}: {message}"));
    match error.kind() {
        ErrorKind::NotFound => permanent("bucket or file not found"),
        ErrorKind::PermissionDenied => permanent("access denied; the key is wrong or missing"),
        ErrorKind::ConfigInvalid => permanent("invalid bucket, endpoint, region or key"),
        ErrorKind::RateLimited => transient("rate limited by the server"),
        ErrorKind::ConditionNotMatch => transient("the file changed after it was listed"),
        ErrorKind::Unexpected if error.is_temporary() => transient("connection lost or server unavailable"),
        ErrorKind::Unexpected => transient("unexpected response; check that the endpoint is object storage"),
        kind => permanent(&format!("object storage error: {kind}")),
    }
}

/// Like [`bucket_error`], but returns only a message: for write destinations, where the operation is not retried.
pub fn object_storage_cause(error: &opendal::Error) -> String {
    let io = std::error::Error::source(error).and_then(|source| source.downcast_ref::<std::io::Error>());
    match (error.kind(), io) {
        (ErrorKind::NotFound, _) => "bucket, directory or file not found".into(),
        (ErrorKind::PermissionDenied, _) => "access denied; check the key and its permissions".into(),
        (ErrorKind::ConfigInvalid, _) => "invalid bucket, endpoint, region or key".into(),
        (ErrorKind::RateLimited, _) => "rate limited by the server".into(),
        (_, Some(io)) => io.to_string(),
        (ErrorKind::Unexpected, None) => "the server is unreachable or returned an unexpected response".into(),
        (kind, None) => format!("storage error: {kind}"),
    }
}
