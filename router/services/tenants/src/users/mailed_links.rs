//! The tokens of links that are sent only by email. None is stored, so that asking for one changes nothing. Each is
//! encrypted together with the part of its user that using it changes, so it works once. Does no I/O.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dnc_core::catalog::access::users::User;
use dnc_core::registry::SealedKey;
use dnc_keyring::secrets::{SecretError, SecretOwner, Secrets};

/// A token is this prefix, a secret, `_` and the user's name.
const PREFIX: &str = "dncm_";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Stands for the link that an admin has created.
    Invitation,
    Reset,
    Verification,
}

struct Binding<'a>(Purpose, &'a User);

impl SecretOwner for Binding<'_> {
    fn associated_data(self) -> Vec<u8> {
        let Self(purpose, User { name, password, link, verified_email, .. }) = self;
        let (password, link) = (password.as_ref().map(|it| it.hash.as_slice()), link.as_ref().map(|it| it.digest()));
        let context =
            format!("dnc/mailed-link/{}/{name}/{}/", purpose as u8, verified_email.as_deref().unwrap_or_default());
        [context.as_bytes(), password.unwrap_or_default(), link.unwrap_or_default()].concat()
    }
}

pub fn create(
    secrets: &Secrets,
    purpose: Purpose,
    user: &User,
    address: &str,
    expires_ms: u64,
) -> Result<String, SecretError> {
    let SealedKey { nonce, ciphertext } = secrets.seal(Binding(purpose, user), &format!("{expires_ms} {address}"))?;
    let secret = URL_SAFE_NO_PAD.encode([&nonce[..], &ciphertext].concat()).replace('_', ".");
    Ok(format!("{PREFIX}{secret}_{}", user.name))
}

/// Returns the address to which a valid token was sent.
pub fn open(secrets: &Secrets, purpose: Purpose, user: &User, token: &str, now_ms: u64) -> Option<String> {
    let bytes = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?.split_once('_')?.0.replace('.', "_")).ok()?;
    let (nonce, ciphertext) = bytes.split_first_chunk()?;
    let text =
        secrets.open(Binding(purpose, user), &SealedKey { nonce: *nonce, ciphertext: ciphertext.into() }).ok()?;
    let (expires_ms, address) = text.split_once(' ')?;
    (now_ms < expires_ms.parse().ok()?).then(|| address.into())
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::access::Role;
    use dnc_core::catalog::access::users::PasswordHash;
    use dnc_keyring::Keyring;

    use super::*;

    #[test]
    fn a_link_has_one_purpose_and_ends_with_its_time_or_the_password() {
        let secrets = Secrets::from(Keyring::from_text(&"07".repeat(32)).expect("a key"));
        let with_password = |byte| User {
            password: Some(PasswordHash { memory_kib: 1, passes: 1, salt: [0; 16], hash: [byte; 32] }),
            ..User::new("a_b".into(), None, Role::Admin)
        };
        let user = with_password(1);
        let token = create(&secrets, Purpose::Reset, &user, "a@example.com", 10).expect("a token");
        assert_eq!(open(&secrets, Purpose::Reset, &user, &token, 9).as_deref(), Some("a@example.com"));
        for (purpose, user, now_ms) in [
            (Purpose::Reset, user.clone(), 10),
            (Purpose::Invitation, user.clone(), 9),
            (Purpose::Reset, with_password(2), 9),
            (Purpose::Reset, user.without_credentials(), 9),
        ] {
            assert_eq!(open(&secrets, purpose, &user, &token, now_ms), None);
        }
    }
}
