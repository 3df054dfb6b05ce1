//! What handlers have in common: answers and queries, the listener, the checks of origin, login and memory, and the files of the
//! web page. Each part imports only those listed before it.

pub mod response;

pub mod guard;
pub mod query;

pub mod budget;
pub mod early;
pub mod page;

pub mod login;
