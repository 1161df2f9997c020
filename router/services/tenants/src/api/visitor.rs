//! The client of a route that needs no key: its cookie of earlier sign-ins, and the audit records of its failures.

use axum::extract::FromRequestParts;
use axum::http::header::COOKIE;
use axum::http::request::Parts;
use dnc_api::Call;
use dnc_api::rest::Problem;
use dnc_diagnostic::Diagnose;
use dnc_pipeline::SecurityEvent;

use crate::users::{Browser, Error};

const DEVICE_COOKIE: &str = "dnc_device=";
/// The people at a shared desk whom a browser remembers.
const MAX_DEVICES: usize = 20;

pub struct Visitor {
    call: Call,
    pub browser: Browser,
}

impl<S: Send + Sync> FromRequestParts<S> for Visitor {
    type Rejection = <Call as FromRequestParts<S>>::Rejection;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Self::Rejection> {
        let call = Call::from_request_parts(parts, state).await?;
        let headers = parts.headers.get_all(COOKIE).into_iter().filter_map(|header| header.to_str().ok());
        let cookie =
            headers.flat_map(|header| header.split(';')).find_map(|cookie| cookie.trim().strip_prefix(DEVICE_COOKIE));
        let devices = cookie.unwrap_or_default().split_terminator('.').take(MAX_DEVICES).map(String::from).collect();
        Ok(Self { browser: Browser { address: call.ticket.client().address, devices }, call })
    }
}

impl Visitor {
    pub fn cookie_with(&self, device: String) -> String {
        let others = self.browser.devices.iter().filter(|other| **other != device).take(MAX_DEVICES - 1);
        let devices = others.fold(device.clone(), |all, other| all + "." + other);
        format!("{DEVICE_COOKIE}{devices}; Path=/api/v1/session; Max-Age=31536000; Secure; HttpOnly; SameSite=Strict")
    }

    /// Records a rejected credential.
    #[expect(clippy::result_large_err, reason = "handlers return it")]
    pub fn check<T>(&self, name: &str, result: Result<T, Error>) -> Result<T, Problem> {
        if let Err(
            error @ (Error::WrongPassword
            | Error::WrongCode
            | Error::InvalidLink
            | Error::PasswordsOff
            | Error::Throttled(_)),
        ) = &result
        {
            let snapshot = self.call.cluster.snapshot();
            // An unknown name may be a password that was typed into the wrong field.
            let user = snapshot.catalog.keys.users.get(&name.to_ascii_lowercase());
            let (tenant, name) = user.map_or((None, ""), |user| (user.tenant, &user.name));
            if user.is_some() && matches!(error, Error::WrongPassword | Error::WrongCode) {
                tracing::warn!(user = name, "sign-in with a wrong password or code");
            }
            self.call.pipeline.security_log().record(
                (tenant, SecurityEvent::SignInFailed),
                ("", self.call.ticket.client()),
                |outcome| outcome.with("user", name).with("reason", error.reason().code),
            );
        }
        result.map_err(Problem::in_body)
    }
}
