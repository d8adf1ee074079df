//! Handles the panic of a storage thread, whose queued jobs would otherwise never complete.

use std::thread;

/// A guard that calls the function if its thread panics.
pub struct OnPanic<F: FnMut()>(pub F);

impl<F: FnMut()> Drop for OnPanic<F> {
    fn drop(&mut self) {
        if thread::panicking() {
            (self.0)();
        }
    }
}
