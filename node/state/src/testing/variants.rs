//! Lists that must have an item for each variant of an enum.

/// An array of the items. It does not compile unless their patterns cover `$kind`.
macro_rules! for_each_variant {
    ($kind:ty { $($pattern:pat => $item:expr,)* }) => {{
        #[allow(unreachable_patterns, reason = "a variant may have several items")]
        let _is_exhaustive = |value: $kind| match value {
            $($pattern => {})*
        };
        [$($item),*]
    }};
}

pub(crate) use for_each_variant;
