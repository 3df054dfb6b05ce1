//! When the last complete backup began. `kvorum backup` reports that to one node, which tells the others. Each keeps it in the file
//! `last-backup` of its data folder, so that the metric outlives a restart.

use crate::admin::state::Admin;
use axum::extract::{Query, State};
use axum::http::Method;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// In Unix milliseconds; 0 if none is known. Clones share it.
#[derive(Clone)]
pub struct LastBackup {
    began_ms: Arc<AtomicU64>,
    file: PathBuf,
}

impl LastBackup {
    /// A file that is missing or damaged counts as no backup.
    pub fn read(data_dir: &str) -> LastBackup {
        let file = Path::new(data_dir).join("last-backup");
        let began_ms = std::fs::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok());
        LastBackup { began_ms: AtomicU64::new(began_ms.unwrap_or(0)).into(), file }
    }
    /// `None` if no backup is known. A time more than an hour ahead came from a wrong clock, and must not silence the alert.
    pub fn age_seconds(&self, now_ms: u64) -> Option<u64> {
        let began_ms = self.began_ms.load(Ordering::Relaxed);
        (1..now_ms + 3_600_000).contains(&began_ms).then(|| now_ms.saturating_sub(began_ms) / 1_000)
    }
}

/// What the command reports.
#[derive(Debug, Deserialize)]
pub struct Report {
    began_ms: u64,
    /// Another member passes it on.
    #[serde(default)]
    local: bool,
}

/// `POST /backup/done`.
pub async fn done(State((admin, last_backup)): State<(Admin, LastBackup)>, Query(report): Query<Report>) {
    let (began_ms, file) = (report.began_ms.min(admin.now_ms()), last_backup.file.clone());
    last_backup.began_ms.store(began_ms, Ordering::Relaxed);
    if let Ok(Err(error)) =
        tokio::task::spawn_blocking(move || std::fs::write(file, format!("{began_ms}\n"))).await
    {
        tracing::warn!("the time of the last backup will be forgotten at the next start: {error}");
    }
    if let Some(view) = admin.shared.view().filter(|_| !report.local) {
        admin
            .call_members(&view, Method::POST, &format!("/backup/done?began_ms={began_ms}&local=true"))
            .await;
    }
}
