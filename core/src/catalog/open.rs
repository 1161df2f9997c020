//! Decodes a catalog that any release may have written.

use serde::Deserialize;

use super::Catalog;
use crate::base::release::{MAX_FEATURE_LEVEL, ReleaseTooOldError, ensure_supported};
use crate::codec::{self, CodecError};

#[derive(Debug, thiserror::Error)]
pub enum OpenCatalogError {
    /// The catalog is from a cluster at a level that this release does not support.
    #[error(transparent)]
    TooOld(#[from] ReleaseTooOldError),
    /// The bytes are not a valid catalog.
    #[error(transparent)]
    Unreadable(#[from] CodecError),
}

/// The part of a catalog that every release can decode.
#[derive(Deserialize)]
struct CatalogHeader {
    #[serde(default)]
    level: u32,
}

/// Decodes a stored or received catalog, distinguishing one from a newer release from a corrupt one.
pub fn open_catalog(bytes: &[u8]) -> Result<Catalog, OpenCatalogError> {
    match codec::decode_stored::<Catalog>(bytes) {
        Ok(catalog) => {
            ensure_supported(catalog.level)?;
            Ok(catalog)
        }
        // A new encoding is itself gated by a feature level.
        Err(CodecError::NewerVersion(_)) => Err(ReleaseTooOldError { cluster_level: MAX_FEATURE_LEVEL + 1 }.into()),
        Err(error) => {
            if let Ok(header) = codec::decode::<CatalogHeader>(bytes) {
                ensure_supported(header.level)?;
            }
            Err(error.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;

    #[test]
    fn higher_level_catalog_is_rejected_with_clear_message() {
        let newer = Catalog { level: MAX_FEATURE_LEVEL + 1, ..Catalog::default() };
        let error = open_catalog(&codec::encode(&newer)).expect_err("too old");
        assert!(
            matches!(error, OpenCatalogError::TooOld(ReleaseTooOldError { cluster_level }) if cluster_level == MAX_FEATURE_LEVEL + 1)
        );
        let message = error.to_string();
        assert!(
            message.contains("is too old:")
                && message.contains(&format!("the cluster is at level {}", MAX_FEATURE_LEVEL + 1)),
            "{message}"
        );
        assert!(open_catalog(&codec::encode(&Catalog { level: MAX_FEATURE_LEVEL, ..newer })).is_ok());
    }

    #[test]
    fn newer_catalog_is_distinguished_from_corruption() {
        /// A catalog of a hypothetical later release, in which `revision` is a string.
        #[derive(Serialize)]
        struct FutureCatalog {
            revision: String,
            level: u32,
        }
        let later = |level| codec::encode(&FutureCatalog { revision: "a1".into(), level });
        const NEXT_LEVEL: u32 = MAX_FEATURE_LEVEL + 1;
        assert!(matches!(
            open_catalog(&later(NEXT_LEVEL)),
            Err(OpenCatalogError::TooOld(ReleaseTooOldError { cluster_level: NEXT_LEVEL }))
        ));
        assert!(matches!(open_catalog(&later(MAX_FEATURE_LEVEL)), Err(OpenCatalogError::Unreadable(_))));
        assert!(matches!(open_catalog(&[9, 1, 2]), Err(OpenCatalogError::TooOld(_))), "an encoding of a later release");
        let mut corrupt = codec::encode(&Catalog { level: NEXT_LEVEL, ..Catalog::default() });
        corrupt.truncate(corrupt.len() / 2);
        assert!(matches!(open_catalog(&corrupt), Err(OpenCatalogError::Unreadable(_))));
    }
}
