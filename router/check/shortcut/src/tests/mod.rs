//! Frame-level tests of the HTTP/2 fast path, in both directions.

mod flow;
mod frames;
