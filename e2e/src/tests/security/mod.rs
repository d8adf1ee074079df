//! Authentication, authorization and TLS.

pub mod ca_rotation;
pub mod custom_certificate;
pub mod deleted_secrets;
pub mod rbac;
pub mod token_keys;
