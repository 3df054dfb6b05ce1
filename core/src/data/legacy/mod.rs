//! Converts what older formats have left in a shard, by ordinary steps of a journal and while it serves. A start cannot do
//! that, because the value of a register needs a majority of its owners.
//!
//! - `registers` merges the strong keys of format 1, until `import` has made steps of them;
//! - `index` builds the trees that large lists and sorted sets of format 2 lack.
//!
//! It knows no leader and no client: `journal` and `replica` drive it, and `tests/tidy` refuses further users.

mod import;
mod index;
mod registers;

pub use import::{Importer, RegisterPage, due_imports, next_import};
pub use index::Indexer;
pub use registers::merge_register;
