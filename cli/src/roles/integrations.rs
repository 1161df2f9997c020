//! The listeners for dialers and phone switches, for `dnc router` and `dnc dev`. Each is off until it has an address.

use anyhow::{Result, anyhow};
use dnc_integrations::{IntegrationOptions, RespOptions, SipOptions, SipSockets, Sockets};
use dnc_router::AuthenticationMode;
use serde::{Deserialize, Serialize};

use super::exposure;
use crate::config::{self, Setting};
use crate::listen;

/// Flags for the listeners.
#[derive(clap::Args, Serialize)]
#[group(id = "integrations")]
pub struct Flags {
    /// Listen address for the HTTP integrations: VICIdial, DNCScrub clients, dial plans and proxies.
    #[arg(long, value_name = "ADDRESS")]
    integrations_listen: Option<String>,
    /// Listen address for the Redis protocol.
    #[arg(long, value_name = "ADDRESS")]
    resp_listen: Option<String>,
    /// Listen address for the SIP redirect server, on UDP and TCP.
    #[arg(long, value_name = "ADDRESS")]
    sip_listen: Option<String>,
    /// Listen address for the SIP redirect server, on TLS.
    #[arg(long, value_name = "ADDRESS")]
    sip_tls_listen: Option<String>,
}

/// The listen addresses as settings. An empty address disables its listener.
#[derive(Default, Serialize, Deserialize)]
pub struct Addresses {
    integrations_listen: String,
    resp_listen: String,
    sip_listen: String,
    sip_tls_listen: String,
}

/// The settings sections that `dnc dev` reads from environment variables.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct DevSettings {
    integrations: IntegrationOptions,
    resp: RespOptions,
    sip: SipOptions,
}

/// The addresses and router settings for `dnc dev`, which serves the HTTP integrations on its REST port.
pub fn for_dev(flags: &Flags) -> Result<(Addresses, dnc_router::Options)> {
    let integrations = IntegrationOptions { on_rest_port: true, ..IntegrationOptions::default() };
    let defaults = DevSettings { integrations, ..DevSettings::default() };
    let (addresses, DevSettings { integrations, resp, sip }) =
        config::load(None, flags, Addresses::default(), defaults)?;
    Ok((addresses, dnc_router::Options { integrations, resp, sip, ..dnc_router::Options::default() }))
}

impl Addresses {
    /// Binds the sockets. Returns them with the warnings to log, or fails if one would be exposed by accident.
    pub async fn bind(
        &self,
        options: &dnc_router::Options,
        has_certificate: bool,
        insecure: bool,
    ) -> Result<(Sockets, Vec<String>)> {
        let bind = |key, address: &str| (!address.is_empty()).then(|| listen::bind(Setting(key), address)).transpose();
        let (http, resp) =
            (bind("integrations_listen", &self.integrations_listen)?, bind("resp_listen", &self.resp_listen)?);
        let mut warnings = Vec::new();
        for (key, bound, wants_tls) in
            [("integrations_listen", &http, options.integrations.tls), ("resp_listen", &resp, options.resp.tls)]
        {
            let Some(bound) = bound else { continue };
            // `tls = false` deliberately exempts one listener, since many switches cannot use TLS.
            let missing = [
                (wants_tls && !has_certificate).then_some("TLS"),
                (options.authentication == AuthenticationMode::Off).then_some("authentication"),
            ];
            let missing: Vec<&str> = missing.into_iter().flatten().collect();
            warnings.extend(exposure::check(&[(Setting(key), bound)], &missing, insecure, async { false }).await?);
        }
        // SIP is protected by its list of peers.
        let sip = Some(&self.sip_listen).filter(|address| !address.is_empty()).map(|address| {
            SipSockets::bind(address).map_err(|error| {
                anyhow!("cannot listen on `{address}`: {error}; change it with {}", Setting("sip_listen"))
            })
        });
        let sockets = Sockets {
            http: http.map(|bound| bound.listener),
            resp: resp.map(|bound| bound.listener),
            sip: sip.transpose()?,
            sip_tls: bind("sip_tls_listen", &self.sip_tls_listen)?.map(|bound| bound.listener),
        };
        Ok((sockets, warnings))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn exposed_listener_needs_auth_and_tls_unless_tls_is_disabled() {
        let addresses = Addresses { resp_listen: "0.0.0.0:0".into(), ..Addresses::default() };
        let error = async |authentication, tls, has_certificate| {
            let resp = RespOptions { tls, ..RespOptions::default() };
            let options = dnc_router::Options { authentication, resp, ..dnc_router::Options::default() };
            addresses.bind(&options, has_certificate, false).await.err().map(|error| error.to_string())
        };
        assert!(error(AuthenticationMode::Off, false, true).await.unwrap().contains("no authentication"));
        assert!(error(AuthenticationMode::Required, true, false).await.unwrap().contains("no TLS"));
        assert_eq!(error(AuthenticationMode::Required, false, false).await, None);
        assert_eq!(error(AuthenticationMode::Required, true, true).await, None);
    }
}
