//! The command `wasm-bindgen`, as far as wasm-pack calls it in `make npm`, which gives it that name: rustc takes a crate of
//! that name for an old version of the library.
//!
//! It must have the version that Cargo.lock pins. wasm-bindgen-cli wraps the same library, but it takes minutes to compile, for it
//! also holds a test runner with a web server.
#![allow(clippy::print_stdout)] // wasm-pack reads the version there.

use kvorum_xtask::generate_bindings;
use std::process::ExitCode;

const FLAGS: [&str; 4] = ["--no-typescript", "--target", "web", "--omit-default-module-path"];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words[..] {
        ["--version"] => {
            println!("wasm-bindgen {}", wasm_bindgen_shared::version());
            Ok(())
        }
        [module, "--out-dir", folder, ref flags @ ..] if flags == FLAGS => {
            generate_bindings(module.as_ref(), folder.as_ref(), false)
        }
        _ => Err(format!("wasm-bindgen: got {words:?}; usage: MODULE --out-dir FOLDER {}", FLAGS.join(" "))),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("{problem}");
            ExitCode::FAILURE
        }
    }
}
