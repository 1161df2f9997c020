//! Tests of the whole audit log.

mod archiving;
mod indexing;
mod reading;
mod recording;
mod retention;
mod verifying;

use std::path::PathBuf;

use dnc_clock::now_ms;
use dnc_cluster::testing::{FakeCluster, clear_evaluation, number};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_proof::proof::Proof;
use dnc_proto::v1;

use super::*;
use crate::testing::*;
