//! The server's global allocator: jemalloc, with every allocation reported to [`phoenixmldb_memory`].
//!
//! This is the only crate that may contain `unsafe`. It forwards each call unchanged, and never reads or writes a block.

use phoenixmldb_memory::samples::{allocated, freed};
use std::alloc::{GlobalAlloc, Layout};
use std::ptr::null_mut;
use tikv_jemallocator::Jemalloc;

/// jemalloc's options, which `MALLOC_CONF` can override.
///
/// - Without the background thread, an idle node would keep its freed memory.
/// - The default number of arenas follows the cores of the host, which suits no small container on a large one.
/// - Transparent huge pages nearly double the resident memory of a node that serves queries.
#[cfg(target_os = "linux")]
// SAFETY: jemalloc declares this symbol as a weak pointer to a C string, for programs to define.
#[unsafe(export_name = "malloc_conf")]
#[used]
static OPTIONS: &u8 =
    &c"background_thread:true,max_background_threads:1,dirty_decay_ms:2000,narenas:16,thp:never".to_bytes_with_nul()[0];

/// Install it with `#[global_allocator]`. Without it, no request is charged anything.
pub struct TrackingAllocator;

// SAFETY: every method passes its arguments to jemalloc, and returns its result. The reports do not unwind.
unsafe impl GlobalAlloc for TrackingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        let block = unsafe { Jemalloc.alloc(layout) };
        allocated(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        let block = unsafe { Jemalloc.alloc_zeroed(layout) };
        allocated(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // First, because another thread may get the address as soon as the block is free.
        freed(block.addr(), layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { Jemalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        freed(block.addr(), layout.size());
        // SAFETY: the caller upholds the same contract.
        let moved = unsafe { Jemalloc.realloc(block, layout, new_size) };
        allocated(moved.addr(), new_size);
        moved
    }
}

/// Returns freed memory to the operating system now, instead of after jemalloc's delay.
pub fn release_freed_memory() {
    // SAFETY: the name is a C string, and this command neither reads nor writes a value. 4096 stands for all arenas.
    unsafe { tikv_jemalloc_sys::mallctl(c"arena.4096.purge".as_ptr(), null_mut(), null_mut(), null_mut(), 0) };
}
