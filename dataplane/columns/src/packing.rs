//! Lists of numbers, packed into as few bits as each block needs above its minimum.

use bitpacking::{BitPacker, BitPacker4x};
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};

const BLOCK: usize = BitPacker4x::BLOCK_LEN;

pub(crate) fn damaged() -> KvError {
    KvError::damaged("column", "a part of a segment is inconsistent")
}

pub(crate) fn read_u32(reader: &mut Reader<'_>) -> Result<u32, KvError> {
    u32::try_from(reader.varint()?).map_err(|_| damaged())
}

/// The length of the list is not written.
pub(crate) fn pack(mut writer: Writer, numbers: &[u32]) -> Writer {
    let packer = BitPacker4x::new();
    let (blocks, rest) = numbers.as_chunks::<BLOCK>();
    let mut packed = [0; BLOCK * size_of::<u32>()];
    for block in blocks {
        let least = block.iter().copied().min().unwrap_or(0);
        let offsets = block.map(|number| number - least);
        let length = packer.compress(&offsets, &mut packed, packer.num_bits(&offsets));
        writer = writer.varint(least.into()).bytes(&packed[..length]);
    }
    rest.iter().fold(writer, |writer, number| writer.varint((*number).into()))
}

pub(crate) fn unpack(reader: &mut Reader<'_>, count: u32) -> Result<Vec<u32>, KvError> {
    let packer = BitPacker4x::new();
    let mut numbers = vec![0; count as usize];
    let (blocks, rest) = numbers.as_chunks_mut::<BLOCK>();
    for block in blocks {
        let least = read_u32(reader)?;
        let packed = reader.bytes()?;
        let bits = u8::try_from(packed.len() * 8 / BLOCK).ok().filter(|bits| *bits <= 32).ok_or_else(damaged)?;
        packer.decompress(packed, block, bits);
        block.iter_mut().for_each(|number: &mut u32| *number = number.wrapping_add(least));
    }
    for number in rest {
        *number = read_u32(reader)?;
    }
    Ok(numbers)
}

/// As [`pack`], for numbers that never decrease.
pub(crate) fn pack_ascending(writer: Writer, numbers: &[u32]) -> Writer {
    let distances = numbers.iter().scan(0, |last, number| Some(number - std::mem::replace(last, *number)));
    pack(writer, &Vec::from_iter(distances))
}

/// Error: a number reaches `end`.
pub(crate) fn unpack_ascending(reader: &mut Reader<'_>, count: u32, end: usize) -> Result<Vec<u32>, KvError> {
    let mut numbers = unpack(reader, count)?;
    let mut sum: u64 = 0;
    for number in &mut numbers {
        sum += u64::from(*number);
        *number = sum as u32;
    }
    if count == 0 || sum < end as u64 { Ok(numbers) } else { Err(damaged()) }
}
