//! Reads the arguments of a command as the table describes it.

pub use kvorum_core::command::{
    CommandError, err, integer, is, no_member, syntax, unknown_command, wrong_arity,
};

use super::table::Spec;
use crate::host::resp::Args;
use kvorum_core::value::Call;
use std::sync::Arc;

/// What Redis says to an unknown word behind a command.
pub fn unknown_subcommand(spec: &Spec, args: Args<'_>) -> CommandError {
    kvorum_core::command::unknown_subcommand(spec.name, args)
}

/// What Redis says to a subcommand with too few or too many arguments.
pub fn arity_of(spec: &Spec, word: &str) -> CommandError {
    wrong_arity(&format!("{}|{word}", spec.name))
}

/// The call that a command is, if the core runs it.
#[inline]
pub fn call_of(spec: &Spec, args: Args<'_>) -> Result<Option<Arc<Call>>, CommandError> {
    spec.description_for(args.get(1))
        .definition
        .map(|row| kvorum_core::command::call_of(row, args))
        .transpose()
}
