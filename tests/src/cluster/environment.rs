//! Environments for test clusters. A [`ClusterEnv`] assigns addresses and settings to each process; the simplest is
//! [`Loopback`].

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{Credentials, ProcessRef};
use crate::binary;
use crate::ports;
use crate::process::{ProcessOptions, Role};

/// The addresses and launch options assigned to one process.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The gRPC listen address.
    pub grpc: SocketAddr,
    /// The HTTP address for `/metrics`, `/healthz` and `/readyz`.
    pub http: SocketAddr,
    /// The Raft listen address. Routers do not use it.
    pub raft: SocketAddr,
    /// The network namespace, environment variables and CPU affinity.
    pub options: ProcessOptions,
}

/// The environment that a test cluster runs in. All initial processes are placed before any is started.
pub trait ClusterEnv {
    /// Assigns addresses and options to a process that will store its data in `data_dir`.
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement>;

    /// The binary that all processes run.
    fn binary(&self) -> Result<PathBuf> {
        binary::dnc()
    }

    /// The credentials that tests need to connect, if any. Valid only after the processes have been placed.
    fn credentials(&self) -> Option<Credentials> {
        None
    }
}

/// Runs all processes on 127.0.0.1, each on its own ports.
#[derive(Clone, Copy, Debug)]
pub struct Loopback;

/// Like [`Loopback`], but sets an environment variable (name, value) for the processes of one role.
#[derive(Clone, Copy, Debug)]
pub struct LoopbackWith(pub Role, pub &'static str, pub &'static str);

// === impl ClusterEnv ===

impl<E: ClusterEnv> ClusterEnv for &mut E {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        (**self).place(process, data_dir)
    }

    fn binary(&self) -> Result<PathBuf> {
        (**self).binary()
    }

    fn credentials(&self) -> Option<Credentials> {
        (**self).credentials()
    }
}

// === impl Loopback ===

impl ClusterEnv for Loopback {
    fn place(&mut self, _: ProcessRef, _: &Path) -> Result<Placement> {
        Ok(Placement {
            grpc: ports::free()?,
            http: ports::free()?,
            raft: ports::free()?,
            options: ProcessOptions::default(),
        })
    }
}

// === impl LoopbackWith ===

impl ClusterEnv for LoopbackWith {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let LoopbackWith(role, name, value) = *self;
        let mut placement = Loopback.place(process, data_dir)?;
        if process.role == role {
            placement.options.env_vars.push((name.into(), value.into()));
        }
        Ok(placement)
    }
}
