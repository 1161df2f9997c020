//! The operations whose gRPC form differs from their REST form.

pub mod batches;
mod transfers;
