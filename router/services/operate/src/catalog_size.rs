//! Measures the encoded catalog. That takes a while if it is large, so the result is kept.

use std::sync::Arc;
use std::time::Duration;

use dnc_core::catalog::Catalog;
use tokio::sync::Mutex;
use tokio::time::Instant;

const MAX_AGE: Duration = Duration::from_secs(600);

/// Clones share the measurement.
#[derive(Clone, Default)]
pub struct CatalogSize(Arc<Mutex<Option<(Instant, usize)>>>);

impl CatalogSize {
    pub async fn bytes(&self, catalog: &Catalog) -> usize {
        let mut last = self.0.lock().await;
        last.take_if(|(measured_at, _)| measured_at.elapsed() > MAX_AGE);
        let measure = || dnc_meta_client::run_blocking(|| dnc_core::codec::encode(catalog).len());
        last.get_or_insert_with(|| (Instant::now(), measure())).1
    }
}
