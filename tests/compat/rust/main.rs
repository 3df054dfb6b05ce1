//! A program that uses `kvorum-core` as the releases from 8a31f71 on offer it: `storage`, `lsm`, `ring`,
//! `quorum`, `version`, `sim::run` and the types that they name. It has to build and pass with every later
//! version, unchanged.
//!
//! Results are bound to their types, so a changed signature breaks the build. Additions must not: no `match` is
//! exhaustive, and a struct that has a constructor or a default is made with it.

#![allow(
    deprecated,
    reason = "what is renamed keeps its old name as a deprecated alias, and this program keeps using it"
)]

mod lsm;
mod quorum;
mod ring;
mod sim;
mod space;
mod storage;
mod version;

/// Does not build if a field is gone, private or of another type.
macro_rules! fields {
    ($owner:ty { $($name:tt: $type:ty),+ $(,)? }) => {
        const _: fn(&$owner) = |owner| { $(let _: &$type = &owner.$name;)+ };
    };
}
use fields;

/// Does not build if a type has lost one of these traits.
macro_rules! implements {
    ($($type:ty),+ => $($bounds:tt)+) => {
        const _: () = {
            const fn has<T: $($bounds)+>() {}
            $(has::<$type>();)+
        };
    };
}
use implements;
