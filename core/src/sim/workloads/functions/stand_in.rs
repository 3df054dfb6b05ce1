//! Stands in for Lua. The code of a library is a number, and its functions tell which code has run.
//!
//! `writeN` stores a [`Run`] in its key, and `readN` has the flag `no-writes`. Both answer with their own run, and with the
//! one that the key held. So a call shows what it has run even if its client never got an answer.

use crate::command::LibrarySource;
use crate::data::{Op, call_from_script};
use crate::ring::{Function, Libraries, Library, SameSlot};
use crate::sim::checkers::Code;
use crate::sim::cluster::Host;
use crate::sim::script::HAS_SERVER_PROFILES;
use crate::sim::workloads::bank::Teller;
use crate::value::{Call, Command, Draft, Interpreter, Script, Transaction};
use alloc::{format, sync::Arc, vec, vec::Vec};
use bytes::Bytes;

/// The number of a call, and the code that it has run.
pub type Run = (u32, Code);

/// The interpreter of one node: it finds functions among that node's libraries, and leaves scripts to the [`Teller`].
pub(crate) struct StandIn(Option<Arc<Libraries>>);

impl StandIn {
    pub fn of(host: &Host) -> StandIn {
        StandIn(host.view().filter(|_| HAS_SERVER_PROFILES).map(|view| view.topology.libraries.clone()))
    }

    /// Returns the code that a call of this function runs here.
    pub fn code_of(&self, function: &[u8]) -> Code {
        let (library, _) = self.0.as_ref()?.function(function)?;
        library.code().first_chunk().copied().map(u32::from_le_bytes)
    }
}

impl Interpreter for StandIn {
    fn run(&mut self, script: &Script, draft: &mut Draft<'_>) -> Result<Bytes, Bytes> {
        if !(HAS_SERVER_PROFILES && script.is_function) {
            return Teller.run(script, draft);
        }
        let code = self.code_of(&script.name);
        let run = [&script.words[0][..], &code.unwrap_or(0).to_le_bytes()].concat();
        let call = match script.keys.first().filter(|_| code.is_some()) {
            Some(key) if script.only_reads => Call::of("get", &[key]),
            Some(key) => Call::of("getset", &[key, &run]),
            None => return Ok(run.into()),
        };
        let held = call_from_script(script, &mut SameSlot::default(), draft, call).ok().and_then(Result::ok);
        Ok([&run[..], held.ok_or(Bytes::new())?.as_bytes()].concat().into())
    }
}

/// Reads the answer of a function.
pub fn runs_in(answer: &[u8]) -> impl Iterator<Item = Run> {
    answer.as_chunks().0.iter().map(|&[a, b, c, d, code @ ..]: &[u8; 8]| {
        (u32::from_le_bytes([a, b, c, d]), Some(u32::from_le_bytes(code)).filter(|code| *code > 0))
    })
}

pub fn library_name(library: u8) -> Bytes {
    format!("{library}").into()
}

pub fn function_name(library: u8, only_reads: bool) -> Bytes {
    format!("{}{library}", if only_reads { "read" } else { "write" }).into()
}

/// The source of a library whose code is a number above 0.
pub fn source(library: u8, code: u32) -> LibrarySource {
    LibrarySource { name: library_name(library), code: [&code.to_le_bytes()[..], &[library]].concat().into() }
}

pub fn compile(LibrarySource { name, code }: LibrarySource) -> Library {
    let function = |only_reads| Function {
        name: function_name(code[4], only_reads),
        description: None,
        flags: u8::from(only_reads),
    };
    let functions = vec![function(false), function(true)];
    Library::new(name, code, functions, false)
}

/// The request for the call of that number.
pub fn call(number: u32, library: u8, key: Option<Bytes>, only_reads: bool) -> Op {
    let script = Script {
        keys: Vec::from_iter(key),
        name: function_name(library, only_reads),
        text: Bytes::new(),
        words: vec![Bytes::copy_from_slice(&number.to_le_bytes())],
        only_reads,
        is_function: true,
    };
    Op::Run(Transaction::of([Command::Script(script.into())]).into())
}
