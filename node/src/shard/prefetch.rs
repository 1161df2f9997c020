//! Has memory brought into the processor's caches without waiting for it. A place beyond the end is asked for in vain, and never read.

use branches::prefetch_read_data;

/// Into the first cache.
#[inline]
pub fn to_l1<T>(items: &[T], at: usize) {
    prefetch_read_data::<T, 0>(items.as_ptr().wrapping_add(at));
}

/// Into the second cache, which has more lines on their way at a time: for what is fetched beside something else.
#[inline]
pub fn to_l2<T>(items: &[T], at: usize) {
    prefetch_read_data::<T, 1>(items.as_ptr().wrapping_add(at));
}
