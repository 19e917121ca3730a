//! Grows and frees large buffers without blocking other threads.
//!
//! A thread of low priority can lose its processor for a long time, so it must not hold a lock that the
//! host needs. Two such locks are outside our code. glibc locks an arena, which several threads share,
//! while it copies a growing buffer. Linux locks the address space while it unmaps a buffer, and then no
//! other thread can obtain memory.

/// glibc maps a buffer of more than 32 MiB separately, and then resizes it without copying.
const MAPPED_BYTES: usize = 33 << 20;
/// The amount that one step of [`shrink`] returns to the system. It takes less than a millisecond.
const STEP_BYTES: usize = 2 << 20;

/// Returns an empty buffer that is cheap to grow. Its capacity takes no memory until it is written, but
/// mapping and unmapping it is too slow for small amounts of data.
pub fn growable<T>() -> Vec<T> {
    let mut buffer = Vec::new();
    // Without the reservation the buffer still works.
    let _ = buffer.try_reserve_exact(MAPPED_BYTES / size_of::<T>());
    buffer
}

/// Whether a buffer is worth passing to [`free`].
pub(crate) fn is_large<T>(buffer: &Vec<T>) -> bool {
    buffer.capacity() * size_of::<T>() > STEP_BYTES
}

/// Frees a buffer in short steps.
pub fn free<T>(mut buffer: Vec<T>) {
    buffer.clear();
    shrink(&mut buffer);
}

/// Frees the unused capacity of a buffer in short steps.
pub fn shrink<T>(buffer: &mut Vec<T>) {
    let step = STEP_BYTES / size_of::<T>();
    while buffer.capacity() > buffer.len() + step {
        buffer.shrink_to(buffer.capacity() - step);
    }
    if size_of_val(buffer.as_slice()) < STEP_BYTES {
        // Copy the elements, because a mapping for each small buffer would be wasteful.
        let mut mapped = std::mem::replace(buffer, Vec::with_capacity(buffer.len()));
        buffer.append(&mut mapped);
    }
    buffer.shrink_to_fit();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_keeps_the_elements_and_frees_the_rest() {
        for count in [0, 1, 1000, STEP_BYTES / 8, STEP_BYTES, MAPPED_BYTES / 8 + 1] {
            let mut buffer = growable();
            assert!(is_large(&buffer));
            buffer.extend(0..count as u64);
            shrink(&mut buffer);
            assert_eq!(buffer.capacity(), count);
            assert!(buffer.into_iter().eq(0..count as u64), "{count}");
        }
    }
}
