//! What a request says about the end of its value.
//!
//! Nodes send each other a [`version::Expiry`], which has only the end. A request also says whether its client gave a span, because a
//! node alone can time that without trusting its wall clock.

use crate::version;

/// When a value is to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// Never.
    Never,
    /// At this time, in Unix milliseconds.
    At(u64),
    /// At this time, which is the node's wall clock plus a span such as that of `EX`.
    AfterSpan(u64),
    /// As the value that it replaces (`KEEPTTL`).
    Keep,
}

impl Expiry {
    /// When the value ends, in Unix milliseconds, if the one that it replaces ends at `old_ms`; `None` for never.
    #[inline]
    pub fn at_ms(self, old_ms: Option<u64>) -> Option<u64> {
        version::Expiry::from(self).at_ms(old_ms)
    }
}

impl From<Expiry> for version::Expiry {
    #[inline]
    fn from(expiry: Expiry) -> version::Expiry {
        match expiry {
            Expiry::Never => version::Expiry::Never,
            Expiry::At(at_ms) | Expiry::AfterSpan(at_ms) => version::Expiry::At(at_ms),
            Expiry::Keep => version::Expiry::Keep,
        }
    }
}

impl From<version::Expiry> for Expiry {
    fn from(expiry: version::Expiry) -> Expiry {
        match expiry {
            version::Expiry::Never => Expiry::Never,
            version::Expiry::At(at_ms) => Expiry::At(at_ms),
            version::Expiry::Keep => Expiry::Keep,
        }
    }
}
