//! Makes the records of one number unreadable, by replacing the keys of their blocks. The log says so first.

use dnc_core::catalog::Change;
use dnc_core::ids::TenantId;
use dnc_proof::block::Key;
use dnc_proof::entry::Statement;
use dnc_proto::v1;
use dnc_read::{actor, clock, decide};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::civil::Date;
use tokio::time::Instant;

use crate::archive::name::BlockName;
use crate::archive::{Archive, Log, Retention};
use crate::search::CATCH_UP;
use crate::{Audit, Error, LONG, filter, words};

/// Blocks that are read at a time.
const AT_ONCE: usize = 8;

/// A block with records of the number.
struct Found {
    name: BlockName,
    generations: Vec<u32>,
    /// What opens all others, and how many records are erased by it: now, and in all.
    key: Key,
    records: usize,
    erased: usize,
}

// === impl Audit ===

impl Audit {
    /// Erases a tenant's records of a number, or counts them.
    pub async fn erase(&self, tenant: TenantId, asked: v1::EraseAuditRequest) -> Result<v1::EraseAuditResponse, Error> {
        let number = filter::number("phone_number", &asked.phone_number)?;
        let day = |field, text: &str, open| if text.is_empty() { Ok(open) } else { filter::date(field, text) };
        let days = day("first_day", &asked.first_day, Date::MIN)?..=day("last_day", &asked.last_day, Date::MAX)?;
        let archive = &self.archiver()?.archive;
        let work = async {
            let folder = words::folder(&self.cluster.known().catalog, Some(tenant))?;
            self.refuse_held(&folder).await?;
            let (log, false) = self.read(&folder, "erase", Instant::now() + 4 * CATCH_UP).await? else {
                return Err(Error::Behind);
            };
            let mut done = v1::EraseAuditResponse { dry_run: asked.dry_run, ..v1::EraseAuditResponse::default() };
            for day in archive.days(&folder).await?.into_iter().filter(|day| days.contains(day)) {
                // Also those that are not in the log: a router that died may have left one.
                let blocks = archive.blocks(&folder, day).await?.into_iter();
                let looked = blocks.map(|(name, generations)| find(archive, name, generations, number, asked.dry_run));
                let mut looked = stream::iter(looked.collect::<Vec<_>>()).buffered(AT_ONCE);
                while let Some(found) = looked.try_next().await? {
                    let Some(found) = found else { continue };
                    let is_logged = is_in(&log, &found.name).await?;
                    if is_logged {
                        (done.records, done.blocks) = (done.records + found.records as u64, done.blocks + 1);
                    }
                    if !asked.dry_run {
                        self.replace(found, is_logged).await?;
                    }
                }
            }
            Ok(done)
        };
        self.bounded(LONG, work).await
    }

    /// Through the meta group's log: a router that is behind must not miss a hold.
    async fn refuse_held(&self, folder: &str) -> Result<(), Error> {
        let (_, known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
        if Retention::of(&known.catalog, folder, clock::today()).is_held() { Err(Error::Held) } else { Ok(()) }
    }

    async fn replace(&self, found: Found, is_logged: bool) -> Result<(), Error> {
        let (archiver, Found { name, generations, key, erased, .. }) = (self.archiver()?, found);
        let keys = &archiver.archive.keys;
        if is_logged {
            self.refuse_held(&name.shelf.tenant).await?;
            let said = Statement::Erased { block: name.index, records: erased as u64, by: actor::current().key };
            archiver.say(vec![said]).await?;
        }
        let next = generations.last().map_or(0, |last| last + 1);
        if !keys.create_key(&name, next, &key).await? {
            return Err(Error::Overtaken);
        }
        // Others may have gone past this generation meanwhile, and deleted it: then this one has brought their person back.
        let now = keys.of_day(&name.shelf.tenant, name.shelf.day).await?.remove(&name).unwrap_or_default();
        delete_earlier(&archiver.archive, &name, &now).await?;
        if now.last() == Some(&next) { Ok(()) } else { Err(Error::Overtaken) }
    }
}

async fn is_in(log: &Log, name: &BlockName) -> Result<bool, Error> {
    Ok(log.leaf(name.index).await?.is_some_and(|leaf| name.is_of(&leaf)))
}

/// Looks for a number in a block.
async fn find(
    archive: &Archive,
    name: BlockName,
    generations: Vec<u32>,
    number: u64,
    dry_run: bool,
) -> Result<Option<Found>, Error> {
    let Some(generation) = generations.last() else { return Ok(None) };
    if !dry_run {
        // An erasure that was broken off has left them.
        delete_earlier(archive, &name, &generations).await?;
    }
    let Some(block) = archive.open(&name, *generation, Some(number)).await? else { return Ok(None) };
    let found = tokio::task::spawn_blocking(move || {
        let (key, erased) = block.without(number);
        Found { name, generations, key, records: erased - block.erased(), erased }
    });
    Ok(Some(found.await?))
}

async fn delete_earlier(archive: &Archive, name: &BlockName, generations: &[u32]) -> Result<(), Error> {
    for generation in generations.iter().rev().skip(1) {
        archive.keys.place.delete(&name.key_path(*generation)).await?;
    }
    Ok(())
}
