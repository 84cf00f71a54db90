//! The server's global allocator: mimalloc, with every allocation reported to [`phoenixmldb_memory`].
//!
//! This is the only crate that may contain `unsafe`. It forwards each call unchanged, and never reads or writes a block.

use mimalloc::MiMalloc;
use phoenixmldb_memory::samples::{allocated, freed};
use std::alloc::{GlobalAlloc, Layout};

/// Install it with `#[global_allocator]`. Without it, no request is charged anything.
pub struct TrackingAllocator;

// SAFETY: every method passes its arguments to mimalloc, and returns its result. The reports do not unwind.
unsafe impl GlobalAlloc for TrackingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        let block = unsafe { MiMalloc.alloc(layout) };
        allocated(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        let block = unsafe { MiMalloc.alloc_zeroed(layout) };
        allocated(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // First, because another thread may get the address as soon as the block is free.
        freed(block.addr(), layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        freed(block.addr(), layout.size());
        // SAFETY: the caller upholds the same contract.
        let moved = unsafe { MiMalloc.realloc(block, layout, new_size) };
        allocated(moved.addr(), new_size);
        moved
    }
}

// SAFETY: this is the declaration in mimalloc.h, and the function has no preconditions.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Returns freed memory to the operating system now, instead of after mimalloc's delay.
pub fn release_freed_memory() {
    mi_collect(true);
}
