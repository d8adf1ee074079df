//! Counts the work of a thread, so that tests can limit an entry's cost without timing it.

#[cfg(any(test, feature = "testing"))]
thread_local! {
    static VISITS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
    static READ_BYTES: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// Counts a row or an index entry that is looked at. Does nothing outside tests.
#[inline(always)]
pub(crate) fn visit() {
    #[cfg(any(test, feature = "testing"))]
    VISITS.set(VISITS.get() + 1);
}

/// Counts bytes that are hashed or parsed, and returns them.
#[inline(always)]
pub(crate) fn read_all(bytes: &[u8]) -> &[u8] {
    #[cfg(any(test, feature = "testing"))]
    READ_BYTES.set(READ_BYTES.get() + bytes.len() as u64);
    bytes
}

/// Returns the visits and the bytes that `work` has read.
#[cfg(any(test, feature = "testing"))]
pub(crate) fn count_work(work: impl FnOnce()) -> (u64, u64) {
    let (visits, bytes) = (VISITS.get(), READ_BYTES.get());
    work();
    (VISITS.get() - visits, READ_BYTES.get() - bytes)
}
