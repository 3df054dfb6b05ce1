//! Percent-encoding, by which a key of any bytes fits into a URL.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};

/// Encodes any bytes for a path segment or a query.
pub fn percent_encode(bytes: &[u8]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    percent_encoding::percent_encode(bytes, ESCAPED).to_string()
}

/// Returns `None` for a malformed escape. The crate would keep it as text, and the request would then use the wrong key.
pub fn percent_decode(text: &str) -> Option<Vec<u8>> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    text.split('%').skip(1).all(is_escape).then(|| percent_encoding::percent_decode_str(text).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_key_survives_a_path_and_a_malformed_escape_is_refused() {
        let key: Vec<u8> = (0..=255).collect();
        assert_eq!(percent_decode(&percent_encode(&key)), Some(key));
        assert_eq!(percent_encode(b"city:KR:Seoul#2 -._~"), "city%3AKR%3ASeoul%232%20-._~");
        assert_eq!(percent_decode("a+%2f%2541"), Some(b"a+/%41".to_vec()));
        for text in ["%", "a%2", "%zz", "%%41", "%4%41", "%+1", "%4é"] {
            assert_eq!(percent_decode(text), None, "{text}");
        }
    }
}
