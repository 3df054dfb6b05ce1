//! Converts what older formats have left in a journal, by ordinary steps and while it serves.

mod import;
mod index;

pub use import::{Importer, due_imports, import_step};
pub use index::Indexer;
