//! Builds inclusion proofs for audit records.

use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{Entry, LogEvent};
use dnc_proof::merkle;
use dnc_proof::proof::{LogInclusion, Proof};
use dnc_proto::v1;

use crate::archive::Log;
use crate::archive::name::{BlockName, RecordId};
use crate::{Audit, Error, ReadAccess};

impl Audit {
    /// Returns a record's proof, co-signed by the witnesses that respond.
    pub async fn prove(
        &self,
        access: ReadAccess,
        request: v1::ProveRecordRequest,
    ) -> Result<v1::ProveRecordResponse, Error> {
        let (RecordId(index, row), dir) = (request.id.parse()?, self.archive_dir(access, request.cluster)?);
        let archiver = self.archiver()?;
        let log = archiver.read_log().await?;
        let (checkpoint, missing_witnesses) = archiver.cosign(&log).await;
        let proof = self.build_proofs(&log, checkpoint, &dir, index, vec![row]).await?[0].encode();
        self.record_read(&dir, "proof");
        Ok(v1::ProveRecordResponse { proof, missing_witnesses })
    }

    /// Builds a proof for each of the ascending `rows` of a block in the archive directory `dir`. `checkpoint` must be
    /// that of `log`.
    pub async fn build_proofs(
        &self,
        log: &Log,
        checkpoint: Checkpoint,
        dir: &str,
        index: u64,
        rows: Vec<usize>,
    ) -> Result<Vec<Proof>, Error> {
        let archiver = self.archiver()?;
        let entry = log.entry(index).await?.ok_or(Error::RecordNotFound)?;
        let logged = match Entry::decode(entry.as_bytes()).map(|entry| entry.event) {
            Some(LogEvent::Block(logged)) if logged.partition.tenant == dir => logged,
            _ => return Err(Error::RecordNotFound),
        };
        let name = BlockName::new(logged.partition.clone(), index, &merkle::leaf(entry.as_bytes()));
        let generation = match archiver.archive.keys.generations(&name).await?.pop() {
            Some(generation) => generation,
            None if archiver.has_expired(log, &name).await? => return Err(Error::RecordNotFound),
            None => return Err(Error::corrupt(name.path(), "its key is missing")),
        };
        let block = archiver.archive.open_block(&name, generation, None).await?.ok_or(Error::RecordNotFound)?;
        let path = log.proof_path(merkle::inclusion(index, log.size())).await?;
        let proof = tokio::task::spawn_blocking(move || {
            if block.tree().root != logged.root {
                return Err(Error::corrupt(name.path(), "its records do not match the hash in the log"));
            }
            Proof::for_rows(&block, &rows, &LogInclusion { entry, index, path, checkpoint })
                .ok_or(Error::RecordNotFound)
        });
        proof.await?
    }
}
