//! S3 buckets through OpenDAL, over the same bounded HTTP client as other remote servers.

use http::{Request, Response};
use opendal::{
    Buffer, ErrorKind, HttpBody, HttpTransport, HttpTransporter, OperationContext, Operator, Result as DalResult,
};
use opendal_http_transport_reqwest::ReqwestTransport;

use crate::{Location, RateLimit, SourceError, SyncOptions, client};

/// Where buckets are if nobody says.
const REGION: &str = "us-east-1";

/// HTTP with so many requests a second.
struct Paced {
    inner: ReqwestTransport,
    limit: RateLimit,
}

// === impl HttpTransport for Paced ===

impl HttpTransport for Paced {
    async fn fetch(&self, request: Request<Buffer>) -> DalResult<Response<HttpBody>> {
        self.limit.wait().await;
        self.inner.fetch(request).await
    }
}

/// The bucket of an `s3://` URL, with paths under the URL's own. The key is `access key id:secret access key`; without one
/// the environment has them.
pub fn bucket(
    place: &Location,
    key: Option<&str>,
    options: &SyncOptions,
    limit: &RateLimit,
) -> Result<Operator, SourceError> {
    open(opendal::services::S3::default(), place, key, options, limit)
}

/// The same with the environment's keys, for a bucket that may have Object Lock: that takes no upload without a checksum.
pub fn lockable_bucket(place: &Location, options: &SyncOptions) -> Result<Operator, SourceError> {
    let builder = opendal::services::S3::default().checksum_algorithm("crc32c");
    open(builder, place, None, options, &RateLimit::new(u16::MAX))
}

fn open(
    builder: opendal::services::S3,
    place: &Location,
    key: Option<&str>,
    options: &SyncOptions,
    limit: &RateLimit,
) -> Result<Operator, SourceError> {
    let bucket = place.url().host_str().unwrap_or_default();
    let mut builder = builder.bucket(bucket).root(&place.path());
    if !options.s3_endpoint.is_empty() {
        builder = builder.endpoint(&options.s3_endpoint);
    }
    let in_environment = ["AWS_REGION", "AWS_DEFAULT_REGION"].iter().any(|name| std::env::var_os(name).is_some());
    if !options.s3_region.is_empty() {
        builder = builder.region(&options.s3_region);
    } else if !in_environment {
        builder = builder.region(REGION);
    }
    if let Some(key) = key {
        let (id, secret) = key
            .split_once(':')
            .ok_or_else(|| SourceError::never("the key must have the form ACCESS_KEY_ID:SECRET_ACCESS_KEY"))?;
        builder = builder.access_key_id(id).secret_access_key(secret).disable_config_load().disable_ec2_metadata();
    }
    let transport = Paced { inner: ReqwestTransport::new(client(options)?), limit: limit.clone() };
    let context = OperationContext::new().with_http_transport(HttpTransporter::new(transport));
    let bucket = Operator::new(builder).map_err(|why| bucket_error(&why, "cannot create the object storage client"))?;
    Ok(bucket.with_context(context))
}

/// What went wrong, in words of our own: OpenDAL's name URLs and requests.
pub fn bucket_error(error: &opendal::Error, doing: &str) -> SourceError {
    let never = |what: &str| SourceError::never(format!("{doing}: {what}"));
    let later = |what: &str| SourceError::later(format!("{doing}: {what}"));
    match error.kind() {
        ErrorKind::NotFound => never("bucket or file not found"),
        ErrorKind::PermissionDenied => never("access denied; the key is wrong or missing"),
        ErrorKind::ConfigInvalid => never("invalid bucket, endpoint, region or key"),
        ErrorKind::RateLimited => later("rate limited by the server"),
        ErrorKind::ConditionNotMatch => later("the file changed after it was listed"),
        ErrorKind::Unexpected if error.is_temporary() => later("connection lost or server unavailable"),
        ErrorKind::Unexpected => later("unexpected response; check that the endpoint is object storage"),
        kind => never(&format!("object storage error: {kind}")),
    }
}

/// The same for a place that is written to, and is not tried again.
pub fn object_storage_cause(why: &opendal::Error) -> String {
    let io = std::error::Error::source(why).and_then(|source| source.downcast_ref::<std::io::Error>());
    match (why.kind(), io) {
        (ErrorKind::NotFound, _) => "bucket, directory or file not found".into(),
        (ErrorKind::PermissionDenied, _) => "access denied; check the router's credentials and permissions".into(),
        (ErrorKind::ConfigInvalid, _) => "invalid bucket, endpoint, region or key".into(),
        (ErrorKind::RateLimited, _) => "rate limited by the server".into(),
        (_, Some(io)) => io.to_string(),
        (ErrorKind::Unexpected, None) => "the server is unreachable or returned an unexpected response".into(),
        (kind, None) => format!("storage error: {kind}"),
    }
}
