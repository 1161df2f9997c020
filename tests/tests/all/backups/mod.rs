//! Backups, restores and replaced clusters.

pub mod backup;
pub mod backup_damage;
pub mod continuous_backup;
pub mod replacement;
