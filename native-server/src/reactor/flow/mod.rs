//! Flow control: the limits that make the connections and tasks of one data thread wait, and the queues in which they do.
//!
//! `large_writes` and `read_turns` bound the bytes of large values in flight. `throttled` slows writers down while shards are
//! behind, and `publishing` holds publishers back while links are. `work_list` queues those that may continue.
//!
//! `flow` knows a connection or a task only by its place, a number.

mod work_list;

mod large_writes;
mod publishing;
mod read_turns;
mod throttled;
pub use large_writes::{LargeWrites, transfer_time};
pub use publishing::{Publishing, deliver};
pub use read_turns::{ReadSize, ReadTurns, Reader};
pub use throttled::Throttled;
pub use work_list::WorkList;
