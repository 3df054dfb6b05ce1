//! A client that the node pushes messages or invalidations to: where its connection is, and why it may be disconnected.

/// Where the connection of a subscriber is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Address {
    /// Its data thread.
    pub thread: usize,
    /// Its index among that thread's connections.
    pub place: u32,
    /// Its id, because another client may have taken the index.
    pub id: u64,
}

/// Why a subscriber is disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// A message may not have reached this node.
    Gap,
    /// It does not read its messages fast enough.
    Overflow,
    /// It took too long to find out whether a message matches its pattern.
    Costly,
}
