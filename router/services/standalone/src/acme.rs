//! Orders a certificate from an ACME CA (RFC 8555), and answers its TLS-ALPN-01 challenge.

use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{Request, Response};
use dnc_tls::{NamedCertificate, PortKind, Tls};
use futures::StreamExt;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Limited};
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, HttpClient,
    Identifier, NewAccount, NewOrder, OrderStatus, RetryPolicy,
};
use tokio::net::TcpListener;

use crate::directory::Runtime;
use crate::public_name::PublicName;
use crate::write_file;

/// The CA connects only to this port.
const CHALLENGE_PORT: u16 = 443;
const TIMEOUT: Duration = Duration::from_secs(100);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const UNKNOWN_ACCOUNT: &str = "urn:ietf:params:acme:error:accountDoesNotExist";

type Failure = Box<dyn Error + Send + Sync>;

struct Http(reqwest::Client);

impl HttpClient for Http {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let client = self.0.clone();
        let failure = |error| {
            instant_acme::Error::Other(format!("cannot reach the CA: {}", dnc_remote::http_cause(error)).into())
        };
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let Ok(body) = BodyExt::collect(body).await;
            let request = Request::from_parts(head, body.to_bytes()).try_into().map_err(failure)?;
            let response: Response<reqwest::Body> = client.execute(request).await.map_err(failure)?.into();
            Ok(response.map(|body| Limited::new(body, MAX_RESPONSE_BYTES)).into())
        })
    }
}

/// Returns the chain and its key in PEM format. The account is created once, and kept in `account_file`.
pub async fn order(name: &PublicName, account_file: &Path, runtime: &Runtime) -> Result<String, String> {
    let result = tokio::select! {
        result = tokio::time::timeout(TIMEOUT, try_order(name, account_file, runtime)) => result,
        never = answer_on_challenge_port(runtime) => never,
    };
    runtime.tls.set_challenge(None);
    result.map_err(|_| "the CA did not finish in time")?.map_err(|error| format!("{:.400}", error.to_string()))
}

async fn try_order(name: &PublicName, account_file: &Path, runtime: &Runtime) -> Result<String, Failure> {
    let identifiers = [Identifier::Dns(name.name.clone())];
    let new_order = async || account(name, account_file, runtime).await?.new_order(&NewOrder::new(&identifiers)).await;
    let mut order = match new_order().await {
        Err(instant_acme::Error::Api(problem)) if problem.r#type.as_deref() == Some(UNKNOWN_ACCOUNT) => {
            tokio::fs::remove_file(account_file).await?;
            new_order().await?
        }
        order => order?,
    };
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Pending {
            let mut challenge =
                authorization.challenge(ChallengeType::TlsAlpn01).ok_or("the CA offers no TLS-ALPN-01 challenge")?;
            let answer = NamedCertificate::for_challenge(&name.name, challenge.key_authorization().digest().as_ref())?;
            runtime.tls.set_challenge(Some(answer));
            challenge.set_ready().await?;
        }
    }
    let polls = RetryPolicy::default().timeout(TIMEOUT);
    let status = order.poll_ready(&polls).await;
    if !matches!(status, Ok(OrderStatus::Ready)) {
        let mut authorizations = order.authorizations();
        let mut authorization = authorizations.next().await.ok_or("the CA rejected the order")??;
        let challenges = &authorization.refresh().await?.challenges;
        let detail = challenges.iter().find_map(|challenge| challenge.error.as_ref()?.detail.clone());
        return Err(format!(
            "the CA did not reach this server on port {CHALLENGE_PORT} of {}; check its DNS record and the firewall ({})",
            name.name,
            detail.unwrap_or_default()
        )
        .into());
    }
    let key = order.finalize().await?;
    Ok(format!("{}\n{key}", order.poll_certificate(&polls).await?))
}

async fn account(name: &PublicName, file: &Path, runtime: &Runtime) -> Result<Account, instant_acme::Error> {
    let other = |error: Failure| instant_acme::Error::Other(error);
    let client = dnc_remote::client(&runtime.remote).map_err(|error| other(error.into()))?;
    let builder = Account::builder_with_http(Box::new(Http(client)));
    let stored = tokio::fs::read(file).await.unwrap_or_default();
    if let Ok((directory, credentials)) = serde_json::from_slice::<(String, AccountCredentials)>(&stored)
        && directory == name.directory_url
    {
        return builder.from_credentials(credentials).await;
    }
    let new = NewAccount { contact: &[], terms_of_service_agreed: true, only_return_existing: false };
    let (account, credentials) = builder.create(&new, name.directory_url.clone(), None).await?;
    let (file, text) = (file.to_owned(), serde_json::to_string(&(&name.directory_url, credentials))?);
    let write = async { tokio::task::spawn_blocking(move || write_file(&file, &text)).await? };
    write.await.map_err(|error: std::io::Error| other(error.into()))?;
    Ok(account)
}

/// Completes handshakes on port 443 too, if it is free. Otherwise, that port must be forwarded to the console's.
async fn answer_on_challenge_port<Never>(Runtime { tls, https, .. }: &Runtime) -> Never {
    if let Some(https) = https
        && let Ok(listener) = TcpListener::bind(SocketAddr::new(https.ip(), CHALLENGE_PORT)).await
    {
        Tls::incoming(tls, listener, PortKind::Http)
            .take_while(|accepted| std::future::ready(accepted.is_ok()))
            .count()
            .await;
    }
    std::future::pending().await
}
