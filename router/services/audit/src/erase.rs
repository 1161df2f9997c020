//! Makes the records of one number unreadable, by replacing the keys of their blocks. The log says so first.

use std::sync::Arc;

use dnc_clock as clock;
use dnc_cluster::shares::Account;
use dnc_cluster::{actor, decide};
use dnc_core::catalog::Change;
use dnc_core::ids::TenantId;
use dnc_proof::block::Key;
use dnc_proof::entry::Statement;
use dnc_proto::v1;
use futures::{StreamExt, stream};
use jiff::civil::Date;
use tokio::time::Instant;

use crate::archive::name::BlockName;
use crate::archive::{Archive, Log, Retention, Scope, keys};
use crate::search::CATCH_UP;
use crate::{Audit, Error, LONG, filter, words};

/// Blocks that are read at a time.
const AT_ONCE: usize = 8;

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
            if archive.keys.place.keeps_versions(keys::SIGNING).await? {
                return Err(Error::Versioned);
            }
            let mut log = self.all_of(&folder).await?;
            let mut done = v1::EraseAuditResponse { dry_run: asked.dry_run, ..v1::EraseAuditResponse::default() };
            for day in archive.days(&folder).await?.into_iter().filter(|day| days.contains(day)) {
                let blocks = archive.blocks(&folder, day).await?;
                if blocks.keys().any(|name| name.index >= log.size()) {
                    // The record of the last read changes the head: what is not in the log after that never will be.
                    log = self.all_of(&folder).await?;
                }
                let open = |(name, generations): (BlockName, Vec<u32>)| async move {
                    let opened = archive.open(&name, *generations.last()?, Some(number)).await;
                    Some((name, generations, opened))
                };
                let mut opened = stream::iter(blocks.into_iter().map(open).collect::<Vec<_>>()).buffered(AT_ONCE);
                while let Some(next) = opened.next().await {
                    let Some((name, generations, opened)) = next else { continue };
                    if !log.has(&name).await? {
                        // A router that died has left it, and nobody needs it.
                        if !asked.dry_run && !matches!(opened, Ok(None)) {
                            archive.delete(&name, &generations).await?;
                        }
                        continue;
                    }
                    let Some(block) = opened? else {
                        // An erasure that was broken off may have left some.
                        delete_earlier(archive, &name, if asked.dry_run { &[] } else { &generations }).await?;
                        continue;
                    };
                    let before = block.erased();
                    let (key, erased) = tokio::task::spawn_blocking(move || block.without(number)).await?;
                    (done.records, done.blocks) = (done.records + (erased - before) as u64, done.blocks + 1);
                    if !asked.dry_run {
                        self.replace(&name, &generations, &key, erased).await?;
                    }
                }
            }
            self.archiver()?.prune_index(&folder).await?;
            // Last, so that one lost block does not keep the others from being erased.
            self.walk(&log, Scope::days(&folder, days.clone(), None)).await?.require_keys().await?;
            Ok(done)
        };
        self.bounded(self.slot(Account::Tenant(tenant))?, LONG, work).await
    }

    /// The log with all that is recorded by now.
    async fn all_of(&self, folder: &str) -> Result<Arc<Log>, Error> {
        let (log, behind) = self.read(folder, "erase", Instant::now() + 4 * CATCH_UP).await?;
        if behind { Err(Error::Behind) } else { Ok(log) }
    }

    /// Through the meta group's log: a router that is behind must not miss a hold.
    async fn refuse_held(&self, folder: &str) -> Result<(), Error> {
        let (_, known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
        if Retention::of(&known.catalog, folder, clock::today()).is_held() { Err(Error::Held) } else { Ok(()) }
    }

    /// Puts a key in the place of a block's own, by which so many of its records are erased in all.
    async fn replace(&self, name: &BlockName, generations: &[u32], key: &Key, erased: usize) -> Result<(), Error> {
        let archiver = self.archiver()?;
        self.refuse_held(&name.shelf.tenant).await?;
        for generation in generations {
            if archiver.archive.keys.place.keeps_versions(&name.key_path(*generation)).await? {
                return Err(Error::Versioned);
            }
        }
        archiver
            .say(vec![Statement::Erased { block: name.index, records: erased as u64, by: actor::current().key }])
            .await?;
        let (keys, next) = (&archiver.archive.keys, generations.last().map_or(0, |last| last + 1));
        if !keys.create_key(name, next, key).await? {
            return Err(Error::Overtaken);
        }
        // Others may have gone past this generation meanwhile, and deleted it: then this one has brought their person back.
        let now = keys.generations(name).await?;
        delete_earlier(&archiver.archive, name, &now).await?;
        if now.last() == Some(&next) { Ok(()) } else { Err(Error::Overtaken) }
    }
}

async fn delete_earlier(archive: &Archive, name: &BlockName, generations: &[u32]) -> Result<(), Error> {
    for generation in generations.iter().rev().skip(1) {
        archive.keys.place.delete(&name.key_path(*generation)).await?;
    }
    Ok(())
}
