//! Sends invitations, password resets and verifications by email.

use dnc_clock::now_ms;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::access::users::{User, UserEvent};

use super::mailed_links::{self, Purpose};
use super::throttle::{Throttle, network};
use super::{Browser, Credentials, Error, RESET_MS, Users};

const MAX_ADDRESS_BYTES: usize = 128;

/// How much mail can be caused.
pub struct MailLimits {
    by_tenant: Throttle,
    by_name: Throttle,
    by_address: Throttle,
}

impl MailLimits {
    pub fn new() -> Self {
        Self {
            by_tenant: Throttle::new(100, 300),
            by_name: Throttle::new(3, 1_200),
            by_address: Throttle::new(10, 300),
        }
    }
}

fn is_address(text: &str) -> bool {
    let is_plain = text.chars().all(|char| char.is_ascii_alphanumeric() || "._@+-'".contains(char));
    is_plain
        && text
            .split_once('@')
            .is_some_and(|(user, host)| !user.is_empty() && host.contains('.') && !host.contains('@'))
}

impl Users {
    pub fn can_mail(&self) -> bool {
        self.cluster.snapshot().catalog.level >= LEVEL_7 && self.mailer.is_set_up()
    }

    /// `None` if there is nowhere to send it. Using the mailed link verifies the address.
    pub(super) async fn mail_invitation(&self, user: &User) -> Option<Result<(), Error>> {
        let link = user.link.filter(|_| is_address(&user.name) && self.can_mail())?;
        if user.tenant.is_some() && self.mail_limits.by_tenant.spend(user.tenant).is_err() {
            return Some(Err(Error::MailFailed("this tenant has sent too many messages".into())));
        }
        Some(self.mail(Purpose::Invitation, user, &user.name, link.expires_ms).await)
    }

    /// The response and its time do not depend on the name.
    pub fn request_reset(&self, name: &str, browser: &Browser) -> Result<(), Error> {
        self.can_mail().then_some(()).ok_or(Error::MailOff)?;
        self.mail_limits.by_address.spend(network(browser.address))?;
        let (users, name) = (self.clone(), name.trim().to_ascii_lowercase());
        tokio::spawn(async move {
            let catalog = &users.cluster.snapshot().catalog;
            if let Some(user) = catalog.keys.users.get(&name)
                && let Some(address) = &user.verified_email
                && !catalog.sign_in_policy(user.tenant).disables_passwords
                && users.mail_limits.by_name.spend(&name).is_ok()
                && let Err(error) = users.mail(Purpose::Reset, user, address, now_ms() + RESET_MS).await
            {
                tracing::warn!(user = name, %error, "failed to send a password reset");
            }
        });
        Ok(())
    }

    /// Sends a link with which the user verifies an address for password resets.
    pub async fn request_verification(&self, credentials: &Credentials<'_>, address: &str) -> Result<(), Error> {
        self.can_mail().then_some(()).ok_or(Error::MailOff)?;
        if !is_address(address) || address.len() > MAX_ADDRESS_BYTES {
            return Err(InvalidField::new("email", "must be an email address").into());
        }
        let user = self.authenticate(credentials, UserEvent::SessionExtended, &|_| Ok(())).await?;
        self.mail_limits.by_name.spend((&user.name, Purpose::Verification as u8))?;
        user.tenant.map_or(Ok(()), |_| self.mail_limits.by_tenant.spend(user.tenant))?;
        self.mail(Purpose::Verification, &user, address, now_ms() + RESET_MS).await
    }

    pub async fn verify_email(&self, token: &str, browser: &Browser) -> Result<(), Error> {
        let address = |user: &User| mailed_links::open(&self.secrets, Purpose::Verification, user, token, now_ms());
        let snapshot = self.cluster.snapshot();
        let user = snapshot.catalog.keys.user_named_in(token).filter(|user| address(user).is_some());
        let edit = |stored: Option<User>| {
            let verified_email = stored.as_ref().and_then(address);
            let user = stored.filter(|_| verified_email.is_some()).ok_or(Error::InvalidLink)?;
            Ok((User { verified_email, ..user }, UserEvent::EmailVerified))
        };
        self.update_own(&user.ok_or(Error::InvalidLink)?.name, browser, &edit).await.map(drop)
    }

    async fn mail(&self, purpose: Purpose, user: &User, address: &str, expires_ms: u64) -> Result<(), Error> {
        let (subject, action, page) = match purpose {
            Purpose::Invitation => {
                ("dnc: choose your password", "An administrator asks you to choose a password", "welcome")
            }
            Purpose::Reset => ("dnc: reset your password", "Open this link to choose a new password", "welcome"),
            Purpose::Verification => {
                ("dnc: confirm your address", "Open this link to receive password resets here", "verify")
            }
        };
        let (url, token) = (
            self.mailer.console_url().ok_or(Error::MailOff)?,
            mailed_links::create(&self.secrets, purpose, user, address, expires_ms)?,
        );
        let text = format!(
            "{action} for the Do Not Call account {}:\n\n{url}/#/{page}/{}\n\nThe link works once, until {}. If you did not \
             expect this message, ignore it.\n",
            user.name,
            token.replace('\'', "%27"),
            dnc_clock::timestamp_at(expires_ms).strftime("%B %-d, %Y at %H:%M UTC"),
        );
        self.mailer.send(address.into(), subject, text).await.map_err(Error::MailFailed)
    }
}
