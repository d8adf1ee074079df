//! Authentication, authorization and TLS.

pub mod assigned_ids;
pub mod ca_rotation;
pub mod custom_certificate;
pub mod default_access;
pub mod deleted_secrets;
mod id_policy;
pub mod mounted_secret;
pub mod rbac;
pub mod token_keys;
