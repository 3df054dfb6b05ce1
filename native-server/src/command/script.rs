//! Runs Lua scripts and functions, for the shards and for the client's node.
//!
//! Read `call` first, which carries out the commands of a script. `lua` is the interpreter, `library` has the functions that scripts can
//! use, and `local` runs the scripts that need no journal. `source` is the code of a function library before it
//! is loaded. `stack` has all unsafe code.

mod call;
mod local;
mod scripts;
mod source;

mod commands;
mod convert;
mod library;
mod limits;
mod lua;
mod stack;
mod value;

pub use call::{Callee, Invocation, Lua, NO_FUNCTION, compilation_of};
pub use limits::{COMPILED_BYTES_IN_PLACE, CpuMeter};
pub use local::LocalRun;
pub use lua::check;
pub use scripts::{Script, Scripts, name_of};
pub use source::{compile_library, parse_library};
