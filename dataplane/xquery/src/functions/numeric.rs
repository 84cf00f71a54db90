//! Numbers — F&O 3.1 §4.4 to §4.8.

use super::args::{Args, double, to_double};
use super::format::integer as format_integer_picture;
use super::format::number::{self as format_number_picture, Number, Precision};
use super::signature::{Depends, FunctionEntry, fun};
use crate::context::MATH_NAMESPACE;
use crate::eval::CallContext;
use phoenixmldb_xdm::atomic::Decimal;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::names::is_ncname;
use phoenixmldb_xdm::{Atomic, AtomicType, ErrorCode, QName, Sequence};

const fn math(local: &'static str, run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>) -> FunctionEntry {
    super::signature::function(MATH_NAMESPACE, local, &["xs:double?"], "xs:double?", run)
}

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("abs", &["xs:numeric?"], "xs:numeric?", |_, args| map_number(&args, abs)),
    fun("ceiling", &["xs:numeric?"], "xs:numeric?", |_, args| map_number(&args, ceiling)),
    fun("floor", &["xs:numeric?"], "xs:numeric?", |_, args| map_number(&args, floor)),
    fun("round", &["xs:numeric?", "xs:integer"], "xs:numeric?", |_, args| rounded(args, false)).required(1),
    fun("round-half-to-even", &["xs:numeric?", "xs:integer"], "xs:numeric?", |_, args| rounded(args, true)).required(1),
    fun("number", &["xs:anyAtomicType?"], "xs:double", number).required(0).depends(Depends::Focus),
    fun("format-integer", &["xs:integer?", "xs:string", "xs:string?"], "xs:string", format_integer).required(2),
    fun("format-number", &["xs:numeric?", "xs:string", "xs:string?"], "xs:string", format_number)
        .required(2)
        .depends(Depends::Context),
    super::signature::function(MATH_NAMESPACE, "pi", &[], "xs:double", |_, _| Ok(double(std::f64::consts::PI))),
    math("exp", |_, args| map_double(args, f64::exp)),
    math("exp10", |_, args| map_double(args, |x| 10_f64.powf(x))),
    math("log", |_, args| map_double(args, f64::ln)),
    math("log10", |_, args| map_double(args, f64::log10)),
    math("sqrt", |_, args| map_double(args, f64::sqrt)),
    math("sin", |_, args| map_double(args, f64::sin)),
    math("cos", |_, args| map_double(args, f64::cos)),
    math("tan", |_, args| map_double(args, f64::tan)),
    math("asin", |_, args| map_double(args, f64::asin)),
    math("acos", |_, args| map_double(args, f64::acos)),
    math("atan", |_, args| map_double(args, f64::atan)),
    super::signature::function(MATH_NAMESPACE, "pow", &["xs:double?", "xs:numeric"], "xs:double?", pow),
    super::signature::function(MATH_NAMESPACE, "atan2", &["xs:double", "xs:double"], "xs:double", atan2),
];

fn map_double(args: Vec<Sequence>, apply: fn(f64) -> f64) -> Result<Sequence> {
    Ok(Args::new(args).double(0)?.map_or(Sequence::Empty, |value| double(apply(value))))
}

fn pow(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (Some(base), Some(exponent)) = (args.double(0)?, args.double(1)?) else { return Ok(Sequence::Empty) };
    Ok(double(if base == 1.0 { 1.0 } else { base.powf(exponent) }))
}

fn atan2(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    Ok(double(args.double(0)?.unwrap_or(f64::NAN).atan2(args.double(1)?.unwrap_or(f64::NAN))))
}

fn map_number(args: &[Sequence], apply: fn(&Atomic) -> Result<Atomic>) -> Result<Sequence> {
    match args[0].atomize()?.first() {
        None => Ok(Sequence::Empty),
        Some(value) => Ok(Sequence::from(apply(value)?)),
    }
}

fn not_a_number(value: &Atomic) -> Box<Error> {
    fail("XPTY0004", format!("expected a number, found {}", value.type_of()))
}

fn overflow() -> Box<Error> {
    fail("FOAR0002", "the result is too large")
}

fn abs(value: &Atomic) -> Result<Atomic> {
    Ok(match value {
        Atomic::Integer(value, _) => Atomic::Integer(value.abs(), AtomicType::Integer),
        Atomic::Decimal(value) => Atomic::Decimal(value.abs()),
        Atomic::Double(value) => Atomic::Double(value.abs()),
        Atomic::Float(value) => Atomic::Float(value.abs()),
        other => return Err(not_a_number(other)),
    })
}

fn floor(value: &Atomic) -> Result<Atomic> {
    Ok(match value {
        Atomic::Integer(value, _) => Atomic::Integer(value.clone(), AtomicType::Integer),
        Atomic::Decimal(value) => Atomic::Decimal(Decimal::from(&value.floor())),
        Atomic::Double(value) => Atomic::Double(value.floor()),
        Atomic::Float(value) => Atomic::Float(value.floor()),
        other => return Err(not_a_number(other)),
    })
}

fn ceiling(value: &Atomic) -> Result<Atomic> {
    Ok(match value {
        Atomic::Integer(value, _) => Atomic::Integer(value.clone(), AtomicType::Integer),
        Atomic::Decimal(value) => Atomic::Decimal(Decimal::from(&value.ceiling())),
        Atomic::Double(value) => Atomic::Double(value.ceil()),
        Atomic::Float(value) => Atomic::Float(value.ceil()),
        other => return Err(not_a_number(other)),
    })
}

/// Rounds the exact value of a floating-point number, as F&O 3.1 §4.4.4 demands. A result of zero keeps the sign.
fn round_floating(value: f64, precision: i128, to_even: bool) -> f64 {
    let rounded = Decimal::from_f64(value).and_then(|exact| exact.rounded(precision, to_even));
    match rounded {
        Some(rounded) if rounded.is_zero() => 0.0_f64.copysign(value),
        Some(rounded) => rounded.to_f64(),
        None => value,
    }
}

fn rounded(args: Vec<Sequence>, to_even: bool) -> Result<Sequence> {
    let args = Args::new(args);
    let precision = args.integer(1)?.unwrap_or(0);
    let Some(value) = args.atomic(0)? else { return Ok(Sequence::Empty) };
    Ok(Sequence::from(match value {
        Atomic::Integer(value, _) => {
            if precision >= 0 {
                Atomic::Integer(value, AtomicType::Integer)
            } else {
                let rounded = Decimal::from(&value).rounded(precision, to_even).ok_or_else(overflow)?;
                Atomic::Integer(rounded.trunc(), AtomicType::Integer)
            }
        }
        Atomic::Decimal(value) => Atomic::Decimal(value.rounded(precision, to_even).ok_or_else(overflow)?),
        Atomic::Double(value) => {
            // Without a precision, the exact value of the double decides what is half.
            if precision == 0 && !to_even {
                Atomic::Double(round_half_up(value))
            } else {
                Atomic::Double(round_floating(value, precision, to_even))
            }
        }
        Atomic::Float(value) => {
            if precision == 0 && !to_even {
                Atomic::Float(round_half_up(f64::from(value)) as f32)
            } else {
                Atomic::Float(round_floating(f64::from(value), precision, to_even) as f32)
            }
        }
        other => return Err(not_a_number(&other)),
    }))
}

/// `fn:round` of a double: a half is rounded towards positive infinity.
pub(super) fn round_half_up(value: f64) -> f64 {
    let floor = value.floor();
    let rounded = if value - floor >= 0.5 { floor + 1.0 } else { floor };
    if rounded == 0.0 && value.is_sign_negative() { -0.0 } else { rounded }
}

fn number(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let value = match args.first() {
        Some(arg) => arg.atomize()?,
        None => Sequence::One(ctx.context_item()?.clone()).atomize()?,
    };
    if value.len() > 1 {
        let message =
            format!("fn:number needs one value, but the array has {}; for its items, write a/_/number()", value.len());
        return Err(fail("XPTY0004", message));
    }
    let value = value.first().and_then(|value| value.cast_as(AtomicType::Double, &|_| None).ok());
    Ok(double(value.map_or(Ok(f64::NAN), |value| to_double(&value))?))
}

fn picture_error(error: super::format::PictureError) -> Box<Error> {
    Box::new(Error::new(ErrorCode(error.code), error.message))
}

fn format_integer(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let Some(value) = args.whole(0)? else { return Ok(Sequence::string("")) };
    let picture = format_integer_picture::Picture::read(&args.text_or_empty(1)?).map_err(picture_error)?;
    Ok(Sequence::string(picture.format(value.is_negative(), &value.abs().to_string())))
}

/// The name of a decimal format: a QName or an EQName. Error: FODF1280.
fn format_name(ctx: &CallContext<'_>, text: &str) -> Result<QName> {
    let unknown = || fail("FODF1280", format!("{} is not a valid decimal format name", quoted(text)));
    let text = text.trim();
    if let Some((uri, local)) = text.strip_prefix("Q{").and_then(|rest| rest.split_once('}')) {
        return if is_ncname(local) { Ok(QName::new("", uri, local)) } else { Err(unknown()) };
    }
    match text.split_once(':') {
        Some((prefix, local)) if is_ncname(prefix) && is_ncname(local) => {
            let uri = ctx.static_context.namespaces.get(prefix).ok_or_else(unknown)?;
            Ok(QName::new(prefix, uri.clone(), local))
        }
        None if is_ncname(text) => Ok(QName::local(text)),
        _ => Err(unknown()),
    }
}

fn format_number(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let name = args.text(2)?.map(|text| format_name(ctx, &text)).transpose()?;
    let stylesheet = ctx.evaluator.program.stylesheet.as_ref();
    let format =
        stylesheet.map_or(&ctx.static_context.decimal_formats, |stylesheet| &stylesheet.decimal_formats).get(&name);
    let format = format.ok_or_else(|| fail("FODF1280", "no decimal format with this name is declared"))?;
    let number = match args.atomic(0)? {
        None => Number::NaN,
        Some(Atomic::Double(value)) if !value.is_finite() => special(value),
        Some(Atomic::Float(value)) if !value.is_finite() => special(f64::from(value)),
        Some(Atomic::Double(value)) => Number::from_decimal(&format!("{value:?}"), Precision::Double),
        Some(Atomic::Float(value)) => Number::from_decimal(&format!("{value:?}"), Precision::Float),
        Some(value) => Number::from_decimal(&value.to_str(), Precision::Exact),
    };
    let text = format_number_picture::format_number(&number, &args.text_or_empty(1)?, format);
    Ok(Sequence::string(text.map_err(picture_error)?))
}

fn special(value: f64) -> Number {
    if value.is_nan() { Number::NaN } else { Number::Infinite(value < 0.0) }
}
