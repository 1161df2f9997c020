//! The files of newly blocked and of UNKNOWN numbers, and the confirmation that a dialer has one.

use std::fmt::Write;

use dnc_api::{Call, Result};
use dnc_clock::now_ms;
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;

use super::changes::parse_list_id;
use super::{LeadListError, LeadLists};

/// Numbers for a dialer to import.
pub struct LeadFile {
    /// `None` for UNKNOWN numbers, which need no confirmation.
    pub download_id: Option<u64>,
    pub numbers: u64,
    pub text: String,
}

impl LeadLists {
    /// Fails rather than return a file that may lack an opt-out.
    pub(super) async fn download(
        &self,
        call: &Call,
        tenant: TenantId,
        request: &v1::DownloadLeadsRequest,
    ) -> Result<LeadFile> {
        let list = (!request.list.is_empty()).then(|| parse_list_id(&request.list)).transpose()?;
        let turn = self.turn(tenant).await?;
        if let Some(failure) = turn.refresh(&call.pipeline, list).await?.pop() {
            return Err(failure.error);
        }
        let download = turn.change(|transaction| {
            // An empty file would tell a script with the wrong tenant or server that all is well.
            if transaction.index.lists.is_empty() {
                return Err(LeadListError::NoLists.into());
            }
            if request.unknown {
                return Ok((None, transaction.statuses().unknown(list)));
            }
            let numbers = transaction.statuses().blocked(list);
            Ok((Some(transaction.index.add_download(list, numbers.len() as u64, now_ms())), numbers))
        });
        let ((download_id, numbers), _) = download.await?;
        Ok(LeadFile { download_id, numbers: numbers.len() as u64, text: lines(numbers, request.e164) })
    }

    pub(super) async fn confirm(&self, tenant: TenantId, id: &str) -> Result<v1::LeadLists> {
        let (id, turn) = (id.parse().map_err(|_| LeadListError::UnknownDownload)?, self.turn(tenant).await?);
        let confirmation = turn.change(|transaction| {
            let download = transaction.index.confirm_download(id)?;
            if download.numbers > 0 {
                transaction.statuses_mut().confirm(&download);
            }
            Ok(())
        });
        Ok(confirmation.await?.1.to_proto(now_ms()))
    }
}

fn lines(numbers: impl IntoIterator<Item = u64>, is_e164: bool) -> String {
    const NANP: std::ops::Range<u64> = 10_000_000_000..20_000_000_000;
    let mut text = String::new();
    for number in numbers {
        let (prefix, digits) =
            if NANP.contains(&number) && !is_e164 { ("", number - NANP.start) } else { ("+", number) };
        write!(text, "{prefix}{digits}\r\n").expect("writing to a string succeeds");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_north_american_numbers_lose_their_country_code() {
        assert_eq!(lines([12_015_550_100, 6_561_234_567], false), "2015550100\r\n+6561234567\r\n");
        assert_eq!(lines([12_015_550_100], true), "+12015550100\r\n");
    }
}
