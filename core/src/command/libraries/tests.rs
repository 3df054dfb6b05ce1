//! The rules of a change, with a driver whose answers the tests make up. The simulator's profile `functions` has real ones.

use super::*;
use crate::base::{Epoch, MemberId, Micros};
use crate::command::err;
use crate::data::{Refusal, Reply};
use crate::ring::{Libraries, Library, Liveness, View, fixture};
use alloc::{format, string::String, sync::Arc, vec, vec::Vec};

/// The first of three members. Each method returns the outputs as text.
struct Bench {
    changer: Changer,
    view: View,
    now: Micros,
    proposed: Option<Arc<Libraries>>,
    compiling: Option<LibrarySource>,
}

fn load(code: &'static str, replaces: bool) -> LibraryCommand {
    LibraryCommand::Load { sources: vec![LibrarySource { name: "a".into(), code: code.into() }], replaces }
}

impl Bench {
    fn new() -> Bench {
        let view = fixture::view(3, 3);
        Bench { changer: Changer::default(), view, now: Micros(0), proposed: None, compiling: None }
    }

    /// One whose change 1 has loaded the code `one`, and has asked for the members.
    fn with_decided_change() -> Bench {
        let mut bench = Bench::new();
        assert_eq!(bench.ask(1, load("one", false), false), "compile");
        assert_eq!(bench.compile(), "propose");
        assert_eq!(bench.decide(), "1 loaded function library a, members");
        bench
    }

    fn handle(&mut self, input: Input) -> String {
        self.changer.handle(self.now, &self.view, input);
        let mut said = Vec::new();
        while let Some(output) = self.changer.poll() {
            said.push(match output {
                Output::Probe(..) => "probe".into(),
                Output::Compile(source) => {
                    assert!(self.compiling.replace(source).is_none(), "one source is compiled at a time");
                    "compile".into()
                }
                Output::Propose(_, next) => {
                    self.proposed = Some(next);
                    "propose".into()
                }
                Output::ListMembers => "members".into(),
                Output::CommitBarriers(_, barriers) => format!("{} barriers", barriers.len()),
                Output::Log(id, text) => format!("{} {text}", id.0),
                Output::Answer(id, result) => {
                    format!("{} {}", id.0, result.map_or_else(|it| it.code, |()| "OK"))
                }
            });
        }
        said.join(", ")
    }

    fn ask(&mut self, id: u64, command: LibraryCommand, may_be_repeated: bool) -> String {
        assert_eq!(
            self.handle(Input::Request(ChangeId(id), LibraryRequest { command, may_be_repeated })),
            "probe"
        );
        self.handle(Input::Probed(ChangeId(id), Reply::Ran(Default::default())))
    }

    fn compile(&mut self) -> String {
        let LibrarySource { name, code } = self.compiling.take().unwrap();
        self.handle(Input::Compiled(Ok(Library::new(name, code, Vec::new(), false))))
    }

    fn wait(&mut self, ms: u64) -> String {
        self.now = self.now + Micros::from_millis(ms);
        let is_due = self.changer.wake_at().is_some_and(|at| at <= self.now);
        let said = self.handle(Input::Wake);
        assert!(is_due || said.is_empty(), "it has not asked to be woken for: {said}");
        said
    }

    fn adopt(&mut self, libraries: Arc<Libraries>) -> String {
        let decided = Arc::make_mut(&mut self.view.topology);
        (decided.libraries, decided.libraries_epoch) = (libraries, Epoch(decided.libraries_epoch.0 + 1));
        self.wait(10)
    }

    fn decide(&mut self) -> String {
        let proposed = self.proposed.take().unwrap();
        self.adopt(proposed)
    }

    /// Tells of one other member, which has the libraries of that epoch.
    fn tell_member(&mut self, epoch: u64, is_in_reach: bool) -> String {
        self.handle(Input::Members(Some(vec![MemberEpoch {
            id: MemberId(2),
            epoch: Epoch(epoch),
            is_in_reach,
        }])))
    }

    fn commit(&mut self, done_count: usize, refused_count: usize) -> String {
        let mut replies = vec![Reply::Ran(Default::default()); done_count];
        replies.extend(vec![Reply::Refused(Refusal::TryAgain("busy")); refused_count]);
        self.handle(Input::BarrierReplies(replies))
    }

    fn lose_majority(&mut self) {
        self.view.liveness = [1, 2].map(|id| (MemberId(id), Liveness::Down)).into();
    }
}

#[test]
fn a_change_that_all_members_adopt_needs_no_barrier() {
    let mut bench = Bench::with_decided_change();
    assert_eq!(bench.tell_member(0, true), "");
    assert_eq!(bench.wait(10), "members");
    assert_eq!(bench.tell_member(1, true), "1 OK");
    assert_eq!(bench.changer.wake_at(), None);
}

#[test]
fn a_change_waits_for_every_barrier_of_a_member_that_is_late_or_out_of_reach() {
    for (ms, is_in_reach) in [(1_000, true), (0, false)] {
        let mut bench = Bench::with_decided_change();
        assert_eq!(bench.wait(ms), "");
        assert_eq!(bench.tell_member(0, is_in_reach), "64 barriers");
        assert_eq!(bench.wait(4_000), "");
        assert_eq!(bench.commit(63, 1), "1 barriers");
        assert_eq!(bench.wait(4_000), "");
        assert_eq!(bench.commit(0, 1), "");
        assert_eq!(bench.wait(10), "1 barriers");
        assert_eq!(bench.commit(1, 0), "1 OK");
    }
}

#[test]
fn barriers_that_fail_leave_the_change_in_doubt_and_its_repetition_commits_them() {
    let failures: [fn(&mut Bench); 2] = [|bench| _ = bench.wait(5_000), Bench::lose_majority];
    for fail in failures {
        let mut bench = Bench::with_decided_change();
        assert_eq!(bench.tell_member(0, false), "64 barriers");
        fail(&mut bench);
        assert_eq!(bench.commit(0, 64), "1 INDOUBT");
        assert_eq!(bench.ask(2, load("one", true), false), "members");
        assert_eq!(bench.tell_member(0, false), "64 barriers");
        assert_eq!(bench.commit(64, 0), "2 OK");
    }
}

#[test]
fn commands_that_decide_nothing_wait_for_the_round_of_the_libraries_that_they_have_seen() {
    let mut bench = Bench::with_decided_change();
    let missing = || LibraryCommand::Delete("b".into());
    let commands = [
        (load("one", true), false),
        (load("one", false), true),
        (missing(), true),
        (load("one", false), false),
        (load("two", false), true),
        (missing(), false),
    ];
    for (id, (command, may_be_repeated)) in (2..).zip(commands) {
        assert_eq!(bench.ask(id, command, may_be_repeated), "");
    }
    assert_eq!(bench.tell_member(1, true), "1 OK, 2 OK, 3 OK, 4 OK, 5 ERR, 6 ERR, 7 ERR");
    assert_eq!(bench.ask(8, load("one", true), false), "8 OK");
}

#[test]
fn a_round_does_not_serve_a_change_that_was_decided_after_it_began() {
    let mut bench = Bench::with_decided_change();
    assert_eq!(bench.ask(2, LibraryCommand::Flush, false), "propose");
    assert_eq!(bench.decide(), "2 deleted all function libraries");
    assert_eq!(bench.tell_member(1, false), "1 OK, members");
    assert_eq!(bench.tell_member(1, false), "64 barriers");
}

#[test]
fn a_change_that_loses_to_another_node_is_applied_to_the_result() {
    for (replaces, then) in [(true, "propose"), (false, "members")] {
        let mut bench = Bench::new();
        bench.ask(1, load("mine", replaces), false);
        assert_eq!(bench.compile(), "propose");
        let other = fixture::loaded(&Libraries::default(), "other", 9);
        assert_eq!(bench.adopt(other.clone()), then);
        match replaces {
            true => assert!(bench.proposed.unwrap().follows(&other)),
            false => assert_eq!(bench.tell_member(1, true), "1 ERR"),
        }
    }
}

#[test]
fn only_a_change_that_was_proposed_is_in_doubt() {
    let mut bench = Bench::new();
    let request = LibraryRequest { command: LibraryCommand::Flush, may_be_repeated: false };
    bench.handle(Input::Request(ChangeId(1), request));
    let refusal = Refusal::NoQuorum { answered: 1, needed: 2 };
    assert_eq!(bench.handle(Input::Probed(ChangeId(1), Reply::Refused(refusal))), "1 NOQUORUM");
    bench.ask(2, load("wrong", true), false);
    bench.compiling = None;
    assert_eq!(bench.handle(Input::Compiled(Err(err("no Lua")))), "2 ERR");
    for (id, then) in [(3, "propose"), (4, "")] {
        bench.ask(id, load("one", true), false);
        assert_eq!(bench.compile(), then);
    }
    assert_eq!(bench.wait(4_990), "propose");
    bench.lose_majority();
    assert_eq!(bench.wait(10), "3 may have loaded function library a, 3 INDOUBT, 4 CLUSTERDOWN");
}

#[test]
fn no_change_waits_for_its_turn_for_more_than_thirty_seconds() {
    let mut bench = Bench::with_decided_change();
    assert_eq!(bench.ask(2, load("one", true), false), "");
    assert_eq!(bench.ask(3, load("three", true), false), "compile");
    assert_eq!(bench.ask(4, load("four", true), false), "");
    assert_eq!(bench.wait(29_999), "");
    assert_eq!(bench.wait(1), "4 TRYAGAIN, 2 INDOUBT");

    assert_eq!(bench.compile(), "propose");
    assert_eq!(bench.ask(5, LibraryCommand::Flush, false), "");
    bench.now = bench.now + Micros::from_secs(30);
    assert_eq!(bench.decide(), "3 loaded function library a, 5 TRYAGAIN");
}
