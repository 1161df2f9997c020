//! CPU cache prefetch hints. An out-of-bounds index is harmless, because the address is never dereferenced.

use branches::prefetch_read_data;

/// Prefetches `items[index]` into the L1 cache.
#[inline]
pub fn to_l1<T>(items: &[T], index: usize) {
    prefetch_read_data::<T, 0>(items.as_ptr().wrapping_add(index));
}

/// Prefetches `items[index]` into the L2 cache, which allows more loads in flight. Use it alongside other prefetches.
#[inline]
pub fn to_l2<T>(items: &[T], index: usize) {
    prefetch_read_data::<T, 1>(items.as_ptr().wrapping_add(index));
}
