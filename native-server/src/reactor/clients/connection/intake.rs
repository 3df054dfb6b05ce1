//! How much of what a client has sent is still in memory: in the receive buffer, in a `MULTI`, or in requests that are not
//! answered yet.
//!
//! Commands are not counted one by one, which would cost each of them time. Instead, the position in the stream of received
//! bytes is noted now and then, with the sequence of the next command. When all earlier commands are answered, the bytes
//! before that position are free.

/// Memory for an argument beside its bytes, once its command is planned.
pub const ARGUMENT_BYTES: usize = 64;
/// The buffers of both ends of a connection hold less than this.
const SOCKET_BYTES_MAX: u64 = 16 << 20;

/// The bytes that a connection has received.
#[derive(Debug, Default)]
pub struct Intake {
    /// Bytes since the connection was opened.
    pub received: u64,
    /// How far `received` may go before the allowance is asked again.
    until: u64,
    /// The bytes before this position are free.
    freed: u64,
    /// A later position, and the sequence of the first command behind it.
    mark: Option<(u64, u32)>,
    /// Memory of the commands in a `MULTI` that were received before `freed`.
    queued_bytes: usize,
    /// Memory for the arguments of the latest task, beside their bytes.
    pub task_bytes: usize,
    /// There is more to read, and no room for it.
    pub is_starved: bool,
    /// `received` when the connection last had to wait for the budget or the throttle.
    waited_at: u64,
}

impl Intake {
    /// How many bytes may be read now.
    #[inline]
    pub fn credit(&self) -> usize {
        self.until.saturating_sub(self.received) as usize
    }
    /// Allows so many bytes from now on.
    pub fn set_credit(&mut self, bytes: usize) {
        self.until = self.received + bytes as u64;
    }

    /// The connection has to wait, and leaves its socket unread.
    pub fn begin_wait(&mut self) {
        self.waited_at = self.received;
    }

    /// Whether more was read since that wait than sockets can buffer. A hang-up that comes now is newer than the wait.
    pub fn is_past_wait(&self) -> bool {
        self.received - self.waited_at > SOCKET_BYTES_MAX
    }

    /// Bytes that may still be in memory.
    pub fn held_bytes(&self) -> usize {
        (self.received - self.freed) as usize + self.queued_bytes + self.task_bytes
    }
    /// No command is in flight: only the receive buffer and a `MULTI` hold memory.
    pub fn free_all(&mut self, unparsed_bytes: usize, queued_bytes: usize) {
        self.freed = self.received - unparsed_bytes as u64;
        (self.mark, self.queued_bytes, self.task_bytes) = (None, queued_bytes, 0);
    }
    /// Commands from `first` up to `next` are in flight, and all that were parsed are among them or answered.
    pub fn free_answered(&mut self, unparsed_bytes: usize, first: u32, next: u32) {
        if let Some((position, _)) =
            self.mark.take_if(|(_, sequence)| first.wrapping_sub(*sequence) as i32 >= 0)
        {
            self.freed = position;
        }
        self.mark.get_or_insert((self.received - unparsed_bytes as u64, next));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_held_until_their_commands_are_answered() {
        let mut intake = Intake { received: 1_000, ..Intake::default() };
        intake.free_answered(100, u32::MAX - 5, 3);
        intake.received = 1_500;
        intake.free_answered(0, 2, 9);
        assert_eq!(intake.held_bytes(), 1_500, "command 2 is not answered");
        intake.free_answered(0, 3, 9);
        assert_eq!(intake.held_bytes(), 600);
        intake.free_all(20, 7);
        assert_eq!(intake.held_bytes(), 27);
    }
}
