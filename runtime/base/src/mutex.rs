//! A mutex without poisoning.
//!
//! The runtime's locks protect data that stays consistent if a thread panics, or else the panic has
//! already stopped the kernel. Either way, other threads must be able to finish their work.

use std::sync::{MutexGuard, PoisonError, TryLockError};

#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(std::sync::Mutex<T>);

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Self {
        Self(std::sync::Mutex::new(value))
    }
}

impl<T: ?Sized> Mutex<T> {
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if another thread holds the lock.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        match self.0.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Mutex;

    #[test]
    fn lock_is_usable_after_a_panic() {
        let mutex = Mutex::new(0);
        let panicked = std::panic::catch_unwind(|| {
            let mut value = mutex.lock();
            *value = 1;
            panic!("under the lock");
        });
        assert!(panicked.is_err());
        let held = mutex.lock();
        assert_eq!(*held, 1);
        assert!(mutex.try_lock().is_none());
        drop(held);
        assert_eq!(mutex.try_lock().as_deref(), Some(&1));
    }
}
