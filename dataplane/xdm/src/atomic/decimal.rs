//! `xs:decimal`, exact: a mantissa and the number of its digits behind the point. A mantissa of up to 64 bits is stored
//! in place, a longer one behind a shared pointer.
//!
//! Sums, differences and products are exact, and so are quotients with a finite number of digits (see `division.rs`).
//! Digits behind the point are only dropped when they exceed [`limits`], as F&O 3.1 §4.2 allows. When the whole part
//! exceeds them the result is `None`, which callers turn into FOAR0002.

use super::integer::{Integer, NotDecimal, bytes_of, read_digits};
use crate::limits;
use dashu_int::ops::{BitTest, DivRem, DivRemEuclid};
use dashu_int::{IBig, UBig};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// An `xs:decimal`: `mantissa / 10^scale` with the smallest possible scale.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Decimal(Repr);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Repr {
    Small {
        mantissa: i64,
        /// At most [`SCALE_SMALL_MAX`].
        scale: u8,
        zeros: JsonZeros,
    },
    /// Only for values that do not fit the variant above, so that equal values have equal representations.
    Big { mantissa: Arc<IBig>, scale: u32, zeros: JsonZeros },
}

/// For a number that was read from JSON, the zeros that ended its fraction. They are not part of its value.
#[derive(Clone, Copy, Debug)]
struct JsonZeros(Option<u8>);

impl PartialEq for JsonZeros {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for JsonZeros {}

impl Hash for JsonZeros {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// Most digits behind the point for which the value is stored in place. 128 bits hold this power of ten.
pub(super) const SCALE_SMALL_MAX: u32 = 38;

/// A mantissa of 64 bits can be multiplied by this power of ten without exceeding 128 bits.
const ALIGNED_SCALES_MAX: u32 = 19;

impl From<&Integer> for Decimal {
    fn from(value: &Integer) -> Self {
        match (value.to_i64(), value.shared()) {
            (Some(mantissa), _) => Self::in_place(mantissa, 0),
            (None, Some(mantissa)) => Self::shared(mantissa.clone(), 0),
            (None, None) => unreachable!("an integer is in place or shared"),
        }
    }
}

impl Decimal {
    const fn in_place(mantissa: i64, scale: u8) -> Self {
        Self(Repr::Small { mantissa, scale, zeros: JsonZeros(None) })
    }

    const fn shared(mantissa: Arc<IBig>, scale: u32) -> Self {
        Self(Repr::Big { mantissa, scale, zeros: JsonZeros(None) })
    }

    /// The number of zeros that ended the fraction in JSON; `None` if the number was not read from JSON.
    pub(crate) const fn json_zeros(&self) -> Option<u8> {
        let (Repr::Small { zeros, .. } | Repr::Big { zeros, .. }) = &self.0;
        zeros.0
    }

    pub(super) fn with_json_zeros(mut self, count: Option<u8>) -> Self {
        let (Repr::Small { zeros, .. } | Repr::Big { zeros, .. }) = &mut self.0;
        zeros.0 = count;
        self
    }

    /// `mantissa / 10^scale`.
    #[must_use]
    pub fn new(mantissa: i128, scale: u32) -> Self {
        let (mantissa, scale) = reduced(mantissa, scale);
        match (i64::try_from(mantissa), u8::try_from(scale)) {
            (Ok(mantissa), Ok(small)) if scale <= SCALE_SMALL_MAX => Self::in_place(mantissa, small),
            _ => Self::shared(Arc::new(IBig::from(mantissa)), scale),
        }
    }

    /// `mantissa / 10^scale`. Digits behind the point that exceed the limit are dropped; `None` when the whole part
    /// exceeds it.
    pub(super) fn of_big(mut mantissa: IBig, scale: usize) -> Option<Self> {
        // A decimal digit takes 3.3219 bits.
        let bits_over = mantissa.bit_len().saturating_sub(limits::NUMBER_BITS_MAX);
        let digits_over = if bits_over == 0 { 0 } else { bits_over * 1_000 / 3_321 + 1 };
        let dropped = digits_over.max(scale.saturating_sub(limits::NUMBER_DIGITS_MAX));
        let mut scale = scale.checked_sub(dropped)?;
        if dropped > 0 {
            mantissa /= power_of_ten(dropped);
        }
        if let Ok(small) = i128::try_from(&mantissa) {
            return Some(Self::new(small, u32::try_from(scale).ok()?));
        }
        // A number that 10^n divides is also divided by 2^n, which is quick to check.
        let mut zeros_max = mantissa.trailing_zeros().unwrap_or(0).min(scale);
        let mut step = zeros_max.checked_ilog2().map_or(0, |power| 1 << power);
        while step > 0 {
            if step <= zeros_max {
                let (shorter, rest) = (&mantissa).div_rem(&power_of_ten(step));
                if rest.is_zero() {
                    mantissa = shorter;
                    scale -= step;
                    zeros_max -= step;
                    continue;
                }
            }
            step /= 2;
        }
        match i128::try_from(&mantissa) {
            Ok(small) => Some(Self::new(small, u32::try_from(scale).ok()?)),
            Err(_) => Some(Self::shared(Arc::new(mantissa), u32::try_from(scale).ok()?)),
        }
    }

    /// Reads `[+-]?digits[.digits]` with at least one digit.
    pub fn parse(text: &str) -> Result<Self, NotDecimal> {
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let is_number = whole.bytes().chain(fraction.bytes()).all(|b| b.is_ascii_digit());
        if whole.is_empty() && fraction.is_empty() || !is_number {
            return Err(NotDecimal::Form);
        }
        let is_negative = text.starts_with('-');
        let fraction = fraction.trim_end_matches('0');
        if whole.len() + fraction.len() <= 18 {
            let digits = whole.bytes().chain(fraction.bytes());
            let value = digits.fold(0, |value: i64, digit| value * 10 + i64::from(digit - b'0'));
            let scale = u8::try_from(fraction.len()).expect("at most 18");
            return Ok(Self::in_place(if is_negative { -value } else { value }, scale));
        }
        if fraction.len() > limits::NUMBER_DIGITS_MAX {
            return Err(NotDecimal::TooPrecise);
        }
        let magnitude = match read_digits(&format!("{whole}{fraction}")) {
            Some(magnitude) => magnitude,
            None if fraction.is_empty() || read_digits(whole).is_none() => return Err(NotDecimal::TooLarge),
            None => return Err(NotDecimal::TooPrecise),
        };
        let mantissa = if is_negative { -magnitude } else { magnitude };
        Self::of_big(mantissa, fraction.len()).ok_or(NotDecimal::TooLarge)
    }

    /// Whether the value is 0.
    #[must_use]
    pub fn is_zero(&self) -> bool {
        matches!(self.0, Repr::Small { mantissa: 0, .. })
    }

    /// Whether the value is less than 0.
    #[must_use]
    pub fn is_negative(&self) -> bool {
        match &self.0 {
            Repr::Small { mantissa, .. } => *mantissa < 0,
            Repr::Big { mantissa, .. } => **mantissa < IBig::ZERO,
        }
    }

    /// Bytes of a mantissa that is not stored in place.
    #[must_use]
    pub fn held_bytes(&self) -> u64 {
        match &self.0 {
            Repr::Small { .. } => 0,
            Repr::Big { mantissa, .. } => bytes_of(mantissa),
        }
    }

    /// -1, 0 or 1.
    fn signum(&self) -> i8 {
        i8::from(!self.is_zero()) - 2 * i8::from(self.is_negative())
    }

    /// The binary logarithm of the magnitude, up to one too large. The value is not zero.
    fn magnitude_bits(&self) -> f64 {
        let (mantissa, scale) = self.big();
        mantissa.bit_len() as f64 - scale as f64 * std::f64::consts::LOG2_10
    }

    /// Mantissa and scale, if they are stored in place.
    pub(super) fn small(&self) -> Option<(i64, u32)> {
        match self.0 {
            Repr::Small { mantissa, scale, .. } => Some((mantissa, u32::from(scale))),
            Repr::Big { .. } => None,
        }
    }

    /// Mantissa and scale of any value.
    pub(super) fn big(&self) -> (Cow<'_, IBig>, usize) {
        match &self.0 {
            Repr::Small { mantissa, scale, .. } => (Cow::Owned(IBig::from(*mantissa)), usize::from(*scale)),
            Repr::Big { mantissa, scale, .. } => (Cow::Borrowed(mantissa), *scale as usize),
        }
    }

    /// The value as a fraction of integers. The denominator is positive.
    pub(super) fn fraction(&self) -> (Integer, Integer) {
        let (mantissa, scale) = self.big();
        (Integer::of_big(mantissa.into_owned()), Integer::of_big(power_of_ten(scale)))
    }

    /// Both mantissas for the larger of the two scales, if 128 bits hold them and their sum.
    fn aligned_small(&self, other: &Self) -> Option<(i128, i128, u32)> {
        let ((a, a_scale), (b, b_scale)) = (self.small()?, other.small()?);
        let (mut a, mut b) = (i128::from(a), i128::from(b));
        if a_scale.abs_diff(b_scale) > ALIGNED_SCALES_MAX {
            return None;
        }
        match a_scale.cmp(&b_scale) {
            Ordering::Less => a *= 10_i128.pow(b_scale - a_scale),
            Ordering::Equal => {}
            Ordering::Greater => b *= 10_i128.pow(a_scale - b_scale),
        }
        Some((a, b, a_scale.max(b_scale)))
    }

    /// Both mantissas for the larger of the two scales.
    fn aligned<'a>(&'a self, other: &'a Self) -> (Cow<'a, IBig>, Cow<'a, IBig>, usize) {
        let ((mut a, a_scale), (mut b, b_scale)) = (self.big(), other.big());
        match a_scale.cmp(&b_scale) {
            Ordering::Less => a = Cow::Owned(&*a * power_of_ten(b_scale - a_scale)),
            Ordering::Equal => {}
            Ordering::Greater => b = Cow::Owned(&*b * power_of_ten(a_scale - b_scale)),
        }
        (a, b, a_scale.max(b_scale))
    }

    /// The sum; `None` when its whole part exceeds [`limits::NUMBER_BITS_MAX`].
    #[must_use]
    pub fn checked_add(&self, other: &Self) -> Option<Self> {
        if let Some((a, b, scale)) = self.aligned_small(other) {
            return Some(Self::new(a + b, scale));
        }
        let (a, b, scale) = self.aligned(other);
        Self::of_big(&*a + &*b, scale)
    }

    /// The difference; `None` when its whole part exceeds [`limits::NUMBER_BITS_MAX`].
    #[must_use]
    pub fn checked_sub(&self, other: &Self) -> Option<Self> {
        if let Some((a, b, scale)) = self.aligned_small(other) {
            return Some(Self::new(a - b, scale));
        }
        let (a, b, scale) = self.aligned(other);
        Self::of_big(&*a - &*b, scale)
    }

    /// The product; `None` when its whole part exceeds [`limits::NUMBER_BITS_MAX`].
    #[must_use]
    pub fn checked_mul(&self, other: &Self) -> Option<Self> {
        if let (Some((a, a_scale)), Some((b, b_scale))) = (self.small(), other.small()) {
            return Some(Self::new(i128::from(a) * i128::from(b), a_scale + b_scale));
        }
        let ((a, a_scale), (b, b_scale)) = (self.big(), other.big());
        Self::of_big(&*a * &*b, a_scale + b_scale)
    }

    /// The quotient, cut off towards zero. `None` when the divisor is zero or the result exceeds the limit.
    #[must_use]
    pub fn checked_idiv(&self, by: &Self) -> Option<Integer> {
        if by.is_zero() {
            return None;
        }
        if let Some((a, b, _)) = self.aligned_small(by) {
            return Some(Integer::from(a / b));
        }
        let (a, b, _) = self.aligned(by);
        let quotient = &*a / &*b;
        (quotient.bit_len() <= limits::NUMBER_BITS_MAX).then(|| Integer::of_big(quotient))
    }

    /// The remainder of [`Self::checked_idiv`], with the sign of the dividend. `None` when the divisor is zero.
    #[must_use]
    pub fn checked_rem(&self, by: &Self) -> Option<Self> {
        if by.is_zero() {
            return None;
        }
        if let Some((a, b, scale)) = self.aligned_small(by) {
            return Some(Self::new(a % b, scale));
        }
        let (a, b, scale) = self.aligned(by);
        Self::of_big(&*a % &*b, scale)
    }

    /// The value with the other sign.
    #[must_use]
    pub fn negated(&self) -> Self {
        match &self.0 {
            Repr::Small { mantissa, scale, .. } => Self::new(-i128::from(*mantissa), u32::from(*scale)),
            Repr::Big { mantissa, scale, .. } => {
                let negated = Self::of_big(-&**mantissa, *scale as usize);
                negated.expect("it is as long as before")
            }
        }
    }

    /// The value without its sign.
    #[must_use]
    pub fn abs(&self) -> Self {
        if self.is_negative() { self.negated() } else { self.clone() }
    }

    /// The greatest integer that is not above it.
    #[must_use]
    pub fn floor(&self) -> Integer {
        match self.small() {
            Some((mantissa, 0)) => Integer::from(mantissa),
            Some((mantissa, scale)) => Integer::from(i128::from(mantissa).div_euclid(10_i128.pow(scale))),
            None => {
                let (mantissa, power) = self.fraction();
                mantissa.div_floor(&power)
            }
        }
    }

    /// The least integer that is not below it.
    #[must_use]
    pub fn ceiling(&self) -> Integer {
        self.negated().floor().negated()
    }

    /// The value without its fraction: rounded towards zero.
    #[must_use]
    pub fn trunc(&self) -> Integer {
        if self.is_negative() { self.ceiling() } else { self.floor() }
    }

    /// Rounded to so many digits behind the point, before it when negative; halves to the even neighbour or upwards.
    /// `None` when there is no room for it.
    #[must_use]
    pub fn rounded(&self, precision: i128, half_to_even: bool) -> Option<Self> {
        if let Some((mantissa, scale)) = self.small() {
            // Saturated, because the precision may be anything.
            return match i128::from(scale).saturating_sub(precision) {
                ..=0 => Some(self.clone()),
                dropped @ 1..=19 => Some(rounded_small(mantissa, scale, dropped as u32, half_to_even)),
                // Less than half of the last place that is kept.
                _ => Some(Self::new(0, 0)),
            };
        }
        let (mantissa, scale) = self.big();
        let dropped = i128::try_from(scale).ok()?.saturating_sub(precision);
        if dropped <= 0 {
            return Some(self.clone());
        }
        // Each digit has more than three bits: less than a tenth of the last place rounds to zero.
        let Some(dropped) = usize::try_from(dropped).ok().filter(|dropped| *dropped <= mantissa.bit_len() / 3 + 2)
        else {
            return Some(Self::new(0, 0));
        };
        let power = power_of_ten(dropped);
        let (floor, rest) = (&*mantissa).div_rem_euclid(&power);
        let is_up = match IBig::from(rest << 1).cmp(&power) {
            Ordering::Less => false,
            Ordering::Equal => !half_to_even || floor.trailing_zeros() == Some(0),
            Ordering::Greater => true,
        };
        let kept = if is_up { floor + 1 } else { floor };
        match usize::try_from(precision) {
            Ok(scale) => Self::of_big(kept, scale),
            Err(_) => Self::of_big(kept * power_of_ten(dropped - scale), 0),
        }
    }
}

/// [`Decimal::rounded`] where the mantissa has 64 bits and 1 to 19 of its digits are dropped.
fn rounded_small(mantissa: i64, scale: u32, dropped: u32, half_to_even: bool) -> Decimal {
    let (mantissa, power) = (i128::from(mantissa), 10_i128.pow(dropped));
    let (floor, rest) = (mantissa.div_euclid(power), mantissa.rem_euclid(power));
    let is_up = rest > power / 2 || rest == power / 2 && (!half_to_even || floor & 1 == 1);
    let kept = floor + i128::from(is_up);
    match scale.checked_sub(dropped) {
        Some(scale) => Decimal::new(kept, scale),
        None => Decimal::new(kept * 10_i128.pow(dropped - scale), 0),
    }
}

/// Without the zeros at the end of the fraction.
fn reduced(mut mantissa: i128, mut scale: u32) -> (i128, u32) {
    if mantissa == 0 {
        return (0, 0);
    }
    // Dividing 128 bits is slow, so that zeros go in groups. What ten divides is even.
    for (zeros, power) in [(16, 10_000_000_000_000_000), (4, 10_000), (1, 10)] {
        while scale >= zeros && mantissa & 1 == 0 && i64::try_from(mantissa).is_err() && mantissa % power == 0 {
            mantissa /= power;
            scale -= zeros;
        }
    }
    if let Ok(mut small) = i64::try_from(mantissa) {
        while scale > 0 && small & 1 == 0 && small % 10 == 0 {
            small /= 10;
            scale -= 1;
        }
        mantissa = i128::from(small);
    }
    (mantissa, scale)
}

/// `10^exponent`.
pub(super) fn power_of_ten(exponent: usize) -> IBig {
    match u32::try_from(exponent) {
        Ok(small @ 0..=SCALE_SMALL_MAX) => IBig::from(10_i128.pow(small)),
        _ => IBig::from(UBig::from(10_u8).pow(exponent)),
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        if let Some((a, b, _)) = self.aligned_small(other) {
            return a.cmp(&b);
        }
        let (sign, other_sign) = (self.signum(), other.signum());
        if sign != other_sign || sign == 0 {
            return sign.cmp(&other_sign);
        }
        // Magnitudes that are far apart need no common scale.
        let (a_bits, b_bits) = (self.magnitude_bits(), other.magnitude_bits());
        if (a_bits - b_bits).abs() > 2.0 {
            let order = a_bits.total_cmp(&b_bits);
            return if sign < 0 { order.reverse() } else { order };
        }
        let (a, b, _) = self.aligned(other);
        a.cmp(&b)
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Decimal {
    /// The canonical form: no exponent, no point without digits behind it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mantissa, scale) = match &self.0 {
            Repr::Small { mantissa, scale: 0, .. } => return write!(f, "{mantissa}"),
            Repr::Small { mantissa, scale: scale @ 1..=18, .. } => {
                // Divided by a power of ten instead of written and taken apart.
                let power = 10_u64.pow(u32::from(*scale));
                let (digits, sign) = (mantissa.unsigned_abs(), if *mantissa < 0 { "-" } else { "" });
                return write!(f, "{sign}{}.{:0width$}", digits / power, digits % power, width = usize::from(*scale));
            }
            Repr::Small { mantissa, scale, .. } => (mantissa.to_string(), usize::from(*scale)),
            Repr::Big { mantissa, scale, .. } => (mantissa.to_string(), *scale as usize),
        };
        let (sign, digits) = mantissa.strip_prefix('-').map_or(("", &*mantissa), |digits| ("-", digits));
        if scale == 0 {
            return f.write_str(&mantissa);
        }
        match digits.len().checked_sub(scale) {
            Some(whole @ 1..) => write!(f, "{sign}{}.{}", &digits[..whole], &digits[whole..]),
            _ => {
                let zeros = "0".repeat(scale - digits.len());
                write!(f, "{sign}0.{zeros}{digits}")
            }
        }
    }
}
