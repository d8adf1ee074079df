//! The errors that the store itself gives to tasks. From feature level 5 on the state has a code for each, and whoever
//! shows a task makes the sentence.

/// The first character of each code. No error of a worker begins with it.
pub const MARK: char = '\0';

pub(crate) const EXPIRED: &str = "\0too late";

pub(crate) const TIMED_OUT: &str = "\0ran too long";

const LEASES_RAN_OUT: &str = "\0leases ran out ";

/// The error of a task that was given up because its workers were lost.
pub(crate) fn leases_ran_out(level: u32, leases: u32) -> String {
    let code = format!("{LEASES_RAN_OUT}{leases}");
    match level {
        // The state has the sentence, so no release may reword it.
        ..5 => message(&code),
        5.. => code,
    }
}

pub(crate) fn message(error: &str) -> String {
    match error {
        EXPIRED => "expired before it started".into(),
        TIMED_OUT => "the attempt timed out".into(),
        error => match error.strip_prefix(LEASES_RAN_OUT) {
            Some(leases) => format!("abandoned: {leases} leases ran out"),
            None => error.into(),
        },
    }
}
