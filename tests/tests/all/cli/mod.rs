//! The command line, and the commands in the manual.

pub mod authenticated_cli;
pub mod cli_mistakes;
pub mod cli_usability;
pub mod readme;
