//! Both directions, frame by frame.

mod flow;
mod frames;
