#!/usr/bin/env bash
# Compiles the RocksDB sources of the crate librocksdb-sys: ./rocksdb.sh FOLDER [PROFILE] writes FOLDER/librocksdb.a.
#
# Cargo compiles each of the about 340 files alone, and spends most of the time on the same headers. This script compiles a few
# dozen files as one unit, which takes a third of the time. If a unit does not compile, its files are compiled one by one. So
# the build survives a new release of RocksDB whose files do not go together.
#
# For the profile `dev`, only the hot files are optimized, and files that nothing links are left out.
set -euo pipefail
folder=$1
profile=${2:-release}

# Checksums, comparisons, memtables, and the building, caching and reading of blocks.
hot='^(util/(crc32c|xxhash|hash|coding|comparator)|memtable/skiplistrep|cache/lru_cache|db/(memtable|dbformat|db_iter)'
hot+='|table/(merging_iterator|block_based/(block|block_builder|block_based_table_iterator)))\.cc$'
# If a development build fails to link with an undefined symbol of RocksDB, remove its file from this list.
unused='^(tools/|test_util/transaction|table/(adaptive|sst_file_(dumper|reader))|env/fs_on_demand'
unused+='|db/(experimental|repair|db_impl/db_impl_follower)'
unused+='|utilities/(agg_merge|backup|blob_db|cache_dump|cassandra|convenience|debug|env_mirror|fault_injection|leveldb'
unused+='|option_change|persistent_cache|secondary_index|simulator_cache|sorted_run'
unused+='|transactions/(lock|optimistic|pessimistic|transaction_|write_)))'

# Prints the folder in which cargo keeps the sources of a crate.
sources_of() {
    cargo metadata --format-version 1 --locked 2>/dev/null |
        grep -o "\"manifest_path\":\"[^\"]*/$1-[^/\"]*/Cargo.toml\"" | head -n 1 | cut -d'"' -f4 | xargs dirname
}
rocksdb=$(sources_of librocksdb-sys)
lz4=$(sources_of lz4-sys)
zstd=$(sources_of zstd-sys)

# The same flags as in build.rs of the crate, for Linux and for the features in our Cargo.toml.
compile=(g++ -c -w -std=c++20 -fPIC -ffunction-sections -fdata-sections -include cstdint
    -I "$rocksdb/rocksdb/include" -I "$rocksdb/rocksdb" -I "$rocksdb" -I "$lz4/liblz4/lib" -I "$zstd/zstd/lib"
    -DLZ4=1 -DZSTD=1 -DNDEBUG=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
    -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
    -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT)

# RocksDB chooses its checksums when it is compiled. With these two instruction sets, which all x86-64 processors since 2010
# have, a checksum takes a fraction of the time. The programs say so if a processor lacks them.
[ "$(uname -m)" != x86_64 ] || compile+=(-msse4.2 -mpclmul)

work=$(mktemp -d "${TMPDIR:-/tmp}/rocksdb.XXXXXX")
trap 'rm -rf "$work"' EXIT
grep -v '^util/build_version.cc$' "$rocksdb/rocksdb_lib_sources.txt" | grep . >"$work/sources"
# The name of a unit ends in its optimization flag.
if [ "$profile" = dev ]; then
    grep -E "$hot" "$work/sources" >"$work/unit-O2"
    grep -vE "$hot|$unused" "$work/sources" >"$work/cold"
    split -n l/8 -d --additional-suffix=-Og "$work/cold" "$work/unit"
else
    split -n l/16 -d --additional-suffix=-O2 "$work/sources" "$work/unit"
fi
echo "../build_version.cc" >"$work/unitversion-O2"
units=("$work"/unit*)

unit() {
    local list=$1 file number=0
    compile+=("-${list##*-}")
    sed 's/.*/#include "&"/' "$list" >"$list.cc"
    "${compile[@]}" "$list.cc" -o "$list.o" 2>"$list.log" && return
    while read -r file; do
        number=$((number + 1))
        "${compile[@]}" "$rocksdb/rocksdb/$file" -o "$list.$number.o"
    done <"$list"
}
export -f unit
export rocksdb
# Bash cannot export an array, but it can export its declaration.
export declared="$(declare -p compile)"
compiled=0
printf '%s\0' "${units[@]}" |
    xargs -0 -P "$(nproc)" -n 1 bash -euo pipefail -c 'eval "$declared"; unit "$0"; echo' |
    while read -r; do printf '  %-10s %d of %d units compiled\n' rocksdb $((++compiled)) ${#units[@]} >&2; done

mkdir -p "$folder"
# Renamed at the end, so that an interrupted run leaves no broken library.
ar crs "$folder/partial" "$work"/*.o
mv "$folder/partial" "$folder/librocksdb.a"
