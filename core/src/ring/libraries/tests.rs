//! What changes of the libraries do, and their bytes.

use super::*;
use crate::base::tests::flipped;
use crate::ring::fixture::library;
use alloc::vec;

fn load(name: &str, code: &str, functions: &[&str], replaces: bool) -> LibraryChange {
    LibraryChange::Load { libraries: vec![library(name, code, functions)], replaces }
}

fn changed(libraries: &Libraries, change: &LibraryChange, id: u64) -> Libraries {
    libraries.after(change, id).unwrap().unwrap()
}

fn two() -> Libraries {
    let first = changed(&Libraries::default(), &load("stock", "1", &["take", "Add"], false), 1);
    changed(&first, &load("mail", "2", &["send"], false), 2)
}

#[test]
fn a_function_is_found_in_any_case_and_goes_with_its_library() {
    let found = |libraries: &Libraries| {
        ["ADD", "send", "take", "ad"]
            .map(|name| libraries.function(name.as_bytes()).map(|it| it.0.code.clone()))
    };
    let code = |text: &'static str| Some(Bytes::from(text));
    assert_eq!(found(&two()), [code("1"), code("2"), code("1"), None]);
    let replaced = changed(&two(), &load("stock", "3", &["add"], true), 3);
    assert_eq!(found(&replaced), [code("3"), code("2"), None, None]);
    let deleted = changed(&replaced, &LibraryChange::Delete("mail".into()), 4);
    assert_eq!(found(&deleted), [code("3"), None, None, None]);
    assert_eq!(changed(&deleted, &LibraryChange::Flush, 5).function_count(), 0);
}

#[test]
fn names_with_the_same_hash_are_different_functions() {
    let names = ["liquid", "costarring"];
    assert_eq!(hash_of(names[0].as_bytes()), hash_of(names[1].as_bytes()));
    let libraries = changed(&two(), &load("words", "3", &names, false), 3);
    assert!(names.iter().all(|name| libraries.function(name.as_bytes()).unwrap().1.name == name));
}

#[test]
fn the_same_code_changes_nothing_and_a_taken_name_is_refused() {
    let after = |change| two().after(&change, 3);
    assert_eq!(after(load("mail", "2", &["send"], true)), Ok(None));
    assert_eq!(Libraries::default().after(&LibraryChange::Flush, 1), Ok(None));
    assert_eq!(after(load("mail", "2", &["send"], false)), Err(LibraryError::LibraryExists("mail".into())));
    for name in ["a", "z"] {
        assert_eq!(after(load(name, "3", &["TAKE"], true)), Err(LibraryError::FunctionExists("TAKE".into())));
    }
    assert_eq!(after(LibraryChange::Delete("Mail".into())), Err(LibraryError::NotFound));
}

#[test]
fn libraries_that_are_loaded_together_can_swap_functions() {
    let libraries = vec![library("stock", "3", &["send"]), library("mail", "4", &["take"])];
    let swapped = changed(&two(), &LibraryChange::Load { libraries, replaces: true }, 3);
    assert_eq!(
        ["send", "take"].map(|name| swapped.function(name.as_bytes()).unwrap().0.name.clone()),
        ["stock", "mail"]
    );
}

#[test]
fn the_limit_counts_all_libraries_but_not_the_one_that_is_replaced() {
    let with = |name, bytes| two().after(&load(name, &"x".repeat(bytes), &["f"], true), 3).map(drop);
    // The names of the functions of the two are longer than their code.
    let (of_stock, of_mail) = (7, 4);
    assert_eq!(with("new", LIBRARY_BYTES_MAX - of_stock - of_mail), Ok(()));
    assert_eq!(
        with("new", LIBRARY_BYTES_MAX - of_stock),
        Err(LibraryError::TooLarge(LIBRARY_BYTES_MAX + of_mail))
    );
    assert_eq!(with("mail", LIBRARY_BYTES_MAX - of_stock), Ok(()));
}

#[test]
fn a_proposer_learns_whether_its_change_was_decided_until_that_is_forgotten() {
    let [won, lost] = [3, 4].map(|id| changed(&two(), &LibraryChange::Flush, id));
    assert!(won.follows(&two()) && !lost.follows(&won) && !won.follows(&won));
    let (mut now, mut known) = (won.clone(), Vec::new());
    for id in 10..10 + CHANGE_COUNT_MAX as u64 + 1 {
        known.push([&won, &lost].map(|proposed| now.includes(proposed)));
        now = changed(&now, &load("a", &alloc::format!("{id}"), &["f"], true), id);
    }
    known.dedup();
    assert_eq!(known, [[Some(true), Some(false)], [Some(true), None], [None, None]]);
}

#[test]
fn their_bytes_stay() {
    let function = Function { name: "f".into(), description: Some("d".into()), flags: 9 };
    assert!(function.only_reads() && function.refuses_cluster());
    let library = Arc::new(Library::new("a".into(), "c".into(), vec![function], true));
    let libraries =
        changed(&Libraries::default(), &LibraryChange::Load { libraries: vec![library], replaces: false }, 7);
    let mut bytes = Vec::new();
    libraries.encode(&mut Writer(&mut bytes));
    assert_eq!(bytes, b"\x01\x07\0\0\0\0\0\0\0\x01\x01a\x01c\x01\x01\x01f\x09\x01\x01d");
    assert_eq!(Libraries::decode(&mut Reader::new(&bytes)), Ok(libraries));
}

#[test]
fn any_bytes_are_refused_or_can_be_searched() {
    let mut bytes = Vec::new();
    two().encode(&mut Writer(&mut bytes));
    assert!((0..bytes.len()).all(|end| Libraries::decode(&mut Reader::new(&bytes[..end])).is_err()));
    for libraries in flipped(&bytes).filter_map(|(_, bytes)| Libraries::decode(&mut Reader::new(&bytes)).ok())
    {
        let mut functions = libraries.all().iter().flat_map(|library| &library.functions);
        assert!(functions.all(|function| libraries.function(&function.name).is_some()));
    }
}
