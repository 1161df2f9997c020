//! The records that clients write for individual numbers: opt-outs ([`suppression`]), exemptions ([`exemption`]) and
//! answers about reassigned numbers ([`reassigned`]), and the rules for undoing and erasing them.

pub mod erasure;
pub mod exemption;
pub mod reassigned;
pub mod repeat;
pub mod suppression;
pub mod undo;
