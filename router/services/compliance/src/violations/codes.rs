//! The types of violation, and the causes of an undetermined call.

/// Declares an enum with an API name, a label and an explanation for each variant, and a set of its values.
macro_rules! codes {
    ($(#[$doc:meta])* $name:ident, $set:ident { $($variant:ident = $code:literal, $label:literal, $explanation:literal;)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        pub enum $name { $($variant),+ }

        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        pub struct $set(pub(super) u32);

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            pub fn parse(code: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.as_str() == code)
            }

            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $code),+ }
            }

            pub fn label(self) -> &'static str {
                match self { $(Self::$variant => $label),+ }
            }

            /// A clause about the call.
            pub fn explanation(self) -> &'static str {
                match self { $(Self::$variant => $explanation),+ }
            }
        }

        impl $set {
            pub fn insert(&mut self, value: $name) {
                self.0 |= 1 << value as u32;
            }

            pub fn first(self) -> Option<$name> {
                $name::ALL.get(self.0.trailing_zeros() as usize).copied()
            }

            pub fn codes(self) -> Vec<String> {
                self.iter().map(|value| value.as_str().into()).collect()
            }

            pub fn iter(self) -> impl Iterator<Item = $name> {
                $name::ALL.iter().copied().filter(move |value| self.0 >> *value as u32 & 1 == 1)
            }
        }
    };
}

codes! {
    /// Why a call is a violation. The worst comes first.
    ViolationKind, ViolationKinds {
        OptedOut = "opted_out", "Called after an opt-out", "the number was on the internal DNC list at the time of the call";
        AfterRequest = "after_request", "Called after a request that was not entered yet", "an opt-out of the number had been requested, and had not been entered yet";
        Listed = "listed", "On a DNC list", "the number was LISTED when it was checked, or at the time of the call";
        NoConsent = "no_consent", "No consent", "the company enforces consent, and the consent on record was not enough for this kind of call";
        OutsideHours = "outside_hours", "Outside calling hours", "the calling hours, which the company enforces, did not allow the call";
        StateRules = "state_rules", "Against a state rule", "the company enforces state rules, and the state did not recognize the business relationship";
        AttemptLimit = "attempt_limit", "Over an attempt limit", "the company enforces attempt limits, and the number had already been called as often as one allows";
        Unknown = "unknown", "Could not be verified", "the number could not be verified when it was checked, or at the time of the call";
        Stale = "stale", "A list or exemption had expired", "a list or exemption that was relied on had expired by the time of the call";
        Unchecked = "unchecked", "Not scrubbed before the call", "the number was not checked with this system, for the call's brand and campaign, in the 31 days before the call";
    }
}

codes! {
    /// Why it is not known whether a call was allowed.
    UndeterminedCause, UndeterminedCauses {
        ListDeleted = "list_deleted", "The list of that time is no longer stored", "a list version in force at that time had been deleted when the call was reported";
        BeforeHistory = "before_history", "The settings of that time are not on record", "the system has no record of the lists and settings of that time";
        Unavailable = "unavailable", "A server was unavailable", "a part of the system was unavailable when the call was reported";
        NotRecorded = "not_recorded", "Reported before verdicts were stored", "the call was reported to a release that stored no verdict";
        WrongClock = "wrong_clock", "The clock was wrong", "an opt-out or exemption of the number was changed while the system's clock was ahead";
        SameSecond = "same_second", "Its status changed in the same second", "the number's status changed within the second of the call, whose time has no milliseconds";
        SameMinute = "same_minute", "The time has no seconds", "the number was checked, or its status changed, within the minute of the call, whose time has no seconds";
        RequestTime = "request_time", "Opted out that day, at an unknown time", "the consumer asked not to be called on the day or in the minute of the call, and the exact time of that request is not known";
        RequestDate = "request_date", "Its opt-out was imported without a clear date", "an opt-out of the number was imported later, from a file that gave no date for the request, or conflicting ones";
        ReplyInReview = "reply_in_review", "An earlier text reply needs review", "a reply that the consumer sent before the call arrived later, and has not been reviewed";
        RequestNotEntered = "request_not_entered", "Marked do-not-call earlier, with no opt-out dated by then", "an earlier call's disposition, a customer file or a lead file says not to call, but no opt-out was entered for that request";
        ConsentWithdrawn = "consent_withdrawn", "Consent may have been withdrawn", "the call relied on a consent whose withdrawal was entered only later, and may predate the call";
        ExemptionUndone = "exemption_undone", "The import of its exemption was undone", "the call relied on a consent or business relationship whose import was later undone as a mistake";
        WrongNumber = "wrong_number", "Marked as a wrong number earlier", "the call relied on a consent or business relationship, although an earlier call was marked as a wrong number";
        Brand = "brand", "Brand missing or in conflict", "the result depends on the call's brand, which is missing or in conflict";
        Campaign = "campaign", "Campaign missing or in conflict", "the result depends on the call's campaign, which is missing or in conflict";
        OtherCampaign = "other_campaign", "Opted out of another campaign", "the consumer had opted out of another campaign, which FCC rules apply to all of a seller's marketing";
        Technology = "technology", "Dialing technology missing or in conflict", "the result depends on the call's technology (manual, autodialer or prerecorded), which is missing or in conflict";
        Purpose = "purpose", "Purpose missing or in conflict", "the result depends on the call's purpose (marketing or informational), which is missing or in conflict";
        Channel = "channel", "Not known whether it was a call or a text", "the result depends on the call's channel (voice or text), which is missing or in conflict";
        Address = "address", "State or time zone missing or in conflict", "the result depends on the called party's state or time zone, which was not reported with the call or is in conflict";
        LineType = "line_type", "Not known whether it is a cell phone", "the result depends on the line type (wireless or landline), which is not known";
        StateList = "state_list", "A state's list or rule was not checked", "a state's own list was not checked, or the rules of a state where the called party may be forbid the call";
        CallId = "call_id", "Call ID missing", "the number had several checks with different results, and the call has no call ID to identify its own";
        CheckAfterStart = "check_after_start", "Checked just after the call started", "a check that may be its own is dated up to a minute after the call's start, so a clock may be off, or the check ran during call setup";
        AttemptCount = "attempt_count", "May be over an attempt limit", "the call may have exceeded an attempt limit, which depends on calls that were not reported, not read or possibly reported twice, or on a missing brand, campaign, purpose or state";
        Reassigned = "reassigned", "The number may have changed hands", "the call relied on a consent or business relationship, and an answer that was imported afterward shows that the number was, or may have been, disconnected before the call";
        ChecksExpired = "checks_expired", "The scrubs of that time were deleted", "checks from the 31 days before the call are past their retention period";
        CheckNotLogged = "check_not_logged", "The audit log lacks scrubs of that time", "no valid check is on record, but the audit log does not have all checks of the 31 days before the call";
    }
}
