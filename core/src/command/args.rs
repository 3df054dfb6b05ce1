//! The words of a command, without an allocation for each.

use alloc::vec::Vec;

/// The arguments of one command, as slices of the receive buffer.
#[derive(Clone, Copy)]
pub struct Args<'a> {
    bytes: &'a [u8],
    ranges: &'a [(u32, u32)],
}

impl<'a> Args<'a> {
    /// Those at these offsets of `bytes`.
    #[inline]
    pub fn new(bytes: &'a [u8], ranges: &'a [(u32, u32)]) -> Args<'a> {
        Args { bytes, ranges }
    }
    /// How many, the command's name among them.
    #[inline]
    pub fn len(&self) -> usize {
        self.ranges.len()
    }
    /// Never true of a command that was parsed.
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }
    /// The argument at `index`; empty beyond the last.
    #[inline]
    pub fn get(&self, index: usize) -> &'a [u8] {
        match self.ranges.get(index) {
            Some((from, to)) => &self.bytes[*from as usize..*to as usize],
            None => &[],
        }
    }
    /// All of them in order.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = &'a [u8]> + Clone + use<'a> {
        let (bytes, ranges) = (self.bytes, self.ranges);
        ranges.iter().map(move |(from, to)| &bytes[*from as usize..*to as usize])
    }
    /// Those from `index` on.
    #[inline]
    pub fn from(&self, index: usize) -> Args<'a> {
        Args { bytes: self.bytes, ranges: self.ranges.get(index..).unwrap_or(&[]) }
    }
}

/// A copy of a command's arguments that outlives the receive buffer.
#[derive(Debug, Default)]
pub struct OwnedArgs {
    bytes: Vec<u8>,
    ranges: Vec<(u32, u32)>,
}

impl OwnedArgs {
    /// Copies them.
    pub fn of(args: Args<'_>) -> OwnedArgs {
        OwnedArgs::of_words((0..args.len()).map(|index| args.get(index)))
    }
    /// The same for words that no parser has read.
    pub fn of_words<'w>(words: impl Iterator<Item = &'w [u8]> + Clone) -> OwnedArgs {
        let mut owned = OwnedArgs::default();
        owned.bytes.reserve_exact(words.clone().map(<[u8]>::len).sum());
        for argument in words {
            let from = owned.bytes.len() as u32;
            owned.bytes.extend_from_slice(argument);
            owned.ranges.push((from, owned.bytes.len() as u32));
        }
        owned
    }
    /// The arguments.
    pub fn as_args(&self) -> Args<'_> {
        Args { bytes: &self.bytes, ranges: &self.ranges }
    }
}
