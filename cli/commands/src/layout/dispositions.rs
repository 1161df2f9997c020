//! `--disposition`: saves what a dialer's own dispositions mean.

use anyhow::{Result, anyhow, ensure};
use dnc_client::Client;
use dnc_files::{DISPOSITIONS_LAYOUT, DispositionMeaning, FileKind, Layout, plain_name};
use dnc_proto::v1;

use crate::UserContext;

pub type Answer = (String, DispositionMeaning);

pub fn parse(text: &str) -> Result<Answer, &'static str> {
    let (value, meaning) = text.rsplit_once('=').ok_or("write VALUE=MEANING, such as 'Not Homeowner=other'")?;
    Ok((value.trim().into(), meaning.parse()?))
}

/// Adds the answers to the tenant's layouts, and saves them unless this is a dry run.
pub async fn apply(client: &Client, answers: &[Answer], saved: &mut Vec<Layout>, is_dry_run: bool) -> Result<()> {
    if answers.is_empty() {
        return Ok(());
    }
    let mut layout = saved
        .extract_if(.., |layout| layout.name == DISPOSITIONS_LAYOUT)
        .next()
        .unwrap_or_else(|| Layout { name: DISPOSITIONS_LAYOUT.into(), kind: FileKind::Calls, ..Layout::default() });
    for (value, meaning) in answers {
        layout.dispositions.retain(|old, _| plain_name(old) != plain_name(value));
        layout.dispositions.insert(value.clone(), *meaning);
    }
    layout.validate().map_err(|error| anyhow!("{error}"))?;
    if !is_dry_run {
        let v1::SavedLayout { name, layout } = dnc_api::layouts::to_proto(layout.clone());
        let stored = client.save_layout(v1::SaveLayoutRequest { name, layout }).await;
        let stored = stored.user_context("failed to save the dispositions, so nothing was imported")?;
        ensure!(stored.layout.is_some_and(|layout| !layout.dispositions.is_empty()), "upgrade the cluster first");
        if answers.iter().any(|(_, meaning)| *meaning > DispositionMeaning::Other) {
            crate::output::note(
                "saved for all later calls; if earlier calls had these dispositions, report them again",
            );
        }
    }
    saved.push(layout);
    Ok(())
}

/// If the log was imported before, and only its dispositions were unread then, records that they are read now.
pub async fn settle_notes(client: &Client, result: &v1::UploadResult, dismissed_by: String) -> Result<()> {
    let has = |code: &str| result.diagnostics.iter().any(|note| note.code == code);
    if has("call_log_imported_before") && !has("call_notes_unread") && !has("call_requests_not_entered") {
        let request = v1::DismissCallRowsRequest {
            import_id: result.import_id.clone(),
            reason: "its dispositions were explained, and it was imported again".into(),
            dismissed_by,
            notes: true,
            ..Default::default()
        };
        client
            .dismiss_call_rows(request)
            .await
            .user_context("failed to record that the log's dispositions are read")?;
    }
    Ok(())
}
