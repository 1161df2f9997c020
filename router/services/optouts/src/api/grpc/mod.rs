//! The operations whose gRPC form differs from their REST form.

mod batches;
mod transfers;
mod uploads;
