//! The scores of sorted sets, and time-outs in seconds. Reading, adding and multiplying these floating-point numbers
//! gives the same bits on every machine (IEEE 754), and only a step's proposer does it.

/// A number that is not NaN, as bits that order as the numbers do. Both zeros are one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score(pub u64);

const SIGN: u64 = 1 << 63;

impl Score {
    pub const ZERO: Score = Score(SIGN);
    pub const ONE: Score = Score(SIGN | 1f64.to_bits());

    pub fn of(number: f64) -> Option<Score> {
        let bits = (number + 0.0).to_bits();
        (!number.is_nan()).then_some(Score(if bits & SIGN == 0 { bits | SIGN } else { !bits }))
    }
    /// Those of the floating-point number.
    pub fn bits(self) -> u64 {
        if self.0 & SIGN == 0 { !self.0 } else { self.0 & !SIGN }
    }
    pub fn number(self) -> f64 {
        f64::from_bits(self.bits())
    }
    /// Reads what an element holds of it.
    pub fn decode(bytes: &[u8]) -> Score {
        bytes.first_chunk().map_or(Score::ZERO, |bytes| Score(u64::from_be_bytes(*bytes)))
    }
    /// Reads a score. A number that is too large or too small for one is none.
    pub fn parse(text: &[u8]) -> Option<Score> {
        let number = number_of(text)?;
        let is_hex = text.iter().any(|byte| byte | 0x20 == b'x');
        let mut digits = text.iter().take_while(|byte| **byte | 0x20 != if is_hex { b'p' } else { b'e' });
        let is_rounded_away =
            (number == 0.0 || number.is_infinite()) && digits.any(|byte| matches!(byte, b'1'..=b'9'));
        Score::of(number).filter(|_| !is_rounded_away)
    }
    /// Reads the bound of a range, which Redis reads less strictly.
    pub fn parse_bound(text: &[u8]) -> Option<Score> {
        if text.is_empty() { Some(Score::ZERO) } else { Score::of(number_of(text.trim_ascii_start())?) }
    }
    /// `None` for infinities of both signs.
    pub fn plus(self, other: Score) -> Option<Score> {
        Score::of(self.number() + other.number())
    }
    /// `None` for an infinity and zero.
    pub fn times(self, other: Score) -> Option<Score> {
        Score::of(self.number() * other.number())
    }
    pub fn is_infinite(self) -> bool {
        self.number().is_infinite()
    }
    /// The milliseconds of so many seconds, rounded up. It saturates.
    pub fn millis(self) -> i64 {
        let millis = self.number() * 1_000.0;
        (millis as i64).saturating_add(i64::from((millis as i64 as f64) < millis))
    }
}

/// What C's `strtod` reads, if that is all of the text.
fn number_of(text: &[u8]) -> Option<f64> {
    let text = core::str::from_utf8(text).ok()?;
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let Some(hex) = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) else {
        return text.parse().ok();
    };
    let (mantissa, exponent) = hex.split_once(['p', 'P']).unwrap_or((hex, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut number = if whole.len() + fraction.len() > 0 { 0.0 } else { return None };
    for digit in whole.chars().chain(fraction.chars()) {
        number = number * 16.0 + f64::from(digit.to_digit(16)?);
    }
    let exponent = i64::from(exponent.parse::<i32>().ok()?) - 4 * fraction.len() as i64;
    for _ in 0..exponent.abs().min(2_200) {
        number *= if exponent < 0 { 0.5 } else { 2.0 };
    }
    Some(if text.starts_with('-') { -number } else { number })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_order_as_their_numbers_and_are_read_as_in_redis() {
        let texts = ["-inf", "-1e300", "-1.5", "-0", "5e-324", ".5", "1", "0x1.8p1", "+17", "Infinity"];
        let scores = texts.map(|text| Score::parse(text.as_bytes()).unwrap());
        assert!(scores.is_sorted_by(|one, other| one < other));
        assert_eq!((scores[3], scores[6], scores[7].number()), (Score::ZERO, Score::ONE, 3.0));
        for text in ["", " 1", "1 ", "nan", "1e400", "1e-400", "0x", "--1", "1,5"] {
            assert_eq!(Score::parse(text.as_bytes()), None, "{text:?}");
        }
        assert_eq!(Score::parse_bound(b"1e400"), Some(scores[9]));
        assert_eq!((scores[0].plus(scores[9]), scores[0].times(Score::ZERO)), (None, None));
        assert_eq!(
            ["0.0001", "1.5", "inf"].map(|it| Score::parse(it.as_bytes()).unwrap().millis()),
            [1, 1_500, i64::MAX]
        );
    }
}
