//! Random numbers from the system, for the ids of stores and the seeds of machines.

pub(super) fn random() -> Result<u64, String> {
    getrandom::u64().map_err(|error| format!("the system gives no random numbers: {error}"))
}
