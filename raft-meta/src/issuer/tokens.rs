//! Join tokens: secrets with which a process that has no certificate proves that it belongs to the cluster. A role can
//! have several.

use std::str::FromStr;

use dnc_core::catalog::access::constant_time_eq;
use dnc_tls::Role;

/// The roles that can join with a token. Voters have the CA itself, and operators are people.
const JOIN_ROLES: [Role; 2] = [Role::Node, Role::Router];
/// A shorter secret could be guessed.
const MIN_SECRET_LEN: usize = 16;

/// The valid join tokens, each with its role.
#[derive(Default)]
pub(super) struct JoinTokens(Vec<(Role, String)>);

/// The number of a malformed line. The line itself is omitted, because it may contain part of a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {0} is not a join token: expected `node SECRET` or `router SECRET`, with a secret of at least \
     {MIN_SECRET_LEN} characters"
)]
pub struct ParseTokenError(usize);

/// Parses the name of a role that can join with a token.
pub(super) fn parse_role(text: &str) -> Option<Role> {
    JOIN_ROLES.into_iter().find(|role| role.as_str() == text)
}

// === impl JoinTokens ===

impl JoinTokens {
    /// Whether `secret` is a valid token for `role`. The comparison takes constant time.
    pub(super) fn verify(&self, role: Role, secret: &str) -> bool {
        let candidates = self.0.iter().filter(|(token_role, _)| *token_role == role);
        candidates.fold(false, |matched, (_, token)| matched | constant_time_eq(token.as_bytes(), secret.as_bytes()))
    }
}

impl FromStr for JoinTokens {
    type Err = ParseTokenError;

    /// Parses one token per line, skipping blank lines and lines that start with `#`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let lines = text.lines().map(str::trim).enumerate();
        let tokens = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(|(index, line)| {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words[..] {
                [role_name, secret] if secret.len() >= MIN_SECRET_LEN => {
                    parse_role(role_name).map(|role| (role, secret.to_owned()))
                }
                _ => None,
            }
            .ok_or(ParseTokenError(index + 1))
        });
        Ok(JoinTokens(tokens.collect::<Result<_, _>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "0123456789abcdef";
    const SECOND: &str = "fedcba9876543210";

    #[test]
    fn token_is_valid_only_for_its_role() {
        let text = format!(
            "# both are good until all nodes have the second\nnode {FIRST}\nnode  {SECOND}\n\nrouter 16-characters-it-has\n"
        );
        let tokens: JoinTokens = text.parse().unwrap();
        assert!(tokens.verify(Role::Node, FIRST) && tokens.verify(Role::Node, SECOND));
        assert!(!tokens.verify(Role::Router, FIRST) && tokens.verify(Role::Router, "16-characters-it-has"));
        for wrong in ["", "0123456789abcde", "0123456789abcdeg"] {
            assert!(!tokens.verify(Role::Node, wrong), "{wrong}");
        }
        assert!(!JoinTokens::default().verify(Role::Node, ""));
    }

    #[test]
    fn parse_error_has_line_number_but_no_secret() {
        for malformed in ["meta 0123456789abcdef", "node short", "0123456789abcdef", "node 0123456789abcdef more"] {
            let error = format!("router {FIRST}\n{malformed}\n").parse::<JoinTokens>().err().unwrap();
            assert_eq!(error, ParseTokenError(2));
            assert!(!error.to_string().contains("0123"), "{error}");
        }
    }
}
