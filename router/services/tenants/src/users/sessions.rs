//! When a user's sessions start and end. Does no I/O.

use dnc_clock::HOUR_MS;
use dnc_core::catalog::access::users::{SESSION_PREFIX, TokenRecord, User};

const LIFETIME_MS: u64 = 12 * HOUR_MS;
const IDLE_MS: u64 = HOUR_MS;
/// A shorter extension is not worth a write to the catalog.
const MIN_EXTENSION_MS: u64 = 10 * 60_000;
/// A further sign-in ends the user's oldest session.
const MAX_SESSIONS: usize = 5;

/// The token starts with the end of its lifetime. Its stored hash protects that from changes.
pub fn new_token(name: &str, now_ms: u64) -> String {
    super::new_token(&format!("{SESSION_PREFIX}{:x}-", now_ms + LIFETIME_MS), name)
}

pub fn start<'a>(user: &'a mut User, token: &str, now_ms: u64) -> &'a mut TokenRecord {
    user.sessions.retain(|session| now_ms < session.expires_ms);
    user.sessions.drain(..user.sessions.len().saturating_sub(MAX_SESSIONS - 1));
    user.sessions.push_mut(TokenRecord::new(token, now_ms + IDLE_MS))
}

/// The user with a later idle timeout for this session. `None` if the session has ended, or would gain too little.
pub fn extended(user: &User, token: &str, now_ms: u64) -> Option<User> {
    let end_ms = u64::from_str_radix(token.strip_prefix(SESSION_PREFIX)?.split_once('-')?.0, 16).ok()?;
    let mut user = user.clone();
    let session = user.sessions.iter_mut().find(|session| session.accepts(token, now_ms))?;
    let is_due = session.expires_ms < end_ms && session.expires_ms + MIN_EXTENSION_MS <= now_ms + IDLE_MS;
    session.expires_ms = end_ms.min(now_ms + IDLE_MS);
    is_due.then_some(user)
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::access::Role;

    use super::*;

    #[test]
    fn session_ends_after_an_idle_hour_or_twelve_active_ones() {
        let (mut user, token) = (User::new("ann-marie".into(), None, Role::Admin), new_token("ann-marie", 0));
        start(&mut user, &token, 0);
        assert!(user.session(&token, IDLE_MS).is_none());
        assert_eq!(extended(&user, &token, IDLE_MS), None);
        assert_eq!(extended(&user, &token, 60_000), None);
        for now_ms in (0..LIFETIME_MS).step_by(60_000) {
            assert!(user.session(&token, now_ms).is_some());
            user = extended(&user, &token, now_ms).unwrap_or(user);
        }
        assert!(user.session(&token, LIFETIME_MS).is_none());
    }
}
