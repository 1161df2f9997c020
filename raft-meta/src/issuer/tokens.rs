//! Join tokens: secrets by which a process without a certificate shows that it belongs to the cluster, one or several for each role.

use std::str::FromStr;

use dnc_core::access::is_same;
use dnc_tls::Role;

/// The roles that can join. Voters have the CA, and operators are people.
const ROLES: [Role; 2] = [Role::Node, Role::Router];
/// What is shorter could be guessed.
const SHORTEST: usize = 16;

/// All that are good.
#[derive(Default)]
pub(super) struct Tokens(Vec<(Role, String)>);

/// A line that holds no join token. It is not shown, for it may hold half of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {0} is not a join token: expected `node SECRET` or `router SECRET`, with a secret of at least \
     {SHORTEST} characters"
)]
pub struct BadToken(usize);

/// A role that can join.
pub(super) fn role(text: &str) -> Option<Role> {
    ROLES.into_iter().find(|role| role.word() == text)
}

// === impl Tokens ===

impl Tokens {
    /// Whether this is one of a role. It takes the same time whichever it is like.
    pub(super) fn hold(&self, role: Role, secret: &str) -> bool {
        let ours = self.0.iter().filter(|(of, _)| *of == role);
        ours.fold(false, |found, (_, known)| found | is_same(known.as_bytes(), secret.as_bytes()))
    }
}

impl FromStr for Tokens {
    type Err = BadToken;

    /// Reads one from each line. Empty lines, and those that begin with `#`, hold none.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let lines = text.lines().map(str::trim).enumerate();
        let tokens = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(|(at, line)| {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words[..] {
                [of, secret] if secret.len() >= SHORTEST => role(of).map(|role| (role, secret.to_owned())),
                _ => None,
            }
            .ok_or(BadToken(at + 1))
        });
        Ok(Tokens(tokens.collect::<Result<_, _>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "0123456789abcdef";
    const SECOND: &str = "fedcba9876543210";

    #[test]
    fn each_token_of_a_role_is_good_for_that_role_alone() {
        let text = format!(
            "# both are good until all nodes have the second\nnode {FIRST}\nnode  {SECOND}\n\nrouter 16-characters-it-has\n"
        );
        let tokens: Tokens = text.parse().unwrap();
        assert!(tokens.hold(Role::Node, FIRST) && tokens.hold(Role::Node, SECOND));
        assert!(!tokens.hold(Role::Router, FIRST) && tokens.hold(Role::Router, "16-characters-it-has"));
        for wrong in ["", "0123456789abcde", "0123456789abcdeg"] {
            assert!(!tokens.hold(Role::Node, wrong), "{wrong}");
        }
        assert!(!Tokens::default().hold(Role::Node, ""));
    }

    #[test]
    fn a_line_that_holds_no_token_is_named_and_not_shown() {
        for bad in ["meta 0123456789abcdef", "node short", "0123456789abcdef", "node 0123456789abcdef more"] {
            let why = format!("router {FIRST}\n{bad}\n").parse::<Tokens>().err().unwrap();
            assert_eq!(why, BadToken(2));
            assert!(!why.to_string().contains("0123"), "{why}");
        }
    }
}
