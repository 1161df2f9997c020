//! The people who sign in with a password. Sessions are in the catalog, so they work and end on every router. [`admin`]
//! manages other people's accounts, and [`account`] one's own.

mod account;
mod admin;
mod error;
mod mail;
mod mailed_links;
mod passwords;
mod second_factor;
mod sessions;
mod throttle;

use std::net::IpAddr;
use std::sync::Arc;

use dnc_api::mail::Mailer;
use dnc_clock::{HOUR_MS, format_rfc3339, now_ms};
use dnc_cluster::commit::{self, ChangeError, MAX_CONFLICT_RETRIES};
use dnc_cluster::{SharedCluster, actor};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::access::users::{TokenRecord, User, UserEvent};
use dnc_core::catalog::audit::{ActorClient, ActorKind};
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::number::privacy::masked_account;
use dnc_keyring::secrets::Secrets;
use dnc_proto::v1;

pub use self::account::{Credentials, NewSession};
pub use self::error::Error;
use self::mail::MailLimits;
use self::passwords::Passwords;
pub use self::second_factor::{SecondFactorSecret, new_secret};

const INVITATION_MS: u64 = 72 * HOUR_MS;
const RESET_MS: u64 = HOUR_MS;
const MAX_NAME_BYTES: usize = 64;
/// The audit log has these names for actors that are not users.
const RESERVED_NAMES: [&str; 3] = ["admin_key_file", "anybody", "setup"];

#[derive(Clone)]
pub struct Users {
    cluster: SharedCluster,
    passwords: Arc<Passwords>,
    secrets: Secrets,
    mailer: Arc<dyn Mailer>,
    mail_limits: Arc<MailLimits>,
}

/// Where a request without a key comes from.
#[derive(Default)]
pub struct Browser {
    pub address: Option<IpAddr>,
    /// The [`NewSession::device`] of earlier sign-ins, newest first.
    pub devices: Vec<String>,
}

/// Returns the next state of a user, and why it changes.
type Edit<'a> = dyn Fn(Option<User>) -> Result<(User, UserEvent), Error> + Send + Sync + 'a;

impl Users {
    pub fn new(cluster: SharedCluster, secrets: Secrets, mailer: Arc<dyn Mailer>) -> Self {
        Self {
            cluster,
            passwords: Arc::new(Passwords::new()),
            secrets,
            mailer,
            mail_limits: Arc::new(MailLimits::new()),
        }
    }

    /// Second factors are encrypted with the router's secret key.
    pub fn can_store_second_factors(&self) -> bool {
        self.secrets.has_key()
    }

    async fn require_level(&self, level: u32) -> Result<(), Error> {
        self.cluster.wait_for_level(level).await.then_some(()).ok_or(Error::LevelTooLow(level))
    }

    /// Records the change under the user's own name.
    async fn update_own(&self, name: &str, browser: &Browser, edit: &Edit<'_>) -> Result<User, Error> {
        let client = ActorClient { kind: ActorKind::User, address: browser.address };
        actor::run_as_client(name.into(), client, self.update(name, edit)).await
    }

    /// Applies `edit` to the latest version of a user, and puts the result into effect on every router.
    async fn update(&self, name: &str, edit: &Edit<'_>) -> Result<User, Error> {
        let (deadline, mut retries) = (commit::deadline(), 0);
        self.cluster.wait_for_level(LEVEL_6).await;
        loop {
            let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, deadline).await?;
            if snapshot.catalog.level < LEVEL_6 {
                return Err(Error::LevelTooLow(LEVEL_6));
            }
            let stored = snapshot.catalog.keys.users.get(name).map(|user| User::clone(user));
            let (version, (edited, event)) = (stored.as_ref().map_or(0, |user| user.version), edit(stored.clone())?);
            let user = User { version: version + u64::from(stored.as_ref() != Some(&edited)), ..edited };
            match commit::propose(&self.cluster, &Change::PutUser { user: user.clone().into(), event }, deadline).await
            {
                Err(ChangeError::Rejected(CatalogRejection::ConcurrentChange)) if retries < MAX_CONFLICT_RETRIES => {
                    retries += 1
                }
                Err(error) => return Err(error.into()),
                // An operator must be able to sign in while a shard is down.
                Ok(_)
                    if event.is_sign_in()
                        || matches!(event, UserEvent::SessionExtended | UserEvent::SecondFactorSet) =>
                {
                    return Ok(user);
                }
                Ok((_, snapshot)) => {
                    return Ok(commit::confirm(&self.cluster, &snapshot, deadline).await.map(|()| user)?);
                }
            }
        }
    }

    fn to_proto(&self, user: &User) -> v1::User {
        let (catalog, now_ms) = (&self.cluster.snapshot().catalog, now_ms());
        let state = match user.password {
            Some(_) => "active",
            None if user.is_disabled() => "disabled",
            None => "invited",
        };
        let sign_in = |session: &TokenRecord| {
            let (started_ms, address) = session.start.filter(|_| now_ms < session.expires_ms)?;
            Some(v1::SignIn {
                started_at: format_rfc3339(started_ms),
                address: address.map(|it| it.to_string()).unwrap_or_default(),
            })
        };
        v1::User {
            name: user.name.clone(),
            tenant: user.tenant.and_then(|id| Some(catalog.tenants.get(&id)?.name.clone())).unwrap_or_default(),
            role: user.role.to_string(),
            state: state.into(),
            last_sign_in_at: user.last_sign_in_ms.map(format_rfc3339).unwrap_or_default(),
            has_second_factor: user.second_factor.is_some(),
            email: user.verified_email.clone().unwrap_or_default(),
            link_expired: user.password.is_none() && user.link.is_some_and(|link| link.expires_ms <= now_ms),
            sign_ins: catalog.sessions(user).iter().filter_map(sign_in).collect(),
        }
    }
}

fn new_token(prefix: &str, name: &str) -> String {
    format!("{prefix}{}_{name}", dnc_core::hex(&rand::random::<[u8; 24]>()))
}

pub fn parse_new_name(name: &str) -> Result<String, InvalidField> {
    InvalidField::require("name", name, MAX_NAME_BYTES)?;
    let name = name.to_ascii_lowercase();
    let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._@+-'".contains(c));
    match () {
        () if RESERVED_NAMES.contains(&name.as_str()) => Err(InvalidField::new("name", "is reserved; choose another")),
        // Names appear in logs.
        () if is_valid && masked_account(&name, None) == name => Ok(name),
        () => Err(InvalidField::new(
            "name",
            "must be an email address or a name such as maria.lopez, without spaces or a phone number",
        )),
    }
}
