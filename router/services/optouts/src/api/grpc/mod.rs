//! The operations whose gRPC form differs from their REST form.

mod transfers;
