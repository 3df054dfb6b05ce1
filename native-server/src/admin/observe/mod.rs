//! The routes that show the node and its cluster: status and metrics for operators, pictures and events for the web page. Each
//! part imports only those listed before it.

mod problems;
mod sizes;
pub mod status;

pub mod can_stop;
pub mod history;

pub mod heat;
pub mod last_backup;
pub mod metrics;
pub mod slow_log;

mod sampling;

pub mod copies;
mod differing;
pub mod hub;
mod preview;

pub mod picture;

pub mod events;
pub mod relay;
