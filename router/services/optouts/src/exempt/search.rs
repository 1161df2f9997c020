//! Finds exemptions in the order of their numbers, a page at a time.

use dnc_cluster::can_answer;
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_core::query::{ExemptionSearch, MAX_PAGE};
use dnc_core::suppression::MAX_TEXT;
use dnc_proto::v1::{SearchExemptionsRequest, SearchExemptionsResponse};

use super::{Exemptions, ground, shown};
use crate::suppress::page::{PageRequest, shards_of};
use crate::suppress::prefix::{self, Range};
use crate::suppress::{Error, number};

// === impl Exemptions ===

impl Exemptions {
    /// A page of what is to be found.
    pub async fn search(
        &self,
        tenant: TenantId,
        question: &SearchExemptionsRequest,
    ) -> Result<SearchExemptionsResponse, Error> {
        let asked = PageRequest::new(question.limit, &question.cursor, self.limit)?;
        Invalid::limit("source", &question.source, MAX_TEXT)?;
        let ground = if question.ground.is_empty() { None } else { Some(ground(&question.ground)?) };
        let source = Some(question.source.clone()).filter(|source| !source.is_empty());
        let known = self.cluster.known();
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        let count = known.catalog.shard_map.shards();
        let searches: Vec<_> = ranges(question)?
            .into_iter()
            .map(|(first, last)| {
                let (source, ended) = (source.clone(), question.ended);
                let search =
                    ExemptionSearch { tenant, first, last, source, ground, ended, after: None, limit: MAX_PAGE };
                (search, shards_of(first, last, count))
            })
            .collect();
        let about: Vec<_> = searches.iter().map(|(search, _)| search.clone()).collect();
        let (found, cursor) = asked.find(&self.cluster, &about, searches).await?;
        let exemptions = found.into_iter().map(|one| shown(one.number, one.exemption, one.removal)).collect();
        Ok(SearchExemptionsResponse { exemptions, cursor })
    }
}

/// The numbers that are asked for.
fn ranges(question: &SearchExemptionsRequest) -> Result<Vec<Range>, Invalid> {
    match (question.number.as_str(), question.prefix.as_str()) {
        ("", "") => Ok(vec![(0, u64::MAX)]),
        ("", prefix) => prefix::ranges(prefix),
        (text, "") => {
            let number = number(text).map_err(|why| Invalid::new("number", why.detail))?.to_u64();
            Ok(vec![(number, number)])
        }
        _ => Err(Invalid::new("search", "specify number or prefix, not both")),
    }
}
