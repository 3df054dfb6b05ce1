//! The settings that the operator gave, as opposed to those that have their default.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// Where the value of a setting comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A flag.
    Flag,
    /// A variable of the environment.
    Variable(String),
    /// The file.
    File(PathBuf),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Flag => f.write_str("flag"),
            Origin::Variable(name) => f.write_str(name),
            Origin::File(path) => path.display().fmt(f),
        }
    }
}

/// The value of each given setting as it was written, and its origin, by the name of its flag. A switch has `true` or `false`.
#[derive(Debug, Clone, Default)]
pub struct Given(pub BTreeMap<String, (String, Origin)>);

impl Given {
    /// The value of a flag; `None` if it was not given.
    pub fn value(&self, flag: &str) -> Option<&str> {
        self.0.get(flag).map(|(value, _)| value.as_str())
    }

    /// Whether a flag comes from the environment.
    pub fn is_variable(&self, flag: &str) -> bool {
        matches!(self.0.get(flag), Some((_, Origin::Variable(_))))
    }

    /// A given flag as the log names it, so that the operator finds it: `--n 5 (from KVORUM_N)`.
    pub fn text(&self, flag: &str) -> Option<String> {
        let (value, origin) = self.0.get(flag)?;
        let text = if value == "true" { format!("--{flag}") } else { format!("--{flag} {value}") };
        Some(if *origin == Origin::Flag { text } else { format!("{text} (from {origin})") })
    }
}
