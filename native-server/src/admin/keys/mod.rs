//! The routes that read and write keys: one by one, in bulk, for the page's Keys view and console, and for a backup. Each part
//! imports only those listed before it.

mod requests;

pub mod elements;
pub mod scan;

mod absent;
pub mod kv;

mod key_details;
mod stream_page;

pub mod browse;
pub mod console;
pub mod hot_keys;
pub mod key_changes;
pub mod largest_keys;

pub mod backup;
