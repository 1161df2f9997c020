//! What admins do with other people's accounts.

use dnc_clock::{format_rfc3339, now_ms};
use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::Change;
use dnc_core::catalog::access::users::{LINK_PREFIX, TokenRecord, User, UserEvent};
use dnc_core::catalog::access::{ParseRoleError, Principal, Role};
use dnc_proto::v1;

use super::{Error, INVITATION_MS, RESET_MS, Users, new_token, parse_new_name};

impl Users {
    pub fn list(&self, principal: &Principal) -> Vec<v1::User> {
        let users = &self.cluster.snapshot().catalog.keys.users;
        users.values().filter(|user| can_see(principal, user)).map(|user| self.to_proto(user)).collect()
    }

    /// `is_named` is false if the request has its tenant only because it names none.
    pub async fn invite(
        &self,
        principal: &Principal,
        (tenant, is_named): (TenantId, bool),
        request: v1::InviteUserRequest,
    ) -> Result<v1::Invitation, Error> {
        let name = if request.existing { request.name.to_ascii_lowercase() } else { parse_new_name(&request.name)? };
        let (role, tenant) = (parse_role(&request.role)?, (!request.cluster_wide).then_some(tenant));
        principal.check_grant(role, tenant)?;
        let invited = |stored: Option<User>| {
            if !request.existing {
                return stored.map_or_else(|| Ok(User::new(name.clone(), tenant, role)), |_| Err(Error::NameTaken));
            }
            let user = managed(principal, stored)?;
            let is_demotion = role != user.role && self.cluster.snapshot().catalog.tenants.len() == 1;
            let tenant = match (user.tenant, tenant) {
                (None, Some(_)) if !user.is_disabled() && !is_demotion => return Err(Error::ClusterWide),
                (Some(own), Some(other)) if own != other && is_named => return Err(Error::OtherTenant),
                // A forgotten tenant must not move the user to the default one.
                (Some(own), Some(_)) => Some(own),
                _ => tenant,
            };
            Ok(User { role, tenant, ..user })
        };
        self.create_link(&name, &invited).await
    }

    pub async fn reset(&self, principal: &Principal, name: &str) -> Result<v1::Invitation, Error> {
        let enabled =
            |stored| Some(managed(principal, stored)?).filter(|user| !user.is_disabled()).ok_or(Error::Disabled);
        self.create_link(&name.to_ascii_lowercase(), &enabled).await
    }

    /// A link gives its holder the account, so it ends every credential that someone else may have.
    async fn create_link(
        &self,
        name: &str,
        invited: &(dyn Fn(Option<User>) -> Result<User, Error> + Sync),
    ) -> Result<v1::Invitation, Error> {
        let token = new_token(LINK_PREFIX, name);
        let edit = |stored: Option<User>| {
            let user = invited(stored.clone())?;
            if self.cluster.snapshot().catalog.sign_in_policy(user.tenant).disables_passwords {
                return Err(Error::PasswordsOff);
            }
            let event = match stored.filter(|stored| !stored.is_disabled()) {
                Some(stored) if stored.principal() != user.principal() => UserEvent::AccessChanged,
                Some(stored) if stored.password.is_some() => UserEvent::ResetLinkCreated,
                _ => UserEvent::Invited,
            };
            let expires_ms = now_ms() + if user.password.is_some() { RESET_MS } else { INVITATION_MS };
            Ok((User { link: Some(TokenRecord::new(&token, expires_ms)), ..user.without_credentials() }, event))
        };
        let user = self.update(name, &edit).await?;
        let (mailed_to, mail_problem) = match self.mail_invitation(&user).await {
            None => Default::default(),
            Some(Ok(())) => (user.name.clone(), String::new()),
            Some(Err(error)) => (String::new(), error.to_string()),
        };
        let expires_at = user.link.map(|link| format_rfc3339(link.expires_ms)).unwrap_or_default();
        let link = format!("/#/welcome/{token}");
        Ok(v1::Invitation {
            user: Some(self.to_proto(&user)),
            url: self.mailer.console_url().map(|url| url + &link).unwrap_or_default(),
            link,
            expires_at,
            mailed_to,
            mail_problem,
        })
    }

    pub async fn set_role(&self, principal: &Principal, name: &str, role: &str) -> Result<v1::User, Error> {
        let role = parse_role(role)?;
        let edit = |stored| {
            let mut user = managed(principal, stored)?;
            user.sessions.retain(|_| user.role == role);
            Ok((User { role, ..user }, UserEvent::AccessChanged))
        };
        Ok(self.to_proto(&self.update(&name.to_ascii_lowercase(), &edit).await?))
    }

    pub async fn disable(&self, principal: &Principal, name: &str) -> Result<v1::User, Error> {
        let edit = |stored| Ok((other_user(principal, stored)?.without_credentials(), UserEvent::Disabled));
        Ok(self.to_proto(&self.update(&name.to_ascii_lowercase(), &edit).await?))
    }

    pub async fn delete(&self, principal: &Principal, name: &str) -> Result<v1::User, Error> {
        self.require_level(LEVEL_7).await?;
        let (name, deadline) = (name.to_ascii_lowercase(), commit::deadline());
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, deadline).await?;
        let user = managed(principal, snapshot.catalog.keys.users.get(&name).map(|user| User::clone(user)))?;
        commit::propose_and_confirm(&self.cluster, &Change::DeleteUser { name, tenant: user.tenant }, deadline).await?;
        Ok(self.to_proto(&user.without_credentials()))
    }
}

fn parse_role(text: &str) -> Result<Role, InvalidField> {
    text.parse().map_err(|error: ParseRoleError| InvalidField::new("role", error.to_string()))
}

fn can_see(principal: &Principal, user: &User) -> bool {
    principal.tenant.is_none() || principal.tenant == user.tenant
}

fn other_user(principal: &Principal, stored: Option<User>) -> Result<User, Error> {
    let user = stored.filter(|user| can_see(principal, user)).ok_or(Error::NotFound)?;
    if *principal == user.principal() { Err(Error::OwnAccount) } else { Ok(user) }
}

/// Another user, for an admin.
fn managed(principal: &Principal, stored: Option<User>) -> Result<User, Error> {
    let user = other_user(principal, stored)?;
    principal.check_grant(Role::Admin, user.tenant).map(|()| user).map_err(|_| Error::NotAdmin)
}
