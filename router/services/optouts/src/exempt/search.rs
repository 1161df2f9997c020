//! Paginated search of exemptions, ordered by phone number.

use dnc_cluster::can_serve;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::shard::query::{ExemptionSearch, MAX_PAGE_SIZE};
use dnc_proto::v1::{SearchExemptionsRequest, SearchExemptionsResponse};

use super::{Exemptions, exemption_to_proto, parse_basis};
use crate::suppress::page::{PageRequest, shards_for_range};
use crate::suppress::prefix::{self, NumberRange};
use crate::suppress::{Error, parse_number};

// === impl Exemptions ===

impl Exemptions {
    /// Returns one page of the tenant's exemptions that match the request. Its `ground` is the basis, and `ended`
    /// selects revoked and expired exemptions instead of active ones.
    pub async fn search(
        &self,
        tenant: TenantId,
        request: &SearchExemptionsRequest,
    ) -> Result<SearchExemptionsResponse, Error> {
        let page = PageRequest::new(request.limit, &request.cursor, self.timeout)?;
        InvalidField::check_len("source", &request.source, MAX_TEXT_BYTES)?;
        let basis = if request.ground.is_empty() { None } else { Some(parse_basis(&request.ground)?) };
        let source = Some(request.source.clone()).filter(|source| !source.is_empty());
        let snapshot = self.cluster.snapshot();
        if !can_serve(&snapshot.catalog) {
            return Err(Error::NotReady);
        }
        let shard_count = snapshot.catalog.shard_map.shards();
        let searches: Vec<_> = number_ranges(request)?
            .into_iter()
            .map(|(first, last)| {
                let (source, revoked) = (source.clone(), request.ended);
                let search =
                    ExemptionSearch { tenant, first, last, source, basis, revoked, after: None, limit: MAX_PAGE_SIZE };
                (search, shards_for_range(first, last, shard_count))
            })
            .collect();
        let criteria: Vec<_> = searches.iter().map(|(search, _)| search.clone()).collect();
        let (entries, cursor) = page.fetch(&self.cluster, &criteria, searches).await?;
        let exemptions =
            entries.into_iter().map(|entry| exemption_to_proto(entry.number, entry.exemption, entry.removal)).collect();
        Ok(SearchExemptionsResponse { exemptions, cursor })
    }
}

/// Returns the ranges of numbers selected by the request's `number` or `prefix`.
fn number_ranges(request: &SearchExemptionsRequest) -> Result<Vec<NumberRange>, InvalidField> {
    match (request.number.as_str(), request.prefix.as_str()) {
        ("", "") => Ok(vec![(0, u64::MAX)]),
        ("", prefix) => prefix::ranges(prefix),
        (text, "") => {
            let number = parse_number(text).map_err(|error| InvalidField::new("number", error.detail))?.to_u64();
            Ok(vec![(number, number)])
        }
        _ => Err(InvalidField::new("search", "specify number or prefix, not both")),
    }
}
