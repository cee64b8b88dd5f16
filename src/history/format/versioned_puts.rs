//! The events for the conditional puts of MIT's course 6.5840.
//!
//! A put has the value `[value, version, result]`, and a get returns `[value, version]`. A refused
//! put is an `ok` too, because its result shows that the key had another version.

use crate::base::keys::choices;

/// The function of a put that takes effect only if the key has the given version.
pub(crate) const VERSIONED_PUT: &str = "versioned-put";

choices! {
    /// The response to a put, with its name in the course.
    pub(crate) enum PutResult {
        /// The key had the version.
        Ok = "OK",
        /// The key had another version.
        WrongVersion = "ErrVersion",
        /// The version is not 0, and the key did not exist.
        NoKey = "ErrNoKey",
        /// A repeated request was refused, but an earlier one may have taken effect.
        Maybe = "ErrMaybe",
    }
}
