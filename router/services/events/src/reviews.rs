//! Ambiguous SMS replies that a person must review. Each is stored as a suppression with the origin `company`, which
//! blocks calls but, unlike a consumer's opt-out, revokes no exemption.

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::optouts::suppression::{Origin, REVIEW_REASON};
use dnc_optouts::suppress::{self, Addition, Removal, SearchRequest, Suppressions};
use dnc_proto::v1;

use crate::Error;

/// The `reason` of an opt-out that arrived as a text message.
pub const TEXT_OPT_OUT_REASON: &str = "asked by text message";
/// Once a number has this many entries, its next ambiguous reply counts as an opt-out, because a shard limits the
/// entries per number.
const MAX_ENTRIES_PER_NUMBER: usize = 16;

/// Adds, lists and resolves reviews.
#[derive(Clone)]
pub struct Reviews(Suppressions);

fn is_review(entry: &v1::Suppression) -> bool {
    entry.reason == REVIEW_REASON && entry.origin == Origin::Company.as_str()
}

impl Reviews {
    /// Creates the service, which stores reviews as entries in `suppressions`.
    pub fn new(suppressions: Suppressions) -> Self {
        Self(suppressions)
    }

    /// Blocks a number until its reply, which may be an opt-out, has been reviewed.
    pub(crate) async fn add(&self, tenant: TenantId, opt_out: Addition) -> Result<(), suppress::Error> {
        let entries = self.entries_for_number(tenant, &opt_out.phone_number).await?;
        let has_opted_out =
            |entry: &v1::Suppression| entry.reason == TEXT_OPT_OUT_REASON && entry.scope == opt_out.scope;
        if entries.len() < MAX_ENTRIES_PER_NUMBER {
            let (reason, origin) = (REVIEW_REASON.into(), Origin::Company.as_str().into());
            self.0.add(tenant, Addition { reason, origin, ..opt_out }).await?;
        } else if !entries.iter().any(has_opted_out) {
            self.0.add(tenant, opt_out).await?;
        }
        Ok(())
    }

    /// Returns a page of pending reviews, oldest first.
    pub async fn list(&self, tenant: TenantId, request: v1::ListReviewsRequest) -> Result<v1::Reviews, Error> {
        let query = SearchRequest {
            reason: REVIEW_REASON.into(),
            limit: request.limit,
            cursor: request.cursor,
            ..SearchRequest::default()
        };
        let page = self.0.search(tenant, &query).await?;
        let to_review = |entry: v1::Suppression| v1::Review {
            review_id: entry.suppression_id,
            phone_number: entry.phone_number,
            text: entry.notes,
            received_at: entry.added_at,
            source: entry.source,
            scope: entry.scope,
        };
        Ok(v1::Reviews {
            reviews: page.suppressions.into_iter().filter(is_review).map(to_review).collect(),
            cursor: page.cursor,
        })
    }

    /// Confirms or dismisses pending reviews. A confirmed reply is stored as an opt-out before its review entry is
    /// removed, so a retry is safe.
    pub async fn resolve(
        &self,
        tenant: TenantId,
        request: v1::ResolveReviewsRequest,
        is_opt_out: bool,
    ) -> Result<v1::ResolvedReviews, Error> {
        let v1::ResolveReviewsRequest { phone_number, review_ids, reviewed_by } = request;
        InvalidField::require("reviewed_by", &reviewed_by, MAX_ID_BYTES)?;
        let phone_number = suppress::parse_number(&phone_number)?.to_string();
        let ids = review_ids
            .iter()
            .map(|id| suppress::request_id_or_new(id).map(|id| id.to_string()))
            .collect::<Result<Vec<_>, _>>()?;
        let mut pending = self.entries_for_number(tenant, &phone_number).await?;
        pending.retain(|entry| is_review(entry) && (ids.is_empty() || ids.contains(&entry.suppression_id)));
        match pending.len() {
            0 => return Err(Error::ReviewNotFound),
            count @ 2.. if ids.is_empty() && !is_opt_out => {
                return Err(InvalidField::new(
                    "review_ids",
                    format!("is required, because this number has {count} replies waiting"),
                )
                .into());
            }
            _ => {}
        }
        for entry in &pending {
            if is_opt_out {
                self.0.add(tenant, confirmed_opt_out(entry, &reviewed_by)?).await?;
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
        Ok(v1::ResolvedReviews { phone_number, resolved: u32::try_from(pending.len()).unwrap_or(u32::MAX) })
    }

    async fn entries_for_number(
        &self,
        tenant: TenantId,
        number: &str,
    ) -> Result<Vec<v1::Suppression>, suppress::Error> {
        let query = SearchRequest { number: number.into(), limit: 1_000, ..SearchRequest::default() };
        Ok(self.0.search(tenant, &query).await?.suppressions)
    }
}

/// Builds the consumer opt-out for a confirmed review.
fn confirmed_opt_out(entry: &v1::Suppression, reviewed_by: &str) -> Result<Addition, InvalidField> {
    Ok(Addition {
        request_id: suppress::request_id_or_new(&entry.suppression_id)?.namespaced(b"confirmed").to_string(),
        phone_number: entry.phone_number.clone(),
        registry: entry.registry.clone(),
        reason: TEXT_OPT_OUT_REASON.into(),
        added_by: reviewed_by.into(),
        source: entry.source.clone(),
        notes: entry.notes.clone(),
        scope: entry.scope.clone(),
        requested_at: if entry.requested_at.is_empty() { &entry.added_at } else { &entry.requested_at }.clone(),
        ..Addition::default()
    })
}
