//! Keeps nodes out that can reach the peer port but have no password.
//!
//! The rule is in force on a member that has a password, and on all members once the user `default` is closed. It has two halves:
//!
//! - A [`Gate`] holds a stranger's messages back from the control plane until it has [proved](crate::shared::access::Challenge) a password.
//! - [`censor`] keeps the topology from whoever is no member, because it holds the users' hashes and the members' secret.

use super::greeting::Greeting;
use super::note::Note;
use crate::shared::access::{Challenge, Proof, Verdict};
use kvorum_core::base::{Reader, Writer};
use kvorum_core::message::{ControlMessage, Hello, JoinRequest, Word};
use kvorum_core::ring::{Topology, View};

/// What a proof says about who gives it to whom, so that it serves no other pair of nodes.
pub fn parties(prover: (&str, u64), member_store: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut w = Writer(&mut bytes);
    w.bytes(prover.0.as_bytes());
    w.u64(prover.1);
    w.u64(member_store);
    bytes
}

/// The state of one incoming connection.
#[derive(Debug, Default)]
pub struct Gate {
    is_proved: bool,
    /// Asked, and not answered yet.
    challenge: Option<Challenge>,
    /// The last request that was held back. The node repeats it.
    request: Option<JoinRequest>,
}

/// What to do with a message or a proof.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Hand the message to the control plane.
    Pass,
    /// Drop it.
    Drop,
    /// Drop it, and send this note.
    Ask(Note),
    /// Drop it, and turn the node away.
    Refuse(Refusal),
}

/// A node that has not proved a password.
#[derive(Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Why, and what its operator has to do.
    pub reason: String,
    /// Its request to join, if its folder is empty. Then it is told the reason, and ends.
    pub request: Option<JoinRequest>,
}

impl Gate {
    /// Judges a message of the node that has said `hello`.
    pub fn on_message(
        &mut self,
        message: &ControlMessage,
        hello: &Hello,
        me: &Greeting,
        view: &View,
    ) -> Step {
        // A node counts once, and as the one that it has proved to be.
        if matches!(message, ControlMessage::Introduction(it) if (&it.name, it.store) != (&hello.name, hello.store))
        {
            return Step::Drop;
        }
        if !me.access.guards_admission() || !needs_proof(message, hello, view) {
            return Step::Pass;
        }
        if let ControlMessage::Join(request) = message {
            // A proof is good for the node that gave it.
            if (&request.name, request.store) != (&hello.name, hello.store) {
                return Step::Drop;
            }
            self.request = (hello.lineage == 0).then(|| request.clone());
        }
        if self.is_proved {
            return Step::Pass;
        }
        if self.challenge.is_none() {
            self.challenge = me.access.challenge().inspect_err(|why| tracing::error!("{why}")).ok();
        }
        self.challenge.clone().map_or(Step::Drop, |challenge| Step::Ask(Note::Challenge(challenge)))
    }
    /// Judges the answer to the challenge; `None` is that of a node without a password.
    pub fn on_proof(&mut self, proof: Option<&Proof>, hello: &Hello, me: &Greeting) -> Step {
        let Some(challenge) = &self.challenge else { return Step::Drop };
        let parties = parties((&hello.name, hello.store), me.store);
        let fault = match proof.map(|proof| me.access.verify(challenge, &parties, proof)) {
            Some(Verdict::Undecided) => return Step::Drop,
            Some(Verdict::Right) => {
                (self.is_proved, self.challenge) = (true, None);
                return Step::Drop;
            }
            Some(Verdict::Wrong) => "has a wrong password",
            None => "has no password",
        };
        let (wanted, first) = match (me.access.has_password(), challenge.salts.is_empty()) {
            (true, _) => (format!("{}, or that of an administrator,", me.name), ""),
            (false, false) => ("an administrator (a user that may run ACL SETUSER)".into(), ""),
            (false, true) => {
                ("an administrator".into(), "; none has one yet, so first run ACL SETUSER NAME >PASSWORD")
            }
        };
        let reason = format!(
            "{} {fault}: give it the password of {wanted} in KVORUM_PASSWORD or --password-file{first}",
            hello.name
        );
        self.challenge = None;
        Step::Refuse(Refusal { reason, request: self.request.take() })
    }
}

/// Whether the hello names another member and its folder. After `kvorum recover --keep` their lineages differ for a while.
fn is_member(hello: &Hello, view: &View) -> bool {
    let member = view.topology.member_named(&hello.name);
    member.is_some_and(|member| member.store == hello.store && member.id != view.me)
}

fn needs_proof(message: &ControlMessage, hello: &Hello, view: &View) -> bool {
    let topology = &*view.topology;
    match (message, is_member(hello, view)) {
        // The answer to this is the topology, and a folder without a lineage has never had one.
        (ControlMessage::Join(_), true) => hello.lineage == 0,
        (_, true) => false,
        // These find out whether a folder is a copy.
        (ControlMessage::Who { .. } | ControlMessage::Here { .. } | ControlMessage::Refused { .. }, _) => {
            false
        }
        // A former member has to learn that it has left, whatever its password is by now.
        (ControlMessage::Join(request), _) => {
            topology.former.iter().all(|former| former.store != request.store)
        }
        (ControlMessage::Introduction(_), _) => {
            topology.former.iter().all(|former| former.store != hello.store)
        }
        // The control plane goes by the header, and believes a topology whoever sends it.
        (ControlMessage::Said { header, word }, _) => {
            matches!(word, Word::Topology { .. }) || has_store(topology, header.store)
        }
        _ => true,
    }
}

fn has_store(topology: &Topology, store: u64) -> bool {
    topology.members.iter().any(|member| member.store == store)
}

/// What of a message for an address may go to the node that answers there with `hello`.
pub fn censor(message: ControlMessage, hello: &Hello, me: &Greeting, view: &View) -> Option<ControlMessage> {
    if !me.access.guards_admission() || is_member(hello, view) {
        return Some(message);
    }
    // A connection keeps its hello, which has no lineage if it was made while the node joined.
    let was_member =
        hello.lineage != 0 || view.topology.former.iter().any(|former| former.store == hello.store);
    match message {
        ControlMessage::Join(_)
        | ControlMessage::Refused { .. }
        | ControlMessage::Who { .. }
        | ControlMessage::Here { .. }
        | ControlMessage::Said { word: Word::Joining(_), .. } => Some(message),
        // The number of a member's folder lets a node pass for that member.
        ControlMessage::Introduction(mut introduction) => {
            if let Some(expected) = introduction.expected.as_mut().filter(|it| it.store != hello.store) {
                (expected.store, expected.mark) = (!hello.store, None);
            }
            Some(ControlMessage::Introduction(introduction))
        }
        // A former member needs the topology to see that it has left, but not the users or the libraries. It cannot adopt one
        // that lacks its store.
        ControlMessage::Welcome { bytes } if was_member => {
            let mut topology = Topology::decode(&mut Reader::new(&bytes)).ok()?;
            topology.users.clear();
            topology.libraries = Default::default();
            let mut bytes = Vec::new();
            topology.encode(&mut bytes);
            (!has_store(&topology, hello.store)).then(|| ControlMessage::Welcome { bytes: bytes.into() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::greeting::tests::{greeting, view};
    use crate::shared::access::Access;
    use kvorum_core::base::{Epoch, MemberId};
    use kvorum_core::message::{Header, Protocols};
    use std::assert_matches;
    use std::sync::Arc;

    fn access(password: &str) -> Access {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, password).unwrap();
        Access::read(Some(crate::shared::access::PasswordSource::File(file.path().into())), false).unwrap()
    }

    fn member() -> (Greeting, View) {
        let mut view = view(&["a", "b"]);
        Arc::make_mut(&mut view.topology).users = b"key secret\n".to_vec();
        (Greeting { access: access("right"), ..greeting() }, view)
    }

    fn hello(name: &str, store: u64, lineage: u64) -> Hello {
        Hello { protocols: Protocols::ALL, lineage, member: None, name: name.into(), store }
    }

    fn join(hello: &Hello) -> ControlMessage {
        let [listen, admin, peer] = [const { String::new() }; 3];
        ControlMessage::Join(JoinRequest {
            name: hello.name.clone(),
            store: hello.store,
            listen,
            admin,
            peer,
            put_back: None,
        })
    }

    /// Asks to join and answers each challenge with `prove`, until the gate has decided.
    fn is_admitted(
        me: &Greeting,
        view: &View,
        hello: &Hello,
        mut prove: impl FnMut(&Challenge) -> Proof,
    ) -> bool {
        let mut gate = Gate::default();
        loop {
            match gate.on_message(&join(hello), hello, me, view) {
                Step::Ask(Note::Challenge(challenge)) => {
                    if let Step::Refuse(_) = gate.on_proof(Some(&prove(&challenge)), hello, me) {
                        return false;
                    }
                }
                step => return step == Step::Pass,
            }
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }

    #[test]
    fn a_proof_is_good_once_and_only_for_the_node_that_gave_it() {
        let ((me, view), joiner) = (member(), access("right"));
        let (new, other) = (hello("new", 5, 0), hello("other", 6, 0));
        let prove = |challenge: &Challenge| joiner.prove(challenge, &parties(("new", 5), me.store)).unwrap();
        let mut recorded = Proof::new();
        assert!(is_admitted(&me, &view, &new, |challenge| {
            recorded = prove(challenge);
            recorded.clone()
        }));
        assert!(!is_admitted(&me, &view, &new, |_| recorded.clone()));
        assert!(!is_admitted(&me, &view, &other, prove));
        assert!(
            !is_admitted(&me, &view, &hello("b", 101, 0), prove),
            "an empty folder with a member's number"
        );
    }

    #[test]
    fn a_stranger_neither_gives_nor_gets_a_topology() {
        let (me, view) = member();
        let mut bytes = Vec::new();
        view.topology.encode(&mut bytes);
        let welcome = ControlMessage::Welcome { bytes: bytes.clone().into() };
        let said = |store, word| {
            let (lineage, member, epoch, news, suspicions) =
                (7, MemberId(1), Epoch(1), Vec::new(), Vec::new());
            let header = Header { lineage, member, store, incarnation: 1, epoch, hash: 0, news, suspicions };
            ControlMessage::Said { header, word }
        };
        let topology = said(5, Word::Topology { bytes: bytes.into() });
        let stranger = hello("new", 5, 0);
        for message in [welcome.clone(), topology, said(101, Word::Fetch { have: Epoch(0) })] {
            let step = Gate::default().on_message(&message, &stranger, &me, &view);
            assert_matches!(step, Step::Ask(_), "{message:?}");
            assert_eq!(censor(message, &stranger, &me, &view), None);
        }
        assert_eq!(censor(welcome.clone(), &hello("b", 101, 0), &me, &view), Some(welcome.clone()));
        let Some(ControlMessage::Welcome { bytes }) = censor(welcome, &hello("former", 5, 7), &me, &view)
        else {
            panic!("a former member has to learn that it has left");
        };
        assert!(Topology::decode(&mut Reader::new(&bytes)).unwrap().users.is_empty());
    }
}
