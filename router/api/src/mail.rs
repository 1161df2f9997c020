//! Email to one person, through the mail server of the alerts.

use futures::future::BoxFuture;

pub trait Mailer: Send + Sync {
    fn is_set_up(&self) -> bool;

    /// The address that links start with, if it is known.
    fn console_url(&self) -> Option<String>;

    /// The error is a sentence for an admin.
    fn send(&self, address: String, subject: &'static str, text: String) -> BoxFuture<'static, Result<(), String>>;
}
