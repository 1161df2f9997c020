//! What users do with their own accounts: signing in and out, and changing their credentials.

use dnc_clock::now_ms;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::access::Role;
use dnc_core::catalog::access::users::{User, UserEvent};
use dnc_proto::v1;

use super::mailed_links::{self, Purpose};
use super::second_factor::{self, CodeKind};
use super::{Browser, Error, Users, parse_new_name, passwords, sessions};

/// What a person has entered to prove who they are.
pub struct Credentials<'a> {
    pub name: &'a str,
    pub password: &'a str,
    /// Empty unless the user has a second factor.
    pub code: &'a str,
    pub browser: &'a Browser,
}

pub struct NewSession {
    pub token: String,
    /// Shows that a browser has known the password. Such browsers have their own attempts, which a stranger cannot use up.
    pub device: String,
}

type AccountChange<'a> = dyn Fn(&mut User) -> Result<(), Error> + Send + Sync + 'a;

impl Users {
    /// Creates a cluster-wide admin. The caller must have authorized that.
    pub async fn create_admin(&self, name: &str, password: &str, browser: &Browser) -> Result<(), Error> {
        let name = parse_new_name(name)?;
        let password = Some(self.passwords.create(&name, password).await?);
        let user = User { password, ..User::new(name.clone(), None, Role::Admin) };
        self.update_own(&name, browser, &|_| Ok((user.clone(), UserEvent::PasswordSet))).await.map(drop)
    }

    /// Uses up a link, and ends the user's sessions. A user who has a second factor needs its code.
    pub async fn set_password(&self, token: &str, password: &str, code: &str, browser: &Browser) -> Result<(), Error> {
        let follow_link = |mut user: User| {
            let mailed = |purpose| mailed_links::open(&self.secrets, purpose, &user, token, now_ms());
            if !user.link.is_some_and(|link| link.accepts(token, now_ms())) {
                user.verified_email = Some(mailed(Purpose::Invitation).or_else(|| mailed(Purpose::Reset))?);
            }
            Some(user)
        };
        let user = self.cluster.snapshot().catalog.keys.user_named_in(token).cloned().and_then(follow_link);
        let User { name, second_factor, .. } = &user.ok_or(Error::InvalidLink)?;
        let password = Some(self.passwords.create(name, password).await?);
        second_factor.as_ref().map_or(Ok(()), |_| self.passwords.spend_attempt(name))?;
        let edit = |stored: Option<User>| {
            let mut user = stored.and_then(follow_link).ok_or(Error::InvalidLink)?;
            self.use_code(&mut user, code)?;
            Ok((User { password: password.clone(), link: None, sessions: Vec::new(), ..user }, UserEvent::PasswordSet))
        };
        self.update_own(name, browser, &edit).await?;
        self.passwords.restore_attempts(name);
        Ok(())
    }

    /// Replaces a password that its user still knows, and ends the user's sessions.
    pub async fn change_password(&self, credentials: &Credentials<'_>, new: &str) -> Result<(), Error> {
        let verified = self.verify(credentials).await?;
        let new = self.passwords.create(&verified.name, new).await?;
        let change = |user: &mut User| {
            (user.password, user.link, user.sessions) = (Some(new.clone()), None, Vec::new());
            Ok(())
        };
        self.change_verified(&verified, credentials, UserEvent::PasswordSet, &change).await.map(drop)
    }

    /// Adds or replaces the second factor, and ends the user's sessions. Returns the recovery codes.
    pub async fn set_second_factor(
        &self,
        credentials: &Credentials<'_>,
        secret: &str,
        code: &str,
    ) -> Result<Vec<String>, Error> {
        self.require_level(LEVEL_7).await?;
        let verified = self.verify(credentials).await?;
        let (factor, codes) = second_factor::enroll(&self.secrets, &verified.name, (secret, code), now_ms())?;
        let change = |user: &mut User| {
            (user.second_factor, user.sessions) = (Some(factor.clone()), Vec::new());
            Ok(())
        };
        self.change_verified(&verified, credentials, UserEvent::SecondFactorSet, &change).await.map(|_| codes)
    }

    pub async fn remove_second_factor(&self, credentials: &Credentials<'_>) -> Result<(), Error> {
        let change = |user: &mut User| {
            user.second_factor = None;
            let is_required = self.cluster.snapshot().catalog.sign_in_policy(user.tenant).requires_second_factor;
            if is_required { Err(Error::SecondFactorRequired) } else { Ok(()) }
        };
        self.authenticate(credentials, UserEvent::SecondFactorRemoved, &change).await.map(drop)
    }

    pub async fn sign_in(&self, credentials: &Credentials<'_>) -> Result<NewSession, Error> {
        let token = sessions::new_token(&credentials.name.to_ascii_lowercase(), now_ms());
        let change = |user: &mut User| {
            let (catalog, now_ms) = (&self.cluster.snapshot().catalog, now_ms());
            if user.second_factor.is_none() && catalog.sign_in_policy(user.tenant).requires_second_factor {
                return Err(Error::SecondFactorRequired);
            }
            let start = (catalog.level >= LEVEL_7).then_some((now_ms, credentials.browser.address));
            user.last_sign_in_ms = start.map(|_| now_ms);
            sessions::start(user, &token, now_ms).start = start;
            Ok(())
        };
        let user = self.authenticate(credentials, UserEvent::SignedIn, &change).await?;
        Ok(NewSession { token, device: user.password.as_ref().map(passwords::device_token).unwrap_or_default() })
    }

    /// Changes the user whose password and code these are.
    pub(super) async fn authenticate(
        &self,
        credentials: &Credentials<'_>,
        event: UserEvent,
        change: &AccountChange<'_>,
    ) -> Result<User, Error> {
        self.change_verified(&self.verify(credentials).await?, credentials, event, change).await
    }

    /// Returns the user whose password this is. The code is not checked yet.
    async fn verify(&self, &Credentials { name, password, browser, .. }: &Credentials<'_>) -> Result<User, Error> {
        let (name, snapshot) = (name.to_ascii_lowercase(), self.cluster.snapshot());
        let user = snapshot.catalog.keys.users.get(&name);
        self.passwords.verify(&name, password, browser, user.and_then(|user| user.password.as_ref())).await?;
        let user = user.ok_or(Error::WrongPassword)?;
        if snapshot.catalog.sign_in_policy(user.tenant).disables_passwords {
            Err(Error::PasswordsOff)
        } else {
            Ok(User::clone(user))
        }
    }

    async fn change_verified(
        &self,
        verified: &User,
        credentials: &Credentials<'_>,
        event: UserEvent,
        change: &AccountChange<'_>,
    ) -> Result<User, Error> {
        if let (Some(_), Some(password), "") = (&verified.second_factor, &verified.password, credentials.code) {
            self.passwords.refund_attempt(&verified.name, credentials.browser, password);
            return Err(Error::CodeRequired);
        }
        let edit = |stored: Option<User>| {
            let mut user = stored.filter(|user| user.password == verified.password).ok_or(Error::WrongPassword)?;
            let event = match (self.use_code(&mut user, credentials.code)?, event) {
                (Some(CodeKind::Recovery), UserEvent::SignedIn | UserEvent::SessionExtended) => {
                    UserEvent::SignedInWithRecoveryCode
                }
                _ => event,
            };
            change(&mut user).map(|()| (user, event))
        };
        self.update_own(&verified.name, credentials.browser, &edit).await
    }

    fn use_code(&self, User { name, second_factor, .. }: &mut User, code: &str) -> Result<Option<CodeKind>, Error> {
        second_factor
            .as_mut()
            .map(|factor| second_factor::use_code(&self.secrets, name, factor, code, now_ms()))
            .transpose()
    }

    /// Describes the user of a session.
    pub fn account(&self, token: &str) -> Result<(v1::User, usize), Error> {
        let user = self.signed_in_user(token).ok_or(Error::SessionEnded)?;
        Ok((self.to_proto(&user), user.second_factor.map_or(0, |factor| factor.recovery_codes.len())))
    }

    fn signed_in_user(&self, token: &str) -> Option<User> {
        let catalog = &self.cluster.snapshot().catalog;
        let has_session = |user: &&User| catalog.sessions(user).iter().any(|session| session.accepts(token, now_ms()));
        catalog.keys.user_named_in(token).filter(has_session).cloned()
    }

    /// Postpones a session's idle timeout.
    pub async fn extend_session(&self, token: &str, browser: &Browser) -> Result<(), Error> {
        let extend = |user: &User| sessions::extended(user, token, now_ms());
        let Some(user) = self.signed_in_user(token).as_ref().and_then(extend) else { return Ok(()) };
        let edit = |stored: Option<User>| {
            Ok((stored.as_ref().and_then(extend).or(stored).ok_or(Error::NotFound)?, UserEvent::SessionExtended))
        };
        self.update_own(&user.name, browser, &edit).await.map(drop)
    }

    /// Ends this session, or all of its user's.
    pub async fn sign_out(&self, token: &str, everywhere: bool, browser: &Browser) -> Result<(), Error> {
        let snapshot = self.cluster.snapshot();
        let has_session = |user: &&User| user.session(token, now_ms()).is_some();
        let Some(user) = snapshot.catalog.keys.user_named_in(token).filter(has_session) else { return Ok(()) };
        let edit = |stored: Option<User>| {
            let mut user = stored.ok_or(Error::NotFound)?;
            user.sessions.retain(|session| !everywhere && !session.accepts(token, now_ms()));
            Ok((user, UserEvent::SignedOut))
        };
        self.update_own(&user.name, browser, &edit).await.map(drop)
    }
}
