//! Makes the proofs of records.

use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{Entry, Statement};
use dnc_proof::merkle;
use dnc_proof::proof::{InLog, Proof};
use dnc_proto::v1;

use crate::archive::Log;
use crate::archive::name::{BlockName, RecordId};
use crate::{Audit, Error, Reader};

impl Audit {
    /// The proof of a record, signed by the witnesses that answer.
    pub async fn prove(&self, reader: Reader, asked: v1::ProveRecordRequest) -> Result<v1::ProveRecordResponse, Error> {
        let (id, folder) = (asked.id.parse()?, self.folder(reader, asked.cluster)?);
        let archiver = self.archiver()?;
        let log = archiver.log().await?;
        let (checkpoint, missing_witnesses) = archiver.cosigned(&log).await;
        let proof = self.proof(&log, checkpoint, &folder, id).await?.encode();
        self.note_read(&folder, "proof");
        Ok(v1::ProveRecordResponse { proof, missing_witnesses })
    }

    /// The proof of one of a folder's records, under a checkpoint of this log.
    pub async fn proof(&self, log: &Log, checkpoint: Checkpoint, folder: &str, id: RecordId) -> Result<Proof, Error> {
        let (archiver, RecordId(index, row)) = (self.archiver()?, id);
        let entry = log.entry(index).await?.ok_or(Error::NoRecord)?;
        let said = match Entry::decode(entry.as_bytes()).map(|entry| entry.says) {
            Some(Statement::Block(said)) if said.shelf.tenant == folder => said,
            _ => return Err(Error::NoRecord),
        };
        let name = BlockName::new(said.shelf.clone(), index, &merkle::leaf(entry.as_bytes()));
        let generation = match archiver.archive.keys.generations(&name).await?.pop() {
            Some(generation) => generation,
            None if archiver.has_expired(log, &name).await? => return Err(Error::NoRecord),
            None => return Err(Error::damaged(name.path(), "its key is missing")),
        };
        let block = archiver.archive.open(&name, generation, None).await?.ok_or(Error::NoRecord)?;
        let path = log.path(merkle::inclusion(index, log.size())).await?;
        let proof = tokio::task::spawn_blocking(move || {
            if block.tree().root != said.root {
                return Err(Error::damaged(name.path(), "its records do not match the hash in the log"));
            }
            Proof::of(&block, row, InLog { entry, index, path, checkpoint }).ok_or(Error::NoRecord)
        });
        proof.await?
    }
}
