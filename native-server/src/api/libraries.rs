//! The lists that `/functions` returns and takes.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

/// A function library. A request with a new field needs [a new parameter](super::parameters).
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedLibrary {
    /// Its name.
    pub name: String,
    /// Its code, which need not be UTF-8.
    code_base64: String,
}

impl ListedLibrary {
    /// Takes a name and the code.
    pub fn new(name: &[u8], code: &[u8]) -> ListedLibrary {
        ListedLibrary {
            name: String::from_utf8_lossy(name).into(),
            code_base64: BASE64_STANDARD.encode(code),
        }
    }

    /// Returns its code.
    pub fn code(&self) -> Result<Vec<u8>, String> {
        BASE64_STANDARD
            .decode(&self.code_base64)
            .map_err(|error| format!("the code of a library is not base64: {error}"))
    }
}
