//! Bytes that are written once and then read once. The first stay in memory, and the rest go to temporary files
//! without names. Each file is freed as soon as it is read, so their disk can take what is made of them.

use crate::api::backup::PacedFile;
use std::collections::VecDeque;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

/// A file takes this part of all that came before it, so that even a terabyte needs few descriptors.
const FILE_PART: u64 = 32;

pub struct Spool<'a> {
    folder: &'a Path,
    memory: VecDeque<u8>,
    memory_bytes_max: usize,
    file_bytes_min: u64,
    files: VecDeque<PacedFile>,
    /// The last file ends when so many bytes are written to all of them.
    file_end: u64,
    written_bytes: u64,
}

impl<'a> Spool<'a> {
    pub fn new(folder: &'a Path, memory_bytes_max: usize, file_bytes_min: u64) -> Spool<'a> {
        let (memory, files) = Default::default();
        Spool { folder, memory, memory_bytes_max, file_bytes_min, files, file_end: 0, written_bytes: 0 }
    }

    /// Ends the writing, and begins the reading.
    pub fn rewind(&mut self) -> io::Result<()> {
        self.files.iter_mut().try_for_each(|it| it.file.rewind())
    }
}

impl Write for Spool<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.files.is_empty() && self.memory.len() + bytes.len() <= self.memory_bytes_max {
            return self.memory.write(bytes);
        }
        if self.written_bytes >= self.file_end {
            self.files.push_back(PacedFile::new(tempfile::tempfile_in(self.folder)?));
            self.file_end = self.written_bytes + self.file_bytes_min.max(self.written_bytes / FILE_PART);
        }
        let count = self.files.back_mut().expect("the first write beyond memory makes one").write(bytes)?;
        self.written_bytes += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Spool<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = self.memory.read(buffer)?;
        while let Some(first) = self.files.front_mut().filter(|_| count == 0 && !buffer.is_empty()) {
            count = first.file.read(buffer)?;
            if count == 0 {
                self.files.pop_front();
            }
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_returns_what_was_written_and_frees_its_files_on_the_way() {
        let folder = tempfile::tempdir().unwrap();
        let mut spool = Spool::new(folder.path(), 100, 1_000);
        let bytes: Vec<u8> = (0..1_000_000u32).map(|number| (number % 251) as u8).collect();
        bytes.chunks(70).for_each(|chunk| spool.write_all(chunk).unwrap());
        assert!((100..150).contains(&spool.files.len()), "{} files", spool.files.len());
        spool.rewind().unwrap();
        let mut read = vec![0; 600_000];
        spool.read_exact(&mut read).unwrap();
        let held: u64 = spool.files.iter().map(|it| it.file.metadata().unwrap().len()).sum();
        assert!(held < 420_000, "{held} bytes are still on the disk");
        spool.read_to_end(&mut read).unwrap();
        assert!(read == bytes && spool.files.is_empty());
    }
}
