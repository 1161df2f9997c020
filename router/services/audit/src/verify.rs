//! Verifies a whole archive: the log is built again from its entries, and every file is held against it.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_keyring::Keyring;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{BlockEntry, CLUSTER, Cause, Entry, Gap, Shelf, Statement};
use dnc_proof::merkle::{self, Tree};
use dnc_proof::note::PublicKey;
use dnc_proof::tiles::{Edge, File, Tile, WIDTH};
use dnc_proto::v1;
use dnc_remote::SyncOptions;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use jiff::civil::Date;
use tokio::time::Instant;

use crate::archive::index::INDEX;
use crate::archive::keys::{Keys, SIGNING};
use crate::archive::log::{self, CHECKPOINT, WITNESSED};
use crate::archive::name::BlockName;
use crate::archive::place::Place;
use crate::archive::{Archive, KEYS, Log, OWNER, PUBLIC_KEY};
use crate::search::CATCH_UP;
use crate::{Audit, Error, LONG, words};

/// Blocks that are read at a time.
const AT_ONCE: usize = 8;
/// Faults and gaps that are told.
const MAX_FAULTS: usize = 100;
const MAX_GAPS: usize = 1_000;
/// Days whose keys are remembered once they were listed.
const MAX_DAYS: usize = 256;

/// An archive, for whoever has no cluster.
pub struct Offline<'a> {
    /// A folder, or the URL of one or of a bucket.
    pub place: &'a str,
    /// The same for its keys, if they are not in it.
    pub keys_place: Option<&'a str>,
    /// The file that opens them; without it, blocks are verified as they are stored.
    pub key_file: Option<&'a Path>,
    /// The log's key.
    pub key: &'a PublicKey,
    /// Checkpoints that were seen before. The log must begin with what each of them vouches for.
    pub since: Vec<Checkpoint>,
    /// Witnesses that must have signed the checkpoint in `witnessed`.
    pub witnesses: &'a [PublicKey],
}

/// A verification under way.
struct Verifying<'a> {
    archive: &'a Archive,
    /// Whether the keys of blocks are there.
    has_keys: bool,
    found: v1::AuditVerification,
    gaps: VecDeque<Gap>,
    /// Blocks that are not there, how many and the first of them: the log may say later that they have expired.
    absent: BTreeMap<Shelf, (u64, Diagnostic)>,
    /// By the index of a block, how many of its records are erased, and how many the log says are.
    erased: BTreeMap<u64, (Option<u64>, u64)>,
    owner: String,
    listed: BTreeMap<(String, Date), BTreeMap<BlockName, Vec<u32>>>,
}

/// How a block was found.
enum Found {
    /// With so many erased records, if it was opened.
    Intact(Option<u64>),
    Absent(Diagnostic),
}

/// Verifies an archive without a cluster.
pub fn verify_offline<'a>(asked: Offline<'a>) -> BoxFuture<'a, Result<v1::AuditVerification, Error>> {
    Box::pin(async move {
        let at = |place: &str| match place.contains("://") {
            true => Place::at("place", place, &SyncOptions::default()),
            false => Ok(Place::folder(Path::new(place))),
        };
        let place = at(asked.place)?;
        let keys = asked.keys_place.map_or_else(|| Ok(place.within(KEYS)), at)?;
        let ring = asked.key_file.map(Keyring::load).transpose()?.unwrap_or_default();
        verify(&Archive { place, keys: Keys { place: keys, ring } }, asked.key, asked.since, asked.witnesses).await
    })
}

async fn verify(
    archive: &Archive,
    key: &PublicKey,
    since: Vec<Checkpoint>,
    witnesses: &[PublicKey],
) -> Result<v1::AuditVerification, Error> {
    let opened = !archive.keys.ring.is_empty();
    let has_keys = opened || !archive.keys.place.list("").await?.is_empty();
    let mut verifying = Verifying {
        archive,
        has_keys,
        found: v1::AuditVerification { opened, keys_checked: has_keys, ..v1::AuditVerification::default() },
        gaps: VecDeque::new(),
        absent: BTreeMap::new(),
        erased: BTreeMap::new(),
        owner: String::new(),
        listed: BTreeMap::new(),
    };
    let done = verifying.all(key, since, witnesses).await;
    verifying.tolerate(done)?;
    let Verifying { found, gaps, .. } = verifying;
    Ok(v1::AuditVerification { intact: found.faults.is_empty(), gaps: gaps.iter().map(words::gap).collect(), ..found })
}

// === impl Audit ===

impl Audit {
    /// Verifies this router's archive, with all that has waited until now.
    pub async fn verify(&self) -> Result<v1::AuditVerification, Error> {
        let archive = &self.archiver()?.archive;
        let work = async {
            let read = self.read(CLUSTER, "verify", Instant::now() + CATCH_UP).await;
            let known = self.cluster.known();
            let key = known.catalog.audit.log.as_ref().and_then(|log| log.key.parse().ok()).ok_or(Error::Closed)?;
            let mut found = verify(archive, &key, Vec::new(), &[]).await?;
            match read {
                // Only the cluster knows that an archive is an older copy.
                Err(why @ Error::Damaged { .. }) if found.intact => {
                    (found.intact, found.faults, found.diagnostics) =
                        (false, vec![why.to_string()], vec![why.diagnostic()])
                }
                Err(why) if found.intact => return Err(why),
                _ => {}
            }
            Ok(found)
        };
        self.bounded(self.slot(dnc_cluster::shares::Account::Cluster)?, LONG, work).await
    }
}

// === impl Verifying ===

impl Verifying<'_> {
    async fn all(&mut self, key: &PublicKey, since: Vec<Checkpoint>, witnesses: &[PublicKey]) -> Result<(), Error> {
        let place = &self.archive.place;
        // The older one first: the archive may be in use.
        let witnessed = log::checkpoint(place, WITNESSED, key).await?;
        let checkpoint = log::checkpoint(place, CHECKPOINT, key).await?.ok_or_else(|| Error::missing(CHECKPOINT))?;
        let tree = checkpoint.tree();
        (self.found.entries, self.found.checkpoint) = (tree.size, checkpoint.to_string());
        for witness in witnesses.iter().filter(|one| witnessed.as_ref().and_then(|by| by.witnessed_by(one)).is_none()) {
            self.fault(
                reason!("audit_witness_signature_missing", witness = witness.name()),
                format!("{WITNESSED} is not signed by the witness {}", witness.name()),
            );
        }
        let mut earlier: Vec<Tree> = since.iter().chain(&witnessed).map(Checkpoint::tree).collect();
        earlier.sort_unstable_by_key(|tree| std::cmp::Reverse(tree.size));
        let mut edge = Edge::default();
        for first in (0..tree.size).step_by(WIDTH as usize) {
            self.bundle(Tile::holding(0, first, tree.size), &mut edge, &mut earlier).await?;
        }
        if edge.tree() != tree {
            self.fault(
                reason!("audit_checkpoint_mismatch"),
                "the log's entries do not match its signed checkpoint".into(),
            );
        }
        if let Some(longer) = earlier.first().filter(|longer| longer.size > tree.size) {
            self.fault(
                reason!("audit_log_older_copy", entries = tree.size, signed = longer.size),
                format!(
                    "this is an older copy of the log: it has {} entries, but {} were signed",
                    tree.size, longer.size
                ),
            );
        }
        for (path, bytes) in edge.files() {
            self.partial(&path, &bytes).await?;
        }
        let owner = format!("{}\n", self.owner).into();
        for file in [(PUBLIC_KEY.into(), format!("{key}\n").into()), (OWNER.into(), owner)] {
            self.file(file).await?;
        }
        if self.has_keys {
            let checked = self.archive.keys.check(SIGNING).await;
            self.tolerate(checked)?;
        }
        for tenant in place.list(INDEX).await? {
            for segment in self.archive.segment_files(&tenant).await? {
                if self.archive.is_segment_damaged(&tenant, &segment).await? {
                    self.fault(
                        reason!("audit_index_corrupt", file = segment.path(&tenant)),
                        format!("{} or its key is corrupt; rebuild the index", segment.path(&tenant)),
                    );
                }
            }
        }
        self.settle(checkpoint, key).await
    }

    /// Takes the entries of a bundle, and looks at their blocks.
    async fn bundle(&mut self, tile: Tile, edge: &mut Edge, earlier: &mut Vec<Tree>) -> Result<(), Error> {
        let archive = self.archive;
        let bundle = log::read(&archive.place, tile, Tile::bundle_path).await?;
        let (mut said, mut looks) = (Vec::new(), Vec::new());
        for (index, entry) in (tile.index * WIDTH..).zip(log::entries(&bundle, tile)?) {
            for file in edge.push(entry) {
                self.file(file).await?;
            }
            while let Some(signed) = earlier.pop_if(|signed| signed.size <= index + 1) {
                if signed.size > 0 && signed != edge.tree() {
                    self.fault(
                        reason!("audit_log_rewritten", signed = signed.size),
                        format!("the log does not start with the {} entries that were signed earlier", signed.size),
                    );
                }
            }
            match Entry::decode(entry).map(|entry| entry.says) {
                Some(Statement::Block(block)) => {
                    let name = BlockName::new(block.shelf.clone(), index, &merkle::leaf(entry));
                    let generations = self.generations(&name).await?;
                    looks.push(look(archive, name, block.clone(), generations));
                    said.push((index, Statement::Block(block)));
                }
                Some(other) => said.push((index, other)),
                None => self.fault(
                    reason!("audit_entry_unreadable", index),
                    format!("entry {index} of the log cannot be read"),
                ),
            }
        }
        let mut looks = stream::iter(looks).buffered(AT_ONCE);
        for (index, statement) in said {
            let Statement::Block(block) = statement else {
                self.statement(statement);
                continue;
            };
            match self.tolerate(looks.next().await.expect("each block is looked at"))? {
                Some(Found::Intact(erased)) => {
                    (self.found.blocks, self.found.records) =
                        (self.found.blocks + 1, self.found.records + block.records);
                    if erased.is_some_and(|erased| erased > 0) {
                        self.erased.insert(index, (erased, 0));
                    }
                }
                Some(Found::Absent(file)) => self.absent.entry(block.shelf).or_insert((0, file)).0 += 1,
                None => {}
            }
        }
        Ok(())
    }

    fn statement(&mut self, statement: Statement) {
        match statement {
            Statement::Opened { cluster } => self.owner = cluster,
            Statement::Gap(gap) => {
                self.gaps.push_back(gap);
                self.gaps.drain(..self.gaps.len().saturating_sub(MAX_GAPS));
            }
            Statement::Resumed { run } => self.gaps.retain(|gap| gap.cause != Cause::Silent || gap.run != run),
            Statement::Erased { block, records, .. } => {
                let said = &mut self.erased.entry(block).or_default().1;
                *said = records.max(*said);
            }
            Statement::Expired(shelf) => {
                self.found.expired_blocks += self.absent.remove(&shelf).map_or(0, |(blocks, _)| blocks);
            }
            Statement::Block(_) | Statement::Other => {}
        }
    }

    /// What the log has not explained by its end, and what it says was erased and is not.
    async fn settle(&mut self, checkpoint: Checkpoint, key: &PublicKey) -> Result<(), Error> {
        let (before, place) = (self.found.faults.len(), &self.archive.place);
        for (blocks, first) in std::mem::take(&mut self.absent).into_values() {
            let more =
                if blocks > 1 { format!(", as are {} more from the same day", blocks - 1) } else { String::new() };
            self.fault(first.reason().with("count", &blocks), format!("{first}{more}"));
        }
        let log = Log::at(place, checkpoint).await?;
        for (index, (erased, said)) in std::mem::take(&mut self.erased) {
            let erased = erased.or(self.found.opened.then_some(0));
            self.found.erased_records += erased.unwrap_or(said);
            if let Some(erased) = erased.filter(|erased| *erased > said) {
                self.fault(
                    reason!("audit_erasure_not_logged", block = index, erased, logged = said),
                    format!("block {index} has {erased} erased records, but the log accounts for only {said}"),
                );
            } else if self.has_keys
                && self.is_still_readable(&log, index, erased.is_some_and(|erased| erased < said)).await?
            {
                self.fault(
                    reason!("audit_erasure_incomplete", block = index),
                    format!("erased records in block {index} are still readable; erase the phone number again"),
                );
            }
        }
        if self.found.faults.len() == before {
            return Ok(());
        }
        // It may have been done since the checkpoint, and be said behind it.
        let now = log::checkpoint(place, CHECKPOINT, key).await?.ok_or_else(|| Error::missing(CHECKPOINT))?;
        let now = Log::at(place, now).await?;
        for index in log.size()..now.size() {
            let said =
                now.entry(index).await?.and_then(|entry| Entry::decode(entry.as_bytes())).map(|entry| entry.says);
            if matches!(said, Some(Statement::Erased { .. } | Statement::Expired(_))) {
                return Err(Error::Overtaken);
            }
        }
        Ok(())
    }

    /// Whether a block still has a key from before an erasure: its first one, one beside the newest, or the newest if that `is_short`.
    async fn is_still_readable(&self, log: &Log, index: u64, is_short: bool) -> Result<bool, Error> {
        let entry = log.entry(index).await?.unwrap_or_default();
        let Some(Statement::Block(block)) = Entry::decode(entry.as_bytes()).map(|entry| entry.says) else {
            return Ok(false);
        };
        let name = BlockName::new(block.shelf, index, &merkle::leaf(entry.as_bytes()));
        Ok(match self.archive.keys.generations(&name).await?[..] {
            [] => false,
            [only] => only == 0 || is_short,
            _ => true,
        })
    }

    /// The generations of a block's key, if keys are verified.
    async fn generations(&mut self, name: &BlockName) -> Result<Option<Vec<u32>>, Error> {
        if !self.has_keys {
            return Ok(None);
        }
        let day = (name.shelf.tenant.clone(), name.shelf.day);
        if !self.listed.contains_key(&day) {
            if self.listed.len() >= MAX_DAYS {
                self.listed.clear();
            }
            self.listed.insert(day.clone(), self.archive.keys.of_day(&day.0, day.1).await?);
        }
        Ok(Some(self.listed[&day].get(name).cloned().unwrap_or_default()))
    }

    async fn file(&mut self, (path, bytes): File) -> Result<(), Error> {
        let stored = self.archive.place.require(&path).await;
        if self.tolerate(stored)?.is_some_and(|stored| stored != bytes) {
            self.fault(reason!("audit_file_mismatch", file = path), format!("{path} does not match the log's entries"));
        }
        Ok(())
    }

    /// A tile that is not full, and its earlier forms. If the log has grown meanwhile, only the full one may be left.
    async fn partial(&mut self, path: &str, bytes: &[u8]) -> Result<(), Error> {
        let (place, (folder, width)) = (&self.archive.place, path.rsplit_once('/').expect("it ends with its width"));
        let widths = place.list(folder).await?;
        if !widths.iter().any(|other| other == width) && place.read(folder.trim_end_matches(".p")).await?.is_none() {
            self.fault(reason!("audit_file_missing", file = path), format!("{path} is missing"));
        }
        for other in widths {
            let Some(stored) = place.read(&format!("{folder}/{other}")).await? else { continue };
            let is_later = other.parse::<u8>().ok() > width.parse().ok();
            let fits = if other == width { stored == bytes } else { is_later || bytes.starts_with(&stored) };
            if !fits {
                self.fault(
                    reason!("audit_file_mismatch", file = format!("{folder}/{other}")),
                    format!("{folder}/{other} does not match the log's entries"),
                );
            }
        }
        Ok(())
    }

    /// Damage is what is looked for; that the place fails says nothing of it.
    fn tolerate<T>(&mut self, done: Result<T, Error>) -> Result<Option<T>, Error> {
        match done {
            Err(why @ Error::Damaged { .. }) => {
                self.fault(why.reason(), why.to_string());
                Ok(None)
            }
            done => done.map(Some),
        }
    }

    fn fault(&mut self, reason: Reason, message: String) {
        if self.found.faults.len() < MAX_FAULTS {
            self.found.diagnostics.push(reason.message(&message));
            self.found.faults.push(message);
        }
    }
}

/// Holds a block, and its keys if they are verified, against its entry.
async fn look(archive: &Archive, name: BlockName, said: BlockEntry, keys: Option<Vec<u32>>) -> Result<Found, Error> {
    let path = name.path();
    let Some(file) = archive.place.read(&path).await? else {
        return Ok(Found::Absent(
            reason!("audit_block_missing", file = path, count = 1).message(format!("{path} is missing")),
        ));
    };
    let mut key = None;
    if let Some(generations) = keys {
        let Some(newest) = generations.last() else {
            let missing = reason!("audit_block_key_missing", file = path, count = 1);
            return Ok(Found::Absent(missing.message(format!("the key of {path} is missing"))));
        };
        if archive.keys.ring.is_empty() {
            archive.keys.check(&name.key_path(*newest)).await?;
        } else {
            key = Some(archive.keys.key(&name, *newest).await?);
        }
    }
    let looked = tokio::task::spawn_blocking(move || {
        if merkle::sha256(&file) != said.sha256 {
            return Err(Error::damaged(name.path(), "its SHA-256 does not match the log"));
        }
        let opened = key.map(|key| key.open(file, None)).transpose().map_err(|why| Error::damaged(name.path(), why))?;
        match opened.flatten() {
            Some(block) if block.tree() != (Tree { size: said.records, root: said.root }) => {
                Err(Error::damaged(name.path(), "its records do not match the hash in the log"))
            }
            block => Ok(Found::Intact(block.map(|block| block.erased() as u64))),
        }
    });
    looked.await?
}
