//! Text replies that a person must review. Each is an opt-out of the company, which blocks calls and ends no exemption.

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::suppression::{Origin, REVIEW_REASON};
use dnc_optouts::suppress::{self, Addition, Question, Removal, Suppressions};
use dnc_proto::v1;

use crate::Error;

/// The reason of an opt-out that came as a text message.
pub const BY_TEXT: &str = "asked by text message";
/// When a number has this many entries, its next doubtful reply counts as an opt-out: a shard stores only so many for one number.
const MAX_ENTRIES: usize = 16;

/// Adds, lists and resolves reviews.
#[derive(Clone)]
pub struct Reviews(Suppressions);

fn is_review(entry: &v1::Suppression) -> bool {
    entry.reason == REVIEW_REASON && entry.origin == Origin::Company.as_str()
}

impl Reviews {
    /// Keeps them among these opt-outs.
    pub fn new(suppressions: Suppressions) -> Self {
        Self(suppressions)
    }

    /// Blocks a number for the opt-out that a reply may be.
    pub(crate) async fn add(&self, tenant: TenantId, opt_out: Addition) -> Result<(), suppress::Error> {
        let entries = self.of_number(tenant, &opt_out.phone_number).await?;
        let has_opted_out = |entry: &v1::Suppression| entry.reason == BY_TEXT && entry.scope == opt_out.scope;
        if entries.len() < MAX_ENTRIES {
            let (reason, origin) = (REVIEW_REASON.into(), Origin::Company.as_str().into());
            self.0.add(tenant, Addition { reason, origin, ..opt_out }).await?;
        } else if !entries.iter().any(has_opted_out) {
            self.0.add(tenant, opt_out).await?;
        }
        Ok(())
    }

    /// A page of the replies that wait, oldest first.
    pub async fn list(&self, tenant: TenantId, request: v1::ListReviewsRequest) -> Result<v1::Reviews, Error> {
        let question = Question {
            reason: REVIEW_REASON.into(),
            limit: request.limit,
            cursor: request.cursor,
            ..Question::default()
        };
        let page = self.0.search(tenant, &question).await?;
        let shown = |entry: v1::Suppression| v1::Review {
            review_id: entry.suppression_id,
            phone_number: entry.phone_number,
            text: entry.notes,
            received_at: entry.added_at,
            source: entry.source,
            scope: entry.scope,
        };
        Ok(v1::Reviews {
            reviews: page.suppressions.into_iter().filter(is_review).map(shown).collect(),
            cursor: page.cursor,
        })
    }

    /// Confirms or dismisses replies. A confirmed one is an opt-out before its block is lifted, so a retry is safe.
    pub async fn resolve(
        &self,
        tenant: TenantId,
        request: v1::ResolveReviewsRequest,
        is_opt_out: bool,
    ) -> Result<v1::ResolvedReviews, Error> {
        let v1::ResolveReviewsRequest { phone_number, review_ids, reviewed_by } = request;
        Invalid::require("reviewed_by", &reviewed_by, MAX_ID_BYTES)?;
        let phone_number = suppress::number(&phone_number)?.to_string();
        let ids = review_ids
            .iter()
            .map(|id| suppress::request_id(id).map(|id| id.to_string()))
            .collect::<Result<Vec<_>, _>>()?;
        let mut waiting = self.of_number(tenant, &phone_number).await?;
        waiting.retain(|entry| is_review(entry) && (ids.is_empty() || ids.contains(&entry.suppression_id)));
        match waiting.len() {
            0 => return Err(Error::NoReview),
            count @ 2.. if ids.is_empty() && !is_opt_out => {
                return Err(Invalid::new(
                    "review_ids",
                    format!("is required, because this number has {count} replies waiting"),
                )
                .into());
            }
            _ => {}
        }
        for entry in &waiting {
            if is_opt_out {
                self.0.add(tenant, confirmed(entry, &reviewed_by)?).await?;
            }
            let removal = Removal {
                phone_number: phone_number.clone(),
                registry: entry.registry.clone(),
                reason: if is_opt_out { "reviewed: confirmed as an opt-out" } else { "reviewed: not an opt-out" }
                    .into(),
                removed_by: reviewed_by.clone(),
                entry_ids: vec![entry.suppression_id.clone()],
                ..Removal::default()
            };
            self.0.remove(tenant, removal).await?;
        }
        Ok(v1::ResolvedReviews { phone_number, resolved: u32::try_from(waiting.len()).unwrap_or(u32::MAX) })
    }

    async fn of_number(&self, tenant: TenantId, number: &str) -> Result<Vec<v1::Suppression>, suppress::Error> {
        let question = Question { number: number.into(), limit: 1_000, ..Question::default() };
        Ok(self.0.search(tenant, &question).await?.suppressions)
    }
}

/// The consumer's opt-out that a reply is.
fn confirmed(entry: &v1::Suppression, reviewed_by: &str) -> Result<Addition, Invalid> {
    Ok(Addition {
        request_id: suppress::request_id(&entry.suppression_id)?.within(b"confirmed").to_string(),
        phone_number: entry.phone_number.clone(),
        registry: entry.registry.clone(),
        reason: BY_TEXT.into(),
        added_by: reviewed_by.into(),
        source: entry.source.clone(),
        notes: entry.notes.clone(),
        scope: entry.scope.clone(),
        requested_at: entry.added_at.clone(),
        ..Addition::default()
    })
}
