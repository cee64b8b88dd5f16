//! Declares a set of nodes that is one integer, with one bit for each node.
//!
//! The width of the integer limits the size of a cluster, and is part of the digest of every
//! message that contains a set. So [`NodeSet`](super::NodeSet) has 64 bits, and a protocol with
//! larger clusters declares a wider set. A macro keeps the operations `const`, which a type
//! parameter for the width would not.

/// Declares the set and the operations that do not depend on its width.
///
/// The declaring module adds `contains`, `len`, `iter` and `Debug` on top of the private methods
/// `has_bit`, `count_bits` and `pop_lowest`, because a set may give a pattern of bits a special
/// meaning.
macro_rules! declare_node_set {
    ($(#[$attribute:meta])* $vis:vis struct $name:ident($bits_vis:vis $bits:ty);) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
        $vis struct $name($bits_vis $bits);

        impl $name {
            /// The set without nodes.
            $vis const EMPTY: Self = Self(0);
            /// Number of bits. Only a node with a lower id can be added or removed.
            $vis const CAPACITY: u32 = <$bits>::BITS;

            /// Returns the set with `node`, whose id must be below [`Self::CAPACITY`].
            $vis const fn with_node(self, node: $crate::base::NodeId) -> Self {
                Self(self.0 | 1 << node.0)
            }

            /// Returns the set without `node`, whose id must be below [`Self::CAPACITY`].
            $vis const fn without_node(self, node: $crate::base::NodeId) -> Self {
                Self(self.0 & !(1 << node.0))
            }

            /// Returns the nodes that are in at least one of the two sets.
            $vis const fn union(self, other: Self) -> Self {
                Self(self.0 | other.0)
            }

            /// Returns the nodes that are in this set, but not in `other`.
            $vis const fn difference(self, other: Self) -> Self {
                Self(self.0 & !other.0)
            }

            /// Returns the nodes that are in both sets.
            $vis const fn intersection(self, other: Self) -> Self {
                Self(self.0 & other.0)
            }

            /// Returns true if the set contains no node.
            $vis const fn is_empty(self) -> bool {
                self.0 == 0
            }

            #[inline]
            const fn has_bit(self, node: $crate::base::NodeId) -> bool {
                self.0 >> node.0 & 1 == 1
            }

            #[inline]
            const fn count_bits(self) -> u32 {
                self.0.count_ones()
            }

            /// Removes and returns the node with the lowest id.
            #[inline]
            const fn pop_lowest(&mut self) -> Option<$crate::base::NodeId> {
                if self.0 == 0 {
                    return None;
                }

                let lowest = self.0.trailing_zeros();
                self.0 &= self.0 - 1;
                Some($crate::base::NodeId(lowest))
            }
        }

        impl FromIterator<$crate::base::NodeId> for $name {
            fn from_iter<T: IntoIterator<Item = $crate::base::NodeId>>(nodes: T) -> Self {
                nodes.into_iter().fold(Self::EMPTY, Self::with_node)
            }
        }
    };
}

pub(crate) use declare_node_set;
