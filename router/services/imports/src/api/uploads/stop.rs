//! The error that stops an upload, with how much was applied before it.

use dnc_optouts::suppress::Error;

/// Adds an upload's progress to the error that stopped it.
pub fn stopped(error: Error, applied: u64, withdrawn: u64) -> Error {
    if applied + withdrawn == 0 {
        return error;
    }
    let imported = applied + if let Error::ImportStopped { imported, .. } = error { imported } else { 0 };
    let withdrawals = if withdrawn > 0 { format!("; {withdrawn} exemptions were withdrawn") } else { String::new() };
    Error::ImportStopped { reason: failure_reason(error) + &withdrawals, imported }
}

/// Returns an error's message without the claim that nothing was changed, because earlier steps may have written data.
pub fn failure_reason(error: Error) -> String {
    match error {
        Error::NotApplied { reason, .. } | Error::ImportStopped { reason, .. } => reason,
        Error::NotReady => "this router has not loaded the catalog yet".into(),
        Error::InvalidItems(item_errors) => format!("a batch has {} invalid items", item_errors.len()),
        Error::OutcomeUnknown { .. } | Error::Unconfirmed => {
            "a batch was not confirmed in time and may have been applied".into()
        }
        other => other.to_string(),
    }
}
