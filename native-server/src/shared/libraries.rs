//! The function libraries of this node's newest view.
//!
//! Calls are run by these, and not by the view of their shard. That view may still be on its way to the shard's thread
//! when the node has told the others that it has adopted it.

use kvorum_core::ring::Libraries;
use std::sync::{Arc, PoisonError, RwLock};

/// See the module.
#[derive(Debug, Default)]
pub struct CurrentLibraries(RwLock<Arc<Libraries>>);

impl CurrentLibraries {
    /// Returns them.
    pub fn get(&self) -> Arc<Libraries> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Takes those of a new view, before any other thread or node hears of that.
    pub fn adopt(&self, libraries: &Arc<Libraries>) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).clone_from(libraries);
    }
}
