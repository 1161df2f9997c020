//! Tests of the whole router, with all of its services, over an in-memory cluster.

mod authentication;
mod client;
mod isolation;
mod openapi;
mod reasons;
mod rest;
mod shortcut;
