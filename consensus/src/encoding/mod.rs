//! The formats of stored values and wire messages. Start at [`codec`].

pub mod codec;
pub mod first_format;
#[cfg(test)]
mod golden;
pub mod messages;
pub mod records;
pub mod wire;
