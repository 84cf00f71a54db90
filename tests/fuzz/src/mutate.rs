//! Makes a new input from seeds, by edits that depend only on the random number generator.

/// Longest text, in bytes.
const TEXT_BYTES_MAX: usize = 4_096;

/// Longest binary input, in bytes: a tar archive of a few files.
const BINARY_BYTES_MAX: usize = 32 << 10;

/// A small generator of random numbers, so that a seed always gives the same inputs (xorshift64*).
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D)
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound.max(1) as u64).unwrap()
    }

    fn one<'a, T>(&mut self, of: &'a [Vec<T>]) -> &'a [T] {
        &of[self.below(of.len())]
    }
}

/// Edits a seed. `unit` turns a random number into a character or a byte.
fn edited<T: Copy>(random: &mut Random, seeds: &[Vec<T>], pieces: &[Vec<T>], unit: fn(u64) -> T) -> Vec<T> {
    let mut input = random.one(seeds).to_vec();
    for _ in 0..=random.below(6) {
        let at = random.below(input.len() + 1);
        let end = (at + 1 + random.below(12)).min(input.len());
        match random.below(8) {
            0 => drop(input.drain(at..end)),
            1 => drop(input.splice(at..at, random.one(pieces).iter().copied())),
            2 => drop(input.splice(at..end, random.one(pieces).iter().copied())),
            3 => {
                let repeated = input[at..end].repeat(1 + random.below(30));
                drop(input.splice(at..at, repeated));
            }
            4 => {
                let other = random.one(seeds);
                let from = random.below(other.len() + 1);
                let to = from + random.below(other.len() - from + 1);
                drop(input.splice(at..end, other[from..to].iter().copied()));
            }
            5 if at < input.len() => {
                let other = random.below(input.len());
                input.swap(at, other);
            }
            6 if at < input.len() => input[at] = unit(random.next()),
            _ => input.truncate(at.max(1)),
        }
    }
    input
}

pub(crate) fn text(random: &mut Random, seeds: &[Vec<char>], pieces: &[Vec<char>]) -> String {
    let unit = |number: u64| char::from_u32(u32::try_from(number % 0x300).unwrap()).unwrap();
    let mut text: String = edited(random, seeds, pieces, unit).into_iter().collect();
    while text.len() > TEXT_BYTES_MAX {
        text.pop();
    }
    text
}

pub(crate) fn bytes(random: &mut Random, seeds: &[Vec<u8>], pieces: &[Vec<u8>]) -> Vec<u8> {
    // Binary formats have offsets, so most inputs keep their length in order to get past the first check.
    let mut input = match random.below(3) {
        0 => edited(random, seeds, pieces, |number| number.to_be_bytes()[0]),
        _ => overwritten(random, seeds, pieces),
    };
    input.truncate(BINARY_BYTES_MAX);
    if random.below(8) > 0 {
        repair_tar_checksums(&mut input);
    }
    input
}

fn overwritten(random: &mut Random, seeds: &[Vec<u8>], pieces: &[Vec<u8>]) -> Vec<u8> {
    let mut input = random.one(seeds).to_vec();
    // A tar archive is mostly padding, so edits start near bytes that are not zero.
    let used: Vec<usize> = (0..input.len()).filter(|at| input[*at] != 0).collect();
    for _ in 0..=random.below(4) {
        let at = used.get(random.below(used.len())).map_or(0, |at| at + random.below(4));
        let byte = [random.next().to_be_bytes()[0]];
        let new = if random.below(2) == 0 { random.one(pieces) } else { &byte[..] };
        input.iter_mut().skip(at).zip(new).for_each(|(old, new)| *old = *new);
    }
    input
}

/// Without this, tar readers would reject every edited header before they look at its fields.
fn repair_tar_checksums(input: &mut [u8]) {
    for header in input.as_chunks_mut::<512>().0.iter_mut().filter(|block| block[257..].starts_with(b"ustar")) {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    }
}
