//! Declares the planted bugs of a protocol: known mistakes that the checks must find.

/// Programs can match on the public enum `Bug`, so it gains no variant. Further bugs go into the
/// block `private`, which declares the enum `PrivateBug`. Scenarios and `BUGS` make no difference.
macro_rules! planted_bugs {
    (
        $Bugs:ident { $($(#[doc = $doc:literal])+ $Bug:ident = $name:literal,)+ }
        $(private { $($(#[doc = $private_doc:literal])+ $Private:ident = $private_name:literal,)+ })?
    ) => {
        /// A known mistake that a scenario can plant in this protocol, to test the checks.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Bug { $($(#[doc = $doc])+ $Bug,)+ }

        /// `BUGS[bug as usize]` describes `bug`.
        pub const BUGS: &[$crate::base::keys::BugSwitch] = &[
            $($crate::base::keys::BugSwitch {
                name: $name,
                doc: $crate::base::keys::declare::strip_leading_space(concat!($($doc),+)),
            },)+
            $($($crate::base::keys::BugSwitch {
                name: $private_name,
                doc: $crate::base::keys::declare::strip_leading_space(concat!($($private_doc),+)),
            },)+)?
        ];

        impl From<Bug> for &'static str {
            fn from(bug: Bug) -> Self {
                BUGS[bug as usize].name
            }
        }

        /// The planted bugs that are enabled. The default enables none.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
        pub struct $Bugs(u64);

        impl $Bugs {
            /// Enables the bugs with these names. Ignores the names of bugs in other protocols.
            pub fn from_names(names: &[String]) -> Self {
                let index = |name: &String| BUGS.iter().position(|bug| bug.name == name);
                $Bugs(names.iter().filter_map(index).fold(0, |set, index| set | 1 << index))
            }

            /// Enables only `bug`.
            pub const fn from_bug(bug: Bug) -> Self {
                $Bugs(1 << bug as u8)
            }

            /// Returns true if `bug` is enabled.
            #[inline]
            pub const fn has_bug(self, bug: Bug) -> bool {
                let is_enabled = self.0 >> (bug as u8) & 1 == 1;
                if is_enabled {
                    $crate::base::cold_path();
                }
                is_enabled
            }
        }

        $(
            #[derive(Clone, Copy, PartialEq, Eq, Debug)]
            pub(super) enum PrivateBug { $($(#[doc = $private_doc])+ $Private,)+ }

            impl PrivateBug {
                /// The place of the bug in `BUGS`.
                const fn index(self) -> usize {
                    BUGS.len() - [$($private_name),+].len() + self as usize
                }
            }

            impl From<PrivateBug> for &'static str {
                fn from(bug: PrivateBug) -> Self {
                    BUGS[bug.index()].name
                }
            }

            impl $Bugs {
                pub(super) const fn has_private_bug(self, bug: PrivateBug) -> bool {
                    self.0 >> bug.index() & 1 == 1
                }
            }
        )?

        #[test]
        fn planted_bugs_are_named_after_their_variants() {
            $(
                let variant = stringify!($Bug).chars().flat_map(|letter| {
                    letter.is_uppercase().then_some('-').into_iter().chain(letter.to_lowercase())
                });
                let variant: String = variant.collect();
                assert_eq!($name.split_once('/').unwrap().1, &variant[1..]);
                assert_eq!($Bugs::from_names(&[$name.to_owned()]), $Bugs::from_bug(Bug::$Bug));
                assert!($Bugs::from_bug(Bug::$Bug).has_bug(Bug::$Bug) && !$Bugs::default().has_bug(Bug::$Bug));
            )+
        }
    };
}

pub(super) use planted_bugs;
