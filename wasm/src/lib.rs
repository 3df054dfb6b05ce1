//! The core for JavaScript: an embedded store and a whole simulated cluster, for pages, workers and Node.
//!
//! Two crates are made of it: `kvorum-wasm` has everything, and `kvorum-store` (`wasm/store`) the store alone, so that who
//! wants no cluster need not load one.
//!
//! Most of it is glue: the core decides, and the package around this module (`wasm/npm`) checks arguments and defines
//! the types. The few decisions that are made here are named at the top of `cluster.rs` and `store.rs`. Every failure
//! reaches JavaScript as a [`Fault`]: a code, a sentence, and whether to try again.

#[cfg(feature = "cluster")]
mod answer;
#[cfg(feature = "cluster")]
mod cluster;

mod store;

mod cursor;
mod disk;
mod expiry;
mod files;
mod jobs;
mod record;
mod replay;
mod reserve;
mod space;
mod trouble;

mod fault;

#[cfg(feature = "cluster")]
pub use cluster::{Calm, Cluster};
pub use cursor::{Cursor, Snapshot};
pub use fault::Fault;
pub use files::Files;
pub use jobs::Progress;
pub use record::WriteBatch;
pub use store::Store;

use std::cell::RefCell;
use wasm_bindgen::prelude::wasm_bindgen;

#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

thread_local! {
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Sets up how a panic is told: on the console, and to whoever asks [`last_panic`] afterwards.
#[wasm_bindgen(start)]
pub fn start() {
    std::panic::set_hook(Box::new(|info| {
        console_error_panic_hook::hook(info);
        let text = info.to_string();
        // Whoever panics while the text is in use has been told already.
        LAST_PANIC.with(|last| {
            if let Ok(mut last) = last.try_borrow_mut() {
                *last = text;
            }
        });
    }));
}

/// What the last panic said. After one the module answers nothing else that could be trusted.
#[wasm_bindgen(js_name = lastPanic)]
pub fn last_panic() -> String {
    LAST_PANIC.with(|last| last.try_borrow().map(|last| last.clone()).unwrap_or_default())
}

/// The version of the core.
#[wasm_bindgen]
pub fn version() -> String {
    String::from(env!("CARGO_PKG_VERSION"))
}
