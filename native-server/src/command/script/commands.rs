//! How a running script reaches commands.

use kvorum_core::value::Response;
use std::borrow::Cow;

/// The name of a command or one of its arguments. A string is borrowed from Lua's stack.
pub type Word<'a> = Cow<'a, [u8]>;

/// What a script wants of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    /// Its answer.
    Run,
    /// 1 if its user may run it, else 0.
    CheckRights,
}

/// Carries out a command of a script, which has at least one word.
pub type Commands<'a> = dyn FnMut(&[Word<'_>], Intent) -> Response + 'a;
