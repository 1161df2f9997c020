//! Why an operation on lead lists failed.

use dnc_core::base::failure::Failure;

use super::index::{MAX_LISTS, MAX_NUMBERS};

#[derive(Debug, thiserror::Error, Failure)]
pub enum LeadListError {
    /// Reference: No lead list in use has this ID.
    #[error("no lead list in use has this ID")]
    #[failure(kind = NotFound, code = "lead_list_not_found")]
    UnknownList,
    /// Reference: The tenant has no lead list in use; mark a scrub as in use first.
    #[error("no lead list is in use; mark a scrub as in use first")]
    #[failure(kind = Precondition, code = "no_lead_lists")]
    NoLists,
    /// Reference: No recent download of newly blocked numbers has this ID; download them again, and confirm that file.
    #[error("no recent download has this ID; download the newly blocked numbers again, and confirm that file")]
    #[failure(kind = NotFound, code = "lead_download_not_found")]
    UnknownDownload,
    /// Reference: The scrub's clean numbers are not stored; scrub the file again, and mark the new scrub as in use.
    #[error(
        "the clean numbers of this scrub are not stored: it ran on the command line, has more than 2,000,000 of them, or \
         its results expired or were erased; scrub the file again"
    )]
    #[failure(kind = Precondition, code = "clean_numbers_not_kept")]
    NumbersNotKept,
    /// Reference: The scrub has no clean number, so there is nothing to check again.
    #[error("this scrub has no clean number")]
    #[failure(kind = Precondition, code = "no_clean_numbers")]
    Empty,
    /// Reference: The tenant has reached its limit on lead lists in use, or on their numbers; end those that you no
    /// longer call.
    #[error(
        "at most {MAX_LISTS} lead lists with {} numbers together can be in use; end those that you no longer call",
        dnc_core::base::digits::thousands(MAX_NUMBERS)
    )]
    #[failure(kind = Precondition, code = "too_many_lead_lists")]
    Full,
    /// Reference: The stored numbers of a lead list are gone; scrub its leads again, replace them in
    /// the dialer with the new clean file, and end the old list.
    #[error(
        "the stored numbers of a lead list are gone; scrub its leads again, replace them in your dialer with the new clean \
         file, mark that scrub as in use, and then stop using the old list"
    )]
    #[failure(kind = Precondition, code = "lead_list_lost")]
    Lost,
    #[error("some numbers could not be checked, because part of the service is unavailable; try again")]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    Unavailable,
    /// Reference: Other requests are working on the tenant's lead lists; try again.
    #[error("other requests are working on the lead lists; try again")]
    #[failure(kind = Unavailable, code = "lead_lists_busy")]
    Busy,
    #[error("the index of the lead lists cannot be read")]
    #[failure(kind = Internal, code = "internal")]
    Corrupt,
}

dnc_api::from_failures!(LeadListError);
