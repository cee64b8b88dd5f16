//! Implements [`Payload`](crate::process::Payload) for enums.

/// The macro takes an enum and the size of each variant in bytes, as in
/// `Record: Stop => 9, Entry { entry } => entry.size`.
///
/// The kind of a value is the name of its variant. With `Record, Record::Stop => "End": …`, the
/// kind of `Record::Stop` is `End` instead. A generic enum is written
/// `impl[T: Payload] Record<T> as Record: …`.
macro_rules! payload_sizes {
    (impl[$($generics:tt)*] $Type:ty as $Enum:ident $(, $exception:pat => $kind:literal)?:
        $($($Variant:ident $(($first:ident))? $({ $($field:ident),+ })?)|+ => $size:expr),+ $(,)?) => {
        impl<$($generics)*> $crate::process::Payload for $Type {
            const KINDS: &'static [&'static str] = &[$($kind,)? $($(stringify!($Variant),)+)+];

            #[inline]
            fn size(&self) -> u32 {
                match self {
                    $($($Enum::$Variant { $(0: $first,)? $($($field,)+)? .. })|+ => $size,)+
                }
            }

            fn kind(&self) -> &'static str {
                match self {
                    $($exception => $kind,)?
                    $($($Enum::$Variant { .. } => stringify!($Variant),)+)+
                }
            }
        }
    };
    ($Enum:ident $($variants:tt)+) => {
        $crate::replication::payload_sizes! { impl[] $Enum as $Enum $($variants)+ }
    };
}

pub(crate) use payload_sizes;
