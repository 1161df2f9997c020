//! STOP messages become opt-outs. A START removes none: it is no consent to be called.

use dnc_clock::now_ms;
use dnc_cluster::shares::Account;
use dnc_cluster::{actor, can_answer};
use dnc_core::command::ShardRefusal;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::suppression::MAX_TEXT;
use dnc_core::webhook::{Direction, Inbound, Provider};
use dnc_optouts::suppress::{self, Addition};
use xxhash_rust::xxh3::xxh3_128;

use super::providers::{Request, Text};
use super::{Of, Webhooks, stop_words};
use crate::{Error, telemetry};

/// Most digits of a short code.
const SHORT_CODE: usize = 6;

// === impl Webhooks ===

impl Webhooks {
    /// Takes a request to an inbound webhook, and says whose provider that is. The opt-outs in it are acknowledged by then.
    pub async fn receive(&self, tenant: &str, name: &str, request: Request<'_>) -> Result<Provider, Error> {
        let known = self.cluster.known();
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        let found = known.catalog.tenant_named(tenant).and_then(|tenant| Some((tenant.id, tenant.webhooks.get(name)?)));
        let Some((tenant, webhook)) = found else { return Err(Error::NotSigned) };
        let Direction::Inbound(from) = &webhook.direction else { return Err(Error::NotSigned) };
        let take = async {
            if !request.is_signed(from, &self.secrets.open(Of(webhook.id), &webhook.secret)?, now_ms() / 1_000) {
                return Err(Error::NotSigned);
            }
            let _slot = self.inbound.take(Account::Tenant(tenant), 1, &known.catalog).map_err(|_| Error::Busy)?;
            // One that fails keeps no other from being entered.
            let mut outcome = Ok(from.provider);
            for text in request.texts(from.provider)? {
                if let Err(why) = self.take(tenant, name, from, text).await {
                    outcome = Err(why);
                }
            }
            outcome
        };
        let taken = actor::acting(format!("webhook {name}").into(), take).await;
        // Bandwidth shows its password only after it was refused without.
        let is_asking =
            from.provider == Provider::Bandwidth && !request.headers.contains_key(http::header::AUTHORIZATION);
        if taken.is_err() && !is_asking {
            telemetry::inbound("refused");
        }
        taken
    }

    async fn take(&self, tenant: TenantId, name: &str, from: &Inbound, message: Text) -> Result<(), Error> {
        // A short code or a name is nobody who could be called. Any other sender that is no number is refused below, and so noticed.
        let is_nobody =
            !message.from.is_empty() && message.from.bytes().filter(u8::is_ascii_digit).count() <= SHORT_CODE;
        if !(message.is_marked || stop_words::is_opt_out(&message.text)) || is_nobody {
            telemetry::inbound("other");
            return Ok(());
        }
        let provider = from.provider.as_str();
        // A message that comes again, or is played again by somebody who saw it, adds nothing.
        let named = format!("{tenant} {name} {} {} {}", from.scope, message.from, message.id);
        let addition = Addition {
            request_id: if message.id.is_empty() {
                String::new()
            } else {
                RequestId(xxh3_128(named.as_bytes())).to_string()
            },
            phone_number: message.from,
            reason: "asked by text message".into(),
            added_by: format!("webhook {name}"),
            source: format!("{provider} {}", message.id.chars().take(128).collect::<String>()),
            notes: message.text[..message.text.floor_char_boundary(MAX_TEXT)].into(),
            scope: from.scope.clone(),
            ..Addition::default()
        };
        match self.suppressions.add(tenant, addition).await {
            Ok(_) | Err(suppress::Error::Refused(ShardRefusal::Ended)) => telemetry::inbound("opt_out"),
            Err(why) => return Err(why.into()),
        }
        Ok(())
    }
}
