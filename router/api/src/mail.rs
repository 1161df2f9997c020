//! Email to one person, through the mail server of the alerts.

use futures::future::BoxFuture;

pub trait Mailer: Send + Sync {
    /// The address that links in a message start with. `None` unless email is set up.
    fn console_url(&self) -> Option<String>;

    /// The error is a sentence for an admin.
    fn send(&self, address: String, subject: &'static str, text: String) -> BoxFuture<'static, Result<(), String>>;
}
