//! Backup, verification and restore. The first ready router does the work, and cancels it if the client disconnects.

use dnc_proto::v1;
use dnc_proto::v1::backup_event::Event;
use dnc_proto::v1::backup_service_client::BackupServiceClient;
use tonic::transport::Channel;
use tonic::{Response, Streaming};

use super::{CONNECT_TIMEOUT, Client, Error, MAX_RESPONSE_BYTES};

// === impl Client ===

impl Client {
    /// Creates a backup, reporting to `progress`.
    pub async fn create_backup(
        &self,
        request: v1::CreateBackupRequest,
        progress: impl FnMut(v1::BackupProgress),
    ) -> Result<v1::BackupResult, Error> {
        let channel = self.routers.first_responding(CONNECT_TIMEOUT).await?;
        await_result(backup_client(channel).create_backup(self.new_request(request)).await?, progress).await
    }

    /// Verifies a backup's checksums, reporting to `progress`.
    pub async fn verify_backup(
        &self,
        request: v1::VerifyBackupRequest,
        progress: impl FnMut(v1::BackupProgress),
    ) -> Result<v1::BackupResult, Error> {
        let channel = self.routers.first_responding(CONNECT_TIMEOUT).await?;
        await_result(backup_client(channel).verify_backup(self.new_request(request)).await?, progress).await
    }

    /// Restores a backup into a new cluster, reporting to `progress`.
    pub async fn restore_backup(
        &self,
        request: v1::RestoreBackupRequest,
        progress: impl FnMut(v1::BackupProgress),
    ) -> Result<v1::BackupResult, Error> {
        let channel = self.routers.first_responding(CONNECT_TIMEOUT).await?;
        await_result(backup_client(channel).restore_backup(self.new_request(request)).await?, progress).await
    }
}

async fn await_result(
    response: Response<Streaming<v1::BackupEvent>>,
    mut progress: impl FnMut(v1::BackupProgress),
) -> Result<v1::BackupResult, Error> {
    let mut events = response.into_inner();
    let mut result = None;
    while let Some(event) = events.message().await? {
        match event.event {
            Some(Event::Progress(update)) => progress(update),
            Some(Event::Result(outcome)) => result = Some(outcome),
            None => {}
        }
    }
    result.ok_or(Error::NoResult)
}

fn backup_client(channel: Channel) -> BackupServiceClient<Channel> {
    BackupServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES)
}
