//! How the package's bindings are generated: the same for `xtask` and for wasm-pack.

use std::path::Path;
use wasm_bindgen_cli_support::Bindgen;

/// Writes a module and its bindings into `folder`, under the name of the module's file. `keeps_names`: those of its functions stay.
pub fn generate_bindings(module: &Path, folder: &Path, keeps_names: bool) -> Result<(), String> {
    Bindgen::new()
        .input_path(module)
        .typescript(false)
        .keep_debug(keeps_names)
        // The package says where its module lies; a second opinion would send bundlers after a file that is not there.
        .omit_default_module_path(true)
        .web(true)
        .and_then(|bindgen| bindgen.generate(folder))
        .map_err(|error| format!("wasm-bindgen: {error:#}"))
}
