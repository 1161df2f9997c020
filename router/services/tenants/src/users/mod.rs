//! Invites, disables and signs in users. Sessions are in the catalog, so they work and end on every router. Start at
//! [`Users`].

mod error;
mod passwords;
mod sessions;

use std::sync::Arc;

use dnc_clock::{HOUR_MS, now_ms};
use dnc_cluster::commit::{self, ChangeError, MAX_CONFLICT_RETRIES};
use dnc_cluster::{SharedCluster, actor};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::access::users::{LINK_PREFIX, PasswordHash, TokenRecord, User, UserEvent};
use dnc_core::catalog::access::{ParseRoleError, Principal, Role};
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::number::privacy::masked;
use dnc_proto::v1;

pub use self::error::Error;
use self::passwords::Passwords;

const INVITATION_MS: u64 = 72 * HOUR_MS;
const RESET_MS: u64 = HOUR_MS;
const MAX_NAME_BYTES: usize = 64;

#[derive(Clone)]
pub struct Users {
    cluster: SharedCluster,
    passwords: Arc<Passwords>,
}

pub struct NewSession {
    pub token: String,
    /// Shows that a browser has known the password. Such browsers have their own attempts, which a stranger cannot use up.
    pub device: String,
}

/// A correct name and password.
struct Verified {
    name: String,
    password: Option<PasswordHash>,
    device: String,
}

impl Users {
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster, passwords: Arc::new(Passwords::new()) }
    }

    pub fn list(&self, principal: &Principal) -> Vec<v1::User> {
        let users = &self.cluster.snapshot().catalog.keys.users;
        users.values().filter(|user| can_see(principal, user)).map(|user| self.to_proto(user)).collect()
    }

    pub async fn invite(
        &self,
        principal: &Principal,
        tenant: TenantId,
        request: v1::InviteUserRequest,
    ) -> Result<v1::Invitation, Error> {
        let (name, tenant) = (parse_name(&request.name)?, (!request.cluster_wide).then_some(tenant));
        let role =
            request.role.parse().map_err(|error: ParseRoleError| InvalidField::new("role", error.to_string()))?;
        principal.check_grant(role, tenant)?;
        let token = new_token(LINK_PREFIX, &name);
        let edit = |stored: Option<User>| {
            let mut user = match stored {
                Some(user) if request.existing && can_see(principal, &user) => user,
                _ if request.existing => return Err(Error::NotFound),
                None => User::new(name.clone(), tenant, role),
                Some(_) => return Err(Error::NameTaken),
            };
            // A link gives its holder the account.
            if request.existing && principal.check_grant(Role::Admin, user.tenant).is_err() {
                return Err(Error::NotAdmin);
            }
            let is_demotion = role != user.role && self.cluster.snapshot().catalog.tenants.len() == 1;
            if user.tenant.is_none() && tenant.is_some() && !user.is_disabled() && !is_demotion {
                return Err(Error::ClusterWide);
            }
            // A forgotten tenant must not move the user to the default one.
            let tenant = tenant.map(|requested| user.tenant.unwrap_or(requested));
            if (user.role, user.tenant) != (role, tenant) {
                reject_own(principal, &user)?;
                user.sessions.clear();
            }
            let expires_ms = now_ms() + if user.password.is_some() { RESET_MS } else { INVITATION_MS };
            Ok(User { role, tenant, link: Some(TokenRecord::new(&token, expires_ms)), ..user })
        };
        let user = self.update(&name, UserEvent::Invited, &edit).await?;
        let expires_at = user.link.map(|link| dnc_clock::format_rfc3339(link.expires_ms)).unwrap_or_default();
        Ok(v1::Invitation { user: Some(self.to_proto(&user)), link: format!("/#/welcome/{token}"), expires_at })
    }

    pub async fn disable(&self, principal: &Principal, name: &str) -> Result<v1::User, Error> {
        let edit = |stored: Option<User>| {
            let user = stored.filter(|user| can_see(principal, user)).ok_or(Error::NotFound)?;
            reject_own(principal, &user)?;
            Ok(User { password: None, link: None, sessions: Vec::new(), ..user })
        };
        Ok(self.to_proto(&self.update(&name.to_lowercase(), UserEvent::Disabled, &edit).await?))
    }

    /// Creates a cluster-wide admin. The caller must have authorized that.
    pub async fn create_admin(&self, name: &str, password: &str) -> Result<(), Error> {
        let name = parse_name(name)?;
        let password = Some(self.passwords.create(&name, password).await?);
        let edit = |_| Ok(User { password: password.clone(), ..User::new(name.clone(), None, Role::Admin) });
        self.update_own(&name, UserEvent::PasswordSet, &edit).await
    }

    /// Uses up a link, and ends the user's sessions.
    pub async fn set_password(&self, token: &str, password: &str) -> Result<(), Error> {
        let has_link = |user: &User| user.link.is_some_and(|link| link.accepts(token, now_ms()));
        let snapshot = self.cluster.snapshot();
        let name =
            &snapshot.catalog.keys.user_named_in(token).filter(|user| has_link(user)).ok_or(Error::InvalidLink)?.name;
        let password = Some(self.passwords.create(name, password).await?);
        self.passwords.restore_attempts(name);
        let edit = |stored: Option<User>| {
            let user = stored.filter(has_link).ok_or(Error::InvalidLink)?;
            Ok(User { password: password.clone(), link: None, sessions: Vec::new(), ..user })
        };
        self.update_own(name, UserEvent::PasswordSet, &edit).await
    }

    /// Replaces a password that its user still knows, and ends the user's sessions.
    pub async fn change_password(&self, name: &str, password: &str, device: &str, new: &str) -> Result<(), Error> {
        let Verified { name, password, .. } = self.verify(name, password, device).await?;
        let new = Some(self.passwords.create(&name, new).await?);
        let edit = |stored: Option<User>| {
            let user = stored.filter(|user| user.password == password).ok_or(Error::WrongPassword)?;
            Ok(User { password: new.clone(), link: None, sessions: Vec::new(), ..user })
        };
        self.update_own(&name, UserEvent::PasswordSet, &edit).await
    }

    /// Starts a session. `device` is the [`NewSession::device`] of an earlier one, or empty.
    pub async fn sign_in(&self, name: &str, password: &str, device: &str) -> Result<NewSession, Error> {
        let Verified { name, password, device } = self.verify(name, password, device).await?;
        let token = sessions::new_token(&name, now_ms());
        let edit = |stored: Option<User>| {
            let mut user = stored.filter(|user| user.password == password).ok_or(Error::WrongPassword)?;
            sessions::start(&mut user, &token, now_ms());
            Ok(user)
        };
        self.update_own(&name, UserEvent::SignedIn, &edit).await?;
        Ok(NewSession { token, device })
    }

    async fn verify(&self, name: &str, password: &str, device: &str) -> Result<Verified, Error> {
        let name = parse_name(name).map_err(|_| Error::WrongPassword)?;
        let stored = self.cluster.snapshot().catalog.keys.users.get(&name).and_then(|user| user.password.clone());
        let device = self.passwords.verify(&name, password, device, stored.as_ref()).await.inspect_err(|error| {
            // An unknown name may be a password that was typed into the wrong field.
            if matches!(error, Error::WrongPassword) && stored.is_some() {
                tracing::warn!(user = name, "sign-in with a wrong password");
            }
        })?;
        Ok(Verified { name, password: stored, device })
    }

    /// Postpones a session's idle timeout.
    pub async fn extend_session(&self, token: &str) -> Result<(), Error> {
        let (snapshot, extend) = (self.cluster.snapshot(), |user: &User| sessions::extended(user, token, now_ms()));
        let Some(user) = snapshot.catalog.keys.user_named_in(token).and_then(extend) else { return Ok(()) };
        let edit = |stored: Option<User>| stored.as_ref().and_then(extend).or(stored).ok_or(Error::NotFound);
        self.update_own(&user.name, UserEvent::SessionExtended, &edit).await
    }

    pub async fn sign_out(&self, token: &str) -> Result<(), Error> {
        let snapshot = self.cluster.snapshot();
        let has_session = |user: &&User| user.session(token, now_ms()).is_some();
        let Some(user) = snapshot.catalog.keys.user_named_in(token).filter(has_session) else { return Ok(()) };
        let edit = |stored: Option<User>| {
            let mut user = stored.ok_or(Error::NotFound)?;
            user.sessions.retain(|session| !session.accepts(token, now_ms()));
            Ok(user)
        };
        self.update_own(&user.name, UserEvent::SignedOut, &edit).await
    }

    /// Records the change under the user's own name.
    async fn update_own(&self, name: &str, event: UserEvent, edit: &Edit<'_>) -> Result<(), Error> {
        actor::run_as(name.into(), self.update(name, event, edit)).await.map(drop)
    }

    /// Applies `edit` to the latest version of a user, and puts the result into effect on every router.
    async fn update(&self, name: &str, event: UserEvent, edit: &Edit<'_>) -> Result<User, Error> {
        let (deadline, mut retries) = (commit::deadline(), 0);
        self.cluster.wait_for_level(LEVEL_6).await;
        loop {
            let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, deadline).await?;
            if snapshot.catalog.level < LEVEL_6 {
                return Err(Error::LevelTooLow);
            }
            let stored = snapshot.catalog.keys.users.get(name).map(|user| User::clone(user));
            let (version, edited) = (stored.as_ref().map_or(0, |user| user.version), edit(stored.clone())?);
            let user = User { version: version + u64::from(stored.as_ref() != Some(&edited)), ..edited };
            let event = match stored.filter(|stored| event == UserEvent::Invited && !stored.is_disabled()) {
                Some(stored) if stored.principal() != user.principal() => UserEvent::AccessChanged,
                Some(stored) if stored.password.is_some() => UserEvent::ResetLinkCreated,
                _ => event,
            };
            match commit::propose(&self.cluster, &Change::PutUser { user: user.clone().into(), event }, deadline).await
            {
                Err(ChangeError::Rejected(CatalogRejection::ConcurrentChange)) if retries < MAX_CONFLICT_RETRIES => {
                    retries += 1
                }
                Err(error) => return Err(error.into()),
                // An operator must be able to sign in while a shard is down.
                Ok(_) if matches!(event, UserEvent::SignedIn | UserEvent::SessionExtended) => return Ok(user),
                Ok((_, snapshot)) => {
                    return Ok(commit::confirm(&self.cluster, &snapshot, deadline).await.map(|()| user)?);
                }
            }
        }
    }

    fn to_proto(&self, user: &User) -> v1::User {
        let tenant = user.tenant.and_then(|id| Some(self.cluster.snapshot().catalog.tenants.get(&id)?.name.clone()));
        let state = match user.password {
            Some(_) => "active",
            None if user.is_disabled() => "disabled",
            None => "invited",
        };
        v1::User {
            name: user.name.clone(),
            tenant: tenant.unwrap_or_default(),
            role: user.role.to_string(),
            state: state.into(),
        }
    }
}

type Edit<'a> = dyn Fn(Option<User>) -> Result<User, Error> + Send + Sync + 'a;

fn new_token(prefix: &str, name: &str) -> String {
    format!("{prefix}{}_{name}", dnc_core::hex(&rand::random::<[u8; 24]>()))
}

fn parse_name(name: &str) -> Result<String, InvalidField> {
    InvalidField::require("name", name, MAX_NAME_BYTES)?;
    let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._@+-".contains(c));
    // Names appear in logs.
    if is_valid && masked(name, None) == name {
        return Ok(name.to_ascii_lowercase());
    }
    Err(InvalidField::new(
        "name",
        "must be an email address or a name such as maria.lopez, without spaces or a phone number",
    ))
}

fn can_see(principal: &Principal, user: &User) -> bool {
    principal.tenant.is_none() || principal.tenant == user.tenant
}

fn reject_own(principal: &Principal, user: &User) -> Result<(), Error> {
    if *principal == user.principal() { Err(Error::OwnAccount) } else { Ok(()) }
}
