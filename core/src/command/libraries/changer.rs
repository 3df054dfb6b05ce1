//! The machine: probes for each change, and passes it from stage to stage.

use super::compiler::Compiler;
use super::decider::Decider;
use super::enforcer::Enforcer;
use super::io::{ChangeId, Client, Context, Input, LibraryCommand, LibraryRequest, Output};
use crate::base::{BTreeMap, Micros};
use crate::command::answer::refusal_message;
use crate::command::error::{CommandError, err};
use crate::command::library_fence;
use crate::data::Reply;
use crate::ring::{LibraryChange, View};
use alloc::{collections::VecDeque, vec::Vec};

/// Makes the changes of the function libraries that the clients of one node ask for.
#[derive(Debug, Default)]
pub struct Changer {
    probing: BTreeMap<ChangeId, LibraryRequest>,
    compiler: Compiler,
    decider: Decider,
    enforcer: Enforcer,
    out: VecDeque<Output>,
}

impl Changer {
    /// Takes what has happened. `now` is on any clock that does not go back. `view` is the node's latest: it must not
    /// be older than the view of a shard that has answered.
    pub fn handle(&mut self, now: Micros, view: &View, input: Input) {
        let Changer { probing, compiler, decider, enforcer, out } = self;
        let cx = &mut Context { now, view, out, compiled: Vec::new(), decided: Vec::new() };
        match input {
            Input::Request(id, request) => match library_fence::probe(view) {
                Some((keyspace, probe)) => {
                    probing.insert(id, request);
                    cx.out.push_back(Output::Probe(id, keyspace, probe));
                }
                None => cx.fail(id, err("functions need a strong database")),
            },
            Input::Probed(id, reply) => {
                let request = probing.remove(&id).expect("the driver answers each probe once");
                on_probed(cx, compiler, id, request, reply);
            }
            Input::Compiled(compiled) => compiler.on_compiled(cx, compiled),
            Input::Members(members) => enforcer.on_members(cx, members),
            Input::BarrierReplies(replies) => enforcer.on_barrier_replies(cx, replies),
            Input::Wake => {}
        }
        compiler.advance(cx);
        for (client, change) in core::mem::take(&mut cx.compiled) {
            decider.add(cx, client, change);
        }
        decider.advance(cx);
        for (id, refusal) in core::mem::take(&mut cx.decided) {
            enforcer.add(cx, id, refusal);
        }
        enforcer.advance(cx);
    }

    /// Returns what to do next. After `None` it waits for an input.
    pub fn poll(&mut self) -> Option<Output> {
        self.out.pop_front()
    }

    /// Returns when to hand in [`Input::Wake`].
    pub fn wake_at(&self) -> Option<Micros> {
        [self.compiler.wake_at(), self.decider.wake_at(), self.enforcer.wake_at()].into_iter().flatten().min()
    }
}

fn on_probed(
    cx: &mut Context<'_>,
    compiler: &mut Compiler,
    id: ChangeId,
    request: LibraryRequest,
    reply: Reply,
) {
    if let Reply::Refused(refusal) = reply {
        let message = refusal_message(&refusal, Some(cx.view)).into();
        return cx.fail(id, CommandError { code: refusal.code(), message });
    }
    let client = Client { id, may_be_repeated: request.may_be_repeated };
    match request.command {
        LibraryCommand::Load { sources, replaces } => compiler.add(cx, client, sources, replaces),
        LibraryCommand::Delete(name) => cx.compiled.push((client, LibraryChange::Delete(name))),
        LibraryCommand::Flush => cx.compiled.push((client, LibraryChange::Flush)),
    }
}
