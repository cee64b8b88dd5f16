//! Client programs that coordinate through the ensemble.

mod contender;

pub use contender::{Contender, ContenderEvent};
