//! Defines an enum together with a method that describes each variant, written right next to the variant.

macro_rules! described_enum {
    (
        $(#[$outer:meta])*
        $name:ident, $describe:ident $(($names:ident))? -> $row:ty {
            $(
                $(#[$inner:meta])*
                $variant:ident
                $(($($item:ident: $of:ty),+))?
                $({ $($(#[$about:meta])* $field:ident: $kind:ty),+ })?
                => $description:expr;
            )+
        }
    ) => {
        $(#[$outer])*
        pub enum $name {
            $($(#[$inner])* $variant $(($($of),+))? $({ $($(#[$about])* $field: $kind),+ })?,)+
        }

        impl $name {
            // A description need not use all fields of its variant.
            #[allow(unused_variables)]
            pub fn $describe(&self $(, $names: $crate::world::Names<'_>)?) -> $row {
                match self {
                    $(Self::$variant $(($($item),+))? $({ $($field),+ })? => $description,)+
                }
            }
        }
    };
}

pub(crate) use described_enum;
