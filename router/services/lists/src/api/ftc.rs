//! The RPC handler that connects a registry to the FTC's download service.

use dnc_api::{Call, Result};
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::RequestId;
use dnc_core::base::release::LEVEL_6;
use dnc_core::registry::RegistryKind;
use dnc_proto::v1;
use dnc_remote::Location;

use crate::ListsApi;
use crate::sync::ftc::{FtcLogin, SERVICE_URL, is_service};

impl ListsApi {
    pub(crate) async fn connect_ftc(&self, call: &Call, request: v1::ConnectFtcRequest) -> Result<v1::FtcConnection> {
        let v1::ConnectFtcRequest { registry, organization_id, password, certify, representative, all_area_codes, url } =
            request;
        InvalidField::require("organization_id", &organization_id, MAX_ID_BYTES)?;
        InvalidField::require("password", &password, MAX_ID_BYTES)?;
        for (field, text) in [("organization_id", &organization_id), ("password", &password)] {
            if text.contains(char::is_control) {
                return Err(InvalidField::new(field, "must not contain a line break or control character").into());
            }
        }
        let current = self.registries.get(&registry).await?;
        if !certify {
            return Err(InvalidField::new("certify", "the FTC requires your own certification").into());
        }
        let url = if url.is_empty() { SERVICE_URL.into() } else { url };
        let is_private =
            |location: Location| location.scheme() == "https" || location.url().host_str() == Some("127.0.0.1");
        if !is_service(&url) || !Location::parse(&url).is_ok_and(is_private) {
            return Err(InvalidField::new("url", "must be an https:// URL that ends in /DownloadSvc.asmx").into());
        }
        if current.registry().kind != RegistryKind::Federal {
            return Err(InvalidField::new("registry", "must be a federal registry").into());
        }
        // An earlier release would take the service for a list file.
        call.require_level(LEVEL_6).await?;
        let login = FtcLogin { organization_id, password, is_representative: representative, is_certified: certify };
        let daily = || v1::Schedule { cron: "0 6 * * *".into(), time_zone: "America/New_York".into() };
        let settings = v1::RegistrySettings {
            url: Some(url),
            lookup_url: Some(String::new()),
            api_key: Some(serde_json::json!(login).to_string()),
            schedule: current.registry().settings.schedule.is_none().then(daily),
            covers: all_area_codes.then(|| "all".into()),
            ..Default::default()
        };
        let update =
            v1::UpdateRegistryRequest { registry: registry.clone(), settings: Some(settings), ..Default::default() };
        self.registries.update(update).await?;
        Ok(v1::FtcConnection { sync_id: RequestId(self.syncs.start(&registry).await?.sync_id).to_string() })
    }
}
