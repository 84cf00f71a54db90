//! How a node reaches the control plane, and keeps in touch with it.

pub mod client;
pub mod link;
pub mod own_controller;
mod recall;
mod resources;
