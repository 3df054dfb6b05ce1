//! Turns the sources of a `LOAD` into libraries. The driver compiles one at a time, and none that the cluster has already.

use super::io::{Client, Context, LibrarySource, Output, TURN_TIME_MAX};
use crate::base::Micros;
use crate::command::error::{CommandError, err, not_done};
use crate::ring::{LIBRARY_BYTES_MAX, Library, LibraryChange, LibraryError};
use alloc::{collections::VecDeque, string::ToString, sync::Arc, vec::Vec};

#[derive(Debug, Default)]
pub(super) struct Compiler {
    /// The driver compiles a source of this one.
    running: Option<Load>,
    /// Each with the time at which it gives up, the earliest first.
    waiting: VecDeque<(Micros, Load)>,
}

#[derive(Debug)]
struct Load {
    client: Client,
    sources: VecDeque<LibrarySource>,
    libraries: Vec<Arc<Library>>,
    replaces: bool,
}

impl Compiler {
    pub fn add(&mut self, cx: &mut Context<'_>, client: Client, sources: Vec<LibrarySource>, replaces: bool) {
        let bytes = sources.iter().map(|source| source.code.len()).sum();
        if bytes > LIBRARY_BYTES_MAX {
            return cx.fail(client.id, err(LibraryError::TooLarge(bytes).to_string()));
        }
        self.resume(cx, Load { client, sources: sources.into(), libraries: Vec::new(), replaces });
    }

    pub fn on_compiled(&mut self, cx: &mut Context<'_>, compiled: Result<Library, CommandError>) {
        let mut load = self.running.take().expect("the driver compiles only what it was asked to");
        // The others come first, so a load of many libraries holds up nobody for long.
        self.advance(cx);
        match compiled {
            Ok(library) => {
                load.libraries.push(Arc::new(library));
                self.resume(cx, load);
            }
            Err(error) => cx.fail(load.client.id, error),
        }
    }

    pub fn advance(&mut self, cx: &mut Context<'_>) {
        while self.running.is_none()
            && let Some((_, load)) = self.waiting.pop_front()
        {
            self.resume(cx, load);
        }
        while let Some((_, load)) = self.waiting.pop_front_if(|(until, _)| *until <= cx.now) {
            cx.fail(load.client.id, not_done("TRYAGAIN", "other libraries are being compiled"));
        }
    }

    pub fn wake_at(&self) -> Option<Micros> {
        self.waiting.front().map(|(until, _)| *until)
    }

    /// Goes on with a load up to its next source that has to be compiled.
    fn resume(&mut self, cx: &mut Context<'_>, mut load: Load) {
        while let Some(source) = load.sources.pop_front() {
            if let Some(known) = cx.libraries().with_code(&source.name, &source.code) {
                load.libraries.push(known.clone());
                continue;
            }
            // Redis looks at the name before it compiles the code.
            if !load.replaces && cx.libraries().named(&source.name).is_some() {
                cx.decided.push((load.client.id, Some(LibraryError::LibraryExists(source.name))));
            } else if self.running.is_some() {
                load.sources.push_front(source);
                self.waiting.push_back((cx.now + TURN_TIME_MAX, load));
            } else {
                cx.out.push_back(Output::Compile(source));
                self.running = Some(load);
            }
            return;
        }
        let Load { client, libraries, replaces, .. } = load;
        cx.compiled.push((client, LibraryChange::Load { libraries, replaces }));
    }
}
