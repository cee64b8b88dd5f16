//! Describes a violation as data, for the code that groups, shrinks and explains failures.

use crate::base::NodeId;

/// Why a check found a violation. Rewording the message of the violation does not change its cause.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Cause {
    pub check: &'static str,
    /// Distinguishes the ways in which the check can fail, such as `no-leader`.
    pub kind: &'static str,
    pub nodes: Vec<NodeId>,
}

impl Cause {
    pub fn new(check: &'static str, kind: &'static str) -> Self {
        Cause { check, kind, nodes: Vec::new() }
    }

    #[must_use]
    pub fn with_nodes(self, nodes: Vec<NodeId>) -> Self {
        Cause { nodes, ..self }
    }

    /// Two failures are the same failure if this name is equal. It has no comma, quote or line break.
    pub fn name_failure_kind(&self) -> String {
        format!("{}/{}", self.check, self.kind)
    }
}
