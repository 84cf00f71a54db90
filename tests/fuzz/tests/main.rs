//! Fuzz targets outside the query engine. They form one binary, so shared code is compiled and linked once.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod backups;
mod definitions;
mod imports;

/// Signatures, header types and extreme numbers of the archive formats.
const ARCHIVE_PIECES: &[&[u8]] = &[
    b"\0",
    b"\0\0\0\0",
    b"\xFF\xFF",
    b"\xFF\xFF\xFF\xFF",
    b"\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF",
    b"\x80",
    b"77777777777",
    b"L",
    b"K",
    b"S",
    b"x",
    b"g",
    b"../",
    b"/",
    b"%metadata",
    b"29 size=18446744073709551615\n",
    b"PK\x01\x02",
    b"PK\x03\x04",
    b"PK\x05\x06",
    b"PK\x06\x06",
    b"\x1F\x8B\x08",
    b"\x28\xB5\x2F\xFD",
    b"BZh9",
    b"\xFD7zXZ\0",
];
