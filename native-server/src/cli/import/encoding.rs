//! Decodes a file to UTF-8. A byte-order mark or the pattern of UTF-16 tells the encoding; without one the file is
//! taken for UTF-8, unless the user names another encoding.

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::fs::File;
use std::io::{ErrorKind, Read};

/// Bytes read from the file at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// Stands where bytes mean nothing in the file's encoding: it is never part of UTF-8, so whoever reads the text refuses it.
const NO_TEXT: u8 = 0xff;

/// How files begin that are no text, with what to do.
const NO_TEXT_FILES: [(&[u8], &str); 6] = [
    (
        b"PK\x03\x04",
        "a workbook (.xlsx, .ods) or a ZIP archive: save the sheet as CSV, or unpack the archive",
    ),
    (b"\xd0\xcf\x11\xe0", "a workbook (.xls): save the sheet as CSV"),
    (b"\x1f\x8b", "compressed (gzip): unpack it first"),
    (b"\x28\xb5\x2f\xfd", "compressed (zstd): unpack it first"),
    (b"\xff\xfe\0\0", "UTF-32 text: save it as UTF-8"),
    (b"\0\0\xfe\xff", "UTF-32 text: save it as UTF-8"),
];

/// An encoding by the name that people know it by.
pub fn by_name(name: &str) -> Result<&'static Encoding, String> {
    let lower = name.trim().to_ascii_lowercase();
    let windows = match lower.trim_start_matches("cp") {
        "932" => "shift_jis".into(),
        "936" => "gbk".into(),
        "950" => "big5".into(),
        number => format!("windows-{number}"),
    };
    let found = [lower.as_str(), &windows].into_iter().find_map(|label| {
        let encoding = Encoding::for_label_no_replacement(label.as_bytes());
        encoding.filter(|_| !label.is_empty())
    });
    found.ok_or_else(|| {
        format!("'{name}' is not known; for example utf-16le, windows-1252, windows-1251, euc-kr, shift_jis or gbk")
    })
}

/// Reads a file as UTF-8.
pub struct Decoded {
    file: File,
    encoding: &'static Encoding,
    /// `None` for UTF-8, whose bytes stay as they are.
    decoder: Option<encoding_rs::Decoder>,
    /// Bytes of the file that were read and not yet handed on.
    raw: Vec<u8>,
    read_bytes: u64,
    is_end: bool,
}

impl Decoded {
    /// Looks at the beginning of a file. `Err` says what it is instead of text.
    pub fn open(mut file: File, named: Option<&'static Encoding>) -> Result<Decoded, String> {
        let mut raw = Vec::new();
        let head = (&mut file).take(CHUNK_BYTES as u64).read_to_end(&mut raw);
        head.map_err(|error| error.to_string())?;
        if let Some((_, what)) = NO_TEXT_FILES.iter().find(|(begin, _)| raw.starts_with(begin)) {
            return Err(format!("it is {what}"));
        }
        let marked = Encoding::for_bom(&raw).map(|(encoding, bytes)| {
            raw.drain(..bytes);
            encoding
        });
        let encoding = match marked.or(named) {
            Some(encoding) => encoding,
            None => unmarked(&raw)?,
        };
        let decoder = (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling());
        let read_bytes = raw.len() as u64;
        Ok(Decoded { file, encoding, decoder, raw, read_bytes, is_end: false })
    }
    /// Its name.
    pub fn encoding(&self) -> &'static str {
        self.encoding.name()
    }
    /// Bytes of the file that were read.
    pub fn read_bytes(&self) -> u64 {
        self.read_bytes
    }
    /// Appends some more text; false at the end of the file.
    pub fn read_into(&mut self, out: &mut Vec<u8>) -> std::io::Result<bool> {
        if self.is_end {
            return Ok(false);
        }
        if self.raw.is_empty() {
            self.raw.resize(CHUNK_BYTES, 0);
            let count = loop {
                match self.file.read(&mut self.raw) {
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    result => break result,
                }
            };
            self.raw.truncate(*count.as_ref().unwrap_or(&0));
            self.read_bytes += count? as u64;
            self.is_end = self.raw.is_empty();
        }
        match &mut self.decoder {
            None => out.extend_from_slice(&self.raw),
            Some(decoder) => decode(decoder, &self.raw, self.is_end, out),
        }
        self.raw.clear();
        Ok(true)
    }
}

fn decode(decoder: &mut encoding_rs::Decoder, mut raw: &[u8], is_end: bool, out: &mut Vec<u8>) {
    loop {
        let room = decoder.max_utf8_buffer_length_without_replacement(raw.len()).unwrap_or(CHUNK_BYTES);
        let begin = out.len();
        out.resize(begin + room.max(16), 0);
        let (result, read, written) =
            decoder.decode_to_utf8_without_replacement(raw, &mut out[begin..], is_end);
        out.truncate(begin + written);
        raw = &raw[read..];
        match result {
            DecoderResult::InputEmpty => return,
            DecoderResult::OutputFull => {}
            DecoderResult::Malformed(..) => out.push(NO_TEXT),
        }
    }
}

/// UTF-16 without a mark has zero bytes in its first line, all on one side: its line end alone has one.
fn unmarked(head: &[u8]) -> Result<&'static Encoding, String> {
    let line_end = head.iter().position(|byte| *byte == b'\n').map_or(head.len(), |at| at + 2);
    let line = &head[..line_end.min(head.len())];
    let zeros = |side: usize| line.iter().skip(side).step_by(2).filter(|byte| **byte == 0).count();
    match (zeros(0), zeros(1)) {
        (0, 0) => Ok(UTF_8),
        (0, _) => Ok(UTF_16LE),
        (_, 0) => Ok(UTF_16BE),
        _ => Err("its first line has zero bytes: it is not a text file".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn read(bytes: &[u8], named: Option<&str>) -> Result<Vec<u8>, String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        let named = named.map(|name| by_name(name).unwrap());
        let mut decoded = Decoded::open(file.reopen().unwrap(), named)?;
        let mut text = Vec::new();
        while decoded.read_into(&mut text).unwrap() {}
        assert!(decoded.read_bytes() <= bytes.len() as u64);
        Ok(text)
    }

    fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn marks_and_zero_bytes_say_what_a_file_is() {
        let text = "이름,id\r\n민지,1\r\n";
        assert_eq!(read(text.as_bytes(), None).unwrap(), text.as_bytes());
        for mark in ["", "\u{feff}"] {
            let marked = format!("{mark}{text}");
            assert_eq!(read(marked.as_bytes(), None).unwrap(), text.as_bytes());
            assert_eq!(read(&utf16(&marked, u16::to_le_bytes), None).unwrap(), text.as_bytes());
            assert_eq!(read(&utf16(&marked, u16::to_be_bytes), None).unwrap(), text.as_bytes());
        }
        let long: String = (0..100_000).map(|n| format!("{n},값\n")).collect();
        assert_eq!(read(&utf16(&long, u16::to_le_bytes), None).unwrap(), long.as_bytes());
        assert_eq!(read(b"", None).unwrap(), b"");
    }

    #[test]
    fn a_named_encoding_is_read_and_a_mark_is_believed_first() {
        assert_eq!(read(b"Ren\xe9", Some("windows-1252")).unwrap(), "René".as_bytes());
        assert_eq!(read(b"\xb0\xa1", Some("cp949")).unwrap(), "가".as_bytes());
        assert_eq!(read("\u{feff}é".as_bytes(), Some("cp1252")).unwrap(), "é".as_bytes());
        assert!(by_name("klingon").is_err() && by_name("").is_err());
    }

    #[test]
    fn what_is_no_text_is_refused_or_stays_unreadable() {
        for begin in [&b"PK\x03\x04rest"[..], b"\x1f\x8b\x08", b"\xff\xfe\0\0i\0\0\0", b"a\0\0b\n"] {
            assert!(read(begin, None).is_err(), "{begin:?}");
        }
        let cut = [&utf16("\u{feff}id\n1", u16::to_le_bytes)[..], b"2"].concat();
        assert!(std::str::from_utf8(&read(&cut, None).unwrap()).is_err(), "half a letter at the end");
    }
}
