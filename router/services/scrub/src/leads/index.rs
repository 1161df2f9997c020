//! The index of a tenant's lead lists: their files, counts, schedule and downloads. It has no phone number. Times are
//! Unix milliseconds.

use dnc_clock::{DAY_MS, HOUR_MS, format_rfc3339};
use dnc_core::base::ids::RequestId;
use dnc_proto::v1;
use serde::{Deserialize, Serialize};

use super::LeadListError;

/// With the limits on texts, the index stays within the size of a history record.
pub const MAX_LISTS: usize = 100;
pub const MAX_NUMBERS: u64 = 5_000_000;
const MAX_NAME_BYTES: usize = 128;
const MAX_SCOPE_BYTES: usize = 32;
const MAX_PROBLEM_BYTES: usize = 200;
const MAX_DOWNLOADS: usize = 100;
/// How long a recheck that failed, or that another router may still run, is not started again.
const RETRY_DELAY_MS: u64 = 120_000;
const OVERDUE_AFTER_MS: u64 = DAY_MS + 2 * HOUR_MS;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    pub lists: Vec<ListEntry>,
    /// The name of the file with the [`Statuses`](super::statuses::Statuses), or empty if there is none yet.
    pub statuses_file: String,
    /// The time at which numbers were last found to be blocked. It increases with each such change, whatever the clock does.
    pub last_block_ms: u64,
    pub first_unconfirmed_ms: Option<u64>,
    /// The counts of distinct numbers in all lists.
    pub newly_blocked: u64,
    pub unknown: u64,
    /// The latest downloads, oldest first.
    pub downloads: Vec<Download>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct ListEntry {
    pub id: RequestId,
    pub file_name: String,
    pub sha256: String,
    #[serde(default)]
    pub scope: ListScope,
    pub since_ms: u64,
    pub numbers_file: String,
    pub counts: ListCounts,
    pub last_check: Option<CompletedCheck>,
    /// When a recheck started that has not succeeded.
    pub attempt_ms: Option<u64>,
    pub fault: Option<Fault>,
}

/// What a list was scrubbed for, shortened for display. Its checks use the facts in its file.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ListScope {
    brand: String,
    campaign: String,
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct ListCounts {
    pub numbers: u64,
    pub newly_blocked: u64,
    pub confirmed: u64,
    pub unknown: u64,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct CompletedCheck {
    pub at_ms: u64,
    pub valid_until_ms: Option<u64>,
    /// A hash of the lists and settings that it used.
    pub inputs: u64,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub enum Fault {
    /// The file of its numbers does not exist.
    Lost,
    Failed(String),
}

/// A file of the numbers that were blocked by `through_ms` and not confirmed.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Download {
    pub id: u64,
    /// `None` stands for all lists.
    pub list: Option<RequestId>,
    pub through_ms: u64,
    pub at_ms: u64,
    pub numbers: u64,
    /// Whether it or a later one with all of its numbers was confirmed.
    pub is_settled: bool,
}

fn shortened(text: &str, max_bytes: usize) -> String {
    text[..text.floor_char_boundary(max_bytes)].replace(char::is_control, " ")
}

impl Fault {
    pub fn failed(message: &str) -> Self {
        Self::Failed(shortened(message, MAX_PROBLEM_BYTES))
    }
}

impl ListScope {
    pub fn new(brand: &str, campaign: &str) -> Self {
        Self { brand: shortened(brand, MAX_SCOPE_BYTES), campaign: shortened(campaign, MAX_SCOPE_BYTES) }
    }
}

impl ListEntry {
    pub fn new(id: RequestId, file_name: &str, sha256: &str, numbers: u64, now_ms: u64) -> Self {
        Self {
            id,
            file_name: shortened(file_name, MAX_NAME_BYTES),
            sha256: sha256.into(),
            scope: ListScope::default(),
            since_ms: now_ms,
            numbers_file: String::new(),
            counts: ListCounts { numbers, ..ListCounts::default() },
            last_check: None,
            attempt_ms: Some(now_ms),
            fault: None,
        }
    }

    /// Whether a recheck should start, given the current hash of the lists and settings.
    pub fn is_due(&self, inputs: u64, now_ms: u64) -> bool {
        if let Some(attempt_ms) = self.attempt_ms {
            let delay_ms = if self.fault == Some(Fault::Lost) { HOUR_MS } else { RETRY_DELAY_MS };
            return now_ms.abs_diff(attempt_ms) >= delay_ms;
        }
        self.last_check.is_none_or(|check| {
            let expiry_ms = check.valid_until_ms.map_or(u64::MAX, |until_ms| until_ms.max(check.at_ms + HOUR_MS));
            self.fault.is_some()
                || check.inputs != inputs
                || now_ms >= expiry_ms
                || now_ms.abs_diff(check.at_ms) >= DAY_MS
        })
    }

    pub fn to_proto(&self, now_ms: u64) -> v1::LeadList {
        let checked_ms = self.last_check.map(|check| check.at_ms);
        let (state, problem) = match (&self.fault, checked_ms) {
            (Some(Fault::Lost), _) => ("lost", LeadListError::Lost.to_string()),
            (Some(Fault::Failed(message)), _) => ("failed", message.clone()),
            (None, None) => ("overdue", "its first check has not finished".into()),
            (None, Some(at_ms)) if now_ms > at_ms + OVERDUE_AFTER_MS => {
                ("overdue", "its daily check has not run".into())
            }
            (None, Some(_)) => ("current", String::new()),
        };
        let ListCounts { numbers, newly_blocked, confirmed, unknown } = self.counts;
        v1::LeadList {
            id: self.id.to_string(),
            file_name: self.file_name.clone(),
            in_use_since: format_rfc3339(self.since_ms),
            state: state.into(),
            problem,
            checked_at: checked_ms.map(format_rfc3339).unwrap_or_default(),
            numbers,
            newly_blocked,
            confirmed,
            unknown,
            brand: self.scope.brand.clone(),
            campaign: self.scope.campaign.clone(),
        }
    }
}

impl Index {
    pub fn list(&self, id: RequestId) -> Result<&ListEntry, LeadListError> {
        self.lists.iter().find(|list| list.id == id).ok_or(LeadListError::UnknownList)
    }

    pub fn list_mut(&mut self, id: RequestId) -> Result<&mut ListEntry, LeadListError> {
        self.lists.iter_mut().find(|list| list.id == id).ok_or(LeadListError::UnknownList)
    }

    /// Fails if `new` does not fit. It replaces a list with the same ID.
    pub fn check_capacity(&self, new: &ListEntry) -> Result<(), LeadListError> {
        let all = self.lists.iter().filter(|list| list.id != new.id).chain([new]);
        let fits = all.clone().count() <= MAX_LISTS && all.map(|list| list.counts.numbers).sum::<u64>() <= MAX_NUMBERS;
        if fits { Ok(()) } else { Err(LeadListError::Full) }
    }

    pub fn files(&self) -> Vec<&str> {
        self.lists.iter().map(|list| list.numbers_file.as_str()).chain([self.statuses_file.as_str()]).collect()
    }

    /// Returns the ID of a download of the currently blocked numbers. Repeating a download gives the same ID.
    pub fn add_download(&mut self, list: Option<RequestId>, numbers: u64, now_ms: u64) -> u64 {
        let through_ms = self.last_block_ms;
        let is_same = |old: &&Download| (old.list, old.through_ms, old.numbers) == (list, through_ms, numbers);
        if let Some(old) = self.downloads.iter().find(is_same) {
            return old.id;
        }
        let id = self.downloads.last().map_or(1, |last| last.id + 1);
        self.downloads.push(Download { id, list, through_ms, at_ms: now_ms, numbers, is_settled: numbers == 0 });
        self.downloads.drain(..self.downloads.len().saturating_sub(MAX_DOWNLOADS));
        id
    }

    /// Marks a download as confirmed, and returns it.
    pub fn confirm_download(&mut self, id: u64) -> Result<Download, LeadListError> {
        let confirmed = self.downloads.iter().find(|it| it.id == id).ok_or(LeadListError::UnknownDownload)?.clone();
        for download in &mut self.downloads {
            let is_covered = confirmed.list.is_none() || confirmed.list == download.list;
            download.is_settled |= is_covered && download.through_ms <= confirmed.through_ms;
        }
        Ok(confirmed)
    }

    pub fn to_proto(&self, now_ms: u64) -> v1::LeadLists {
        let is_open = |download: &&Download| {
            !download.is_settled && self.first_unconfirmed_ms.is_some_and(|first_ms| first_ms <= download.through_ms)
        };
        let download = |download: &Download| v1::LeadDownload {
            id: download.id.to_string(),
            list: download.list.map(|id| id.to_string()).unwrap_or_default(),
            downloaded_at: format_rfc3339(download.at_ms),
            numbers: download.numbers,
        };
        v1::LeadLists {
            lists: self.lists.iter().map(|list| list.to_proto(now_ms)).collect(),
            newly_blocked: self.newly_blocked,
            blocked_since: self.first_unconfirmed_ms.map(format_rfc3339).unwrap_or_default(),
            unknown: self.unknown,
            downloads: self.downloads.iter().rev().filter(is_open).map(download).collect(),
            available: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked_at(at_ms: u64, valid_until_ms: Option<u64>) -> ListEntry {
        let last_check = Some(CompletedCheck { at_ms, valid_until_ms, inputs: 1 });
        ListEntry { last_check, attempt_ms: None, ..ListEntry::new(RequestId(1), "a.csv", "", 1, 0) }
    }

    #[test]
    fn a_list_is_due_daily_after_an_update_and_when_its_check_expires() {
        let list = checked_at(DAY_MS, None);
        assert_eq!([0, DAY_MS, 2 * DAY_MS - 1, 2 * DAY_MS].map(|now| list.is_due(1, now)), [true, false, false, true]);
        assert!(list.is_due(2, DAY_MS));
        let expiring = checked_at(0, Some(3 * HOUR_MS));
        assert_eq!([2, 3].map(|hours| expiring.is_due(1, hours * HOUR_MS)), [false, true]);
        let started = ListEntry { attempt_ms: Some(DAY_MS), ..list };
        assert_eq!([1, RETRY_DELAY_MS].map(|later| started.is_due(2, DAY_MS + later)), [false, true]);
    }

    #[test]
    fn a_list_is_current_only_after_a_recent_check_without_a_fault() {
        let state = |list: ListEntry, now_ms| list.to_proto(now_ms).state;
        assert_eq!(state(checked_at(0, None), DAY_MS), "current");
        assert_eq!(state(checked_at(0, None), 2 * DAY_MS), "overdue");
        assert_eq!(state(ListEntry { last_check: None, ..checked_at(0, None) }, 0), "overdue");
        assert_eq!(state(ListEntry { fault: Some(Fault::failed("no")), ..checked_at(0, None) }, 0), "failed");
    }

    #[test]
    fn the_largest_index_fits_in_a_history_record() {
        let (max, text) = (u64::MAX, "n".repeat(1_000));
        let list = ListEntry {
            numbers_file: format!("{max}.{max:x}"),
            counts: ListCounts { numbers: max, newly_blocked: max, confirmed: max, unknown: max },
            last_check: Some(CompletedCheck { at_ms: max, valid_until_ms: Some(max), inputs: max }),
            fault: Some(Fault::failed(&text)),
            scope: ListScope::new(&text, &text),
            ..ListEntry::new(RequestId(u128::MAX), &text, &text[..64], max, max)
        };
        let mut index = Index { last_block_ms: max, ..Index::default() };
        (0..2 * MAX_DOWNLOADS as u64).for_each(|count| _ = index.add_download(Some(list.id), count, max));
        index.lists = vec![list; MAX_LISTS];
        let text = serde_json::to_string(&index).unwrap();
        assert!(text.len() + 1_000 < dnc_core::shard::job::MAX_JOB_BYTES, "{}", text.len());
        assert!(serde_json::from_str::<Index>(&text).unwrap() == index);
    }
}
