//! Messages between the control planes of two nodes.
//!
//! Everything a member says carries a [`Header`]: who speaks, which topology it has, and what it has heard about the
//! others. Messages have no order and no certain answer: each may be lost, doubled or late.

use super::data::{read_members, write_members};
use super::{Ballot, Introduction};
use crate::base::{DecodeError, Epoch, MemberId, Micros, PartitionId, Reader, Writer};
use crate::ring::{DiskUse, Member, Report};
use alloc::{boxed::Box, string::String, vec::Vec};
use bytes::Bytes;

/// Most news about members in one header; more members take turns.
pub const NEWS_COUNT_MAX: usize = 32;
/// Most suspicions in one header.
pub const SUSPICION_COUNT_MAX: usize = 32;

/// What somebody has heard about a member. Both numbers only grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct News {
    /// About whom.
    pub member: MemberId,
    /// The greatest incarnation that it named.
    pub incarnation: u64,
    /// The newest topology that it has adopted, as far as is known.
    pub epoch: Epoch,
}

/// Somebody's own probes of a member failed, direct and indirect ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Suspicion {
    /// Who does not answer.
    pub target: MemberId,
    /// The incarnation of it that does not answer.
    pub incarnation: u64,
    /// Whose probes failed.
    pub reporter: MemberId,
    /// How long ago, in milliseconds: passing a report on does not make it younger.
    pub age_ms: u32,
}

/// A state that a data folder has durably reached: one of its starts, and how far it has counted in that start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartMark {
    /// Counts the starts of the folder.
    pub number: u64,
    /// The random number of that start.
    pub id: u64,
    /// Goes up while data is written.
    pub counter: u64,
}

/// Who speaks, and what it knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// Of which cluster.
    pub lineage: u64,
    /// Who.
    pub member: MemberId,
    /// The random number of its data dir.
    pub store: u64,
    /// Its incarnation. One greater than known removes all reports about it.
    pub incarnation: u64,
    /// The topology that it has adopted.
    pub epoch: Epoch,
    /// That topology's hash.
    pub hash: u64,
    /// What it has heard.
    pub news: Vec<News>,
    /// Whom it or others suspect.
    pub suspicions: Vec<Suspicion>,
}

/// What one member says to another, behind a header.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Word {
    /// Nothing but the header.
    Gossip,
    /// Are you there?
    Probe {
        /// Comes back.
        nonce: u64,
        /// The incarnation by which the asker knows it.
        incarnation: u64,
        /// Whether the asker suspects that incarnation or takes it for Down.
        suspected: bool,
    },
    /// I am here.
    Ack {
        /// Of the probe.
        nonce: u64,
    },
    /// To a probe, before the [`Word::Ack`]: what my wall clock shows.
    Clock {
        /// Of the probe.
        nonce: u64,
        /// Unix milliseconds.
        wall_ms: u64,
    },
    /// Please probe `target` for me.
    ProbeFor {
        /// Comes back.
        nonce: u64,
        /// Whom.
        target: MemberId,
    },
    /// What came of it.
    ProbedFor {
        /// Of the request.
        nonce: u64,
        /// Whom.
        target: MemberId,
        /// Whether it answered.
        alive: bool,
    },
    /// Send me the topology if you have a newer one than this.
    Fetch {
        /// What the asker has.
        have: Epoch,
    },
    /// A decided topology.
    Topology {
        /// Its canonical bytes.
        bytes: Bytes,
    },
    /// Will you take no smaller ballot than this for the epoch after `epoch`?
    Prepare {
        /// The epoch whose voters are asked.
        epoch: Epoch,
        /// The attempt.
        ballot: Ballot,
    },
    /// I will; this is what I have accepted before.
    Promise {
        /// As asked.
        epoch: Epoch,
        /// As asked.
        ballot: Ballot,
        /// The latest value accepted there, and in which attempt.
        accepted: Option<(Ballot, Bytes)>,
    },
    /// Accept this as the topology after `epoch`.
    Accept {
        /// The epoch whose voters are asked.
        epoch: Epoch,
        /// The attempt.
        ballot: Ballot,
        /// The topology's bytes.
        bytes: Bytes,
    },
    /// I have.
    Accepted {
        /// As asked.
        epoch: Epoch,
        /// As asked.
        ballot: Ballot,
    },
    /// I have promised a greater ballot.
    Reject {
        /// As asked.
        epoch: Epoch,
        /// As asked.
        ballot: Ballot,
        /// What was promised.
        promised: Ballot,
    },
    /// What the speaker's shards say about partitions.
    Reports(Vec<Report>),
    /// Somebody wants to join, and the speaker was asked.
    Joining(JoinRequest),
    /// What is the newest state of my data folder that you know?
    Start {
        /// Comes back.
        nonce: u64,
        /// The asker's monotonic time; comes back.
        sent: Micros,
        /// Its newest state, once it has had an answer.
        mark: Option<StartMark>,
    },
    /// This one.
    StartKnown {
        /// Of the question.
        nonce: u64,
        /// Of the question.
        sent: Micros,
        /// What the speaker's wall clock shows, in Unix milliseconds.
        wall_ms: u64,
        /// `None` if it was never told one.
        mark: Option<StartMark>,
    },
    /// My data folder is an old copy. Repeated until the topology shows it.
    PutBack {
        /// The random number of the start in which the speaker found that out.
        start: u64,
        /// The members that had answered before, and did not know better.
        misled: Vec<MemberId>,
    },
    /// An operator accepts that acknowledged writes may be lost. Repeated until the topology shows it.
    AcceptLoss,
    /// I am a learner, and behind in none of the journals that move to me. Repeated while that holds.
    CaughtUp {
        /// Of the speaker's topology.
        epoch: Epoch,
    },
    /// This is how full my disk is. Said now and then with the answer to a probe.
    Disk(DiskUse),
    /// I want to be refilled. Is your data intact?
    AskHealth(HealthQuestion),
    /// The answer to that question.
    Health(HealthQuestion, DataHealth),
}

/// The question of a member that wants to give up its data. It comes back with the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HealthQuestion {
    /// The same for all repetitions of the question.
    pub nonce: u64,
    /// The asker's monotonic time.
    pub sent: Micros,
    /// The receiver must read all its data, once for each nonce, before it calls it intact.
    pub wants_scrub: bool,
}

/// What a member says about its data. On the wire: add, never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataHealth {
    /// It has met no damage.
    Intact = 0,
    /// It is still reading its data.
    Scrubbing = 1,
    /// Its disk has returned damaged data.
    Damaged = 2,
}

/// Who wants to become a member, or to come back as one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinRequest {
    /// The name that it wants, unique in the cluster.
    pub name: String,
    /// The random number of its data dir.
    pub store: u64,
    /// Where clients reach it.
    pub listen: String,
    /// Where its admin HTTP answers.
    pub admin: String,
    /// Where peers reach it.
    pub peer: String,
    /// Set if its folder was that member's before another one replaced it: the start in which it found that out.
    pub put_back: Option<u64>,
}

/// One message between two control planes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ControlMessage {
    /// A member speaks.
    Said {
        /// Who, and what it knows.
        header: Header,
        /// What it says.
        word: Word,
    },
    /// This is who I am. Who are you?
    Introduction(Box<Introduction>),
    /// Let me in.
    Join(JoinRequest),
    /// You are in: this is the topology.
    Welcome {
        /// Its canonical bytes.
        bytes: Bytes,
    },
    /// You cannot come in.
    Refused {
        /// The store of the request: an answer to an earlier life is not for this one.
        store: u64,
        /// Why, and what to do.
        reason: String,
    },
    /// Who answers at this address?
    Who {
        /// Comes back.
        nonce: u64,
        /// Where the asker is reached.
        reply_to: String,
        /// The asker wants to hear the zone too.
        wants_zone: bool,
    },
    /// I do.
    Here {
        /// Of the question.
        nonce: u64,
        /// Its name.
        name: String,
        /// The random number of its data dir.
        store: u64,
        /// Where peers reach it, as it says itself: tells a node from a copy of its data dir.
        peer: String,
        /// Its zone, if it has one and was asked for it.
        zone: String,
    },
}

impl ControlMessage {
    /// A number for its kind, as in trace events and on the wire: add, never change.
    pub fn kind(&self) -> u8 {
        match self {
            ControlMessage::Introduction(_) => 9,
            ControlMessage::Join(_) => 1,
            ControlMessage::Welcome { .. } => 2,
            ControlMessage::Refused { .. } => 3,
            ControlMessage::Who { .. } => 4,
            ControlMessage::Here { .. } => 5,
            ControlMessage::Said { word, .. } => word.kind(),
        }
    }
    /// Appends the message's bytes.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let mut w = Writer(bytes);
        w.u8(self.kind());
        match self {
            ControlMessage::Said { header, word } => {
                header.encode(&mut w);
                word.encode(&mut w);
            }
            ControlMessage::Introduction(introduction) => introduction.encode(&mut w),
            ControlMessage::Join(request) => request.encode(&mut w),
            ControlMessage::Welcome { bytes } => w.bytes(bytes),
            ControlMessage::Refused { store, reason } => {
                w.u64(*store);
                w.bytes(reason.as_bytes());
            }
            ControlMessage::Who { nonce, reply_to, wants_zone } => {
                w.u64(*nonce);
                w.bytes(reply_to.as_bytes());
                if *wants_zone {
                    w.u8(1);
                }
            }
            ControlMessage::Here { nonce, name, store, peer, zone } => {
                w.u64(*nonce);
                w.bytes(name.as_bytes());
                w.u64(*store);
                w.bytes(peer.as_bytes());
                if !zone.is_empty() {
                    w.bytes(zone.as_bytes());
                }
            }
        }
    }
    /// Reads one message from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Result<ControlMessage, DecodeError> {
        Ok(match r.u8()? {
            9 => ControlMessage::Introduction(Box::new(Introduction::decode(r)?)),
            1 => ControlMessage::Join(JoinRequest::decode(r)?),
            2 => ControlMessage::Welcome { bytes: r.owned()? },
            3 => ControlMessage::Refused { store: r.u64()?, reason: text(r)? },
            4 => ControlMessage::Who {
                nonce: r.u64()?,
                reply_to: text(r)?,
                wants_zone: r.remaining() > 0 && r.u8()? != 0,
            },
            5 => ControlMessage::Here {
                nonce: r.u64()?,
                name: text(r)?,
                store: r.u64()?,
                peer: text(r)?,
                zone: if r.remaining() > 0 { text(r)? } else { String::new() },
            },
            kind => ControlMessage::Said { header: Header::decode(r)?, word: Word::decode(kind, r)? },
        })
    }
}

impl Header {
    fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.lineage);
        w.u16(self.member.0);
        w.u64(self.store);
        w.varint(self.incarnation);
        w.varint(self.epoch.0);
        w.u64(self.hash);
        w.varint(self.news.len() as u64);
        for news in &self.news {
            w.u16(news.member.0);
            w.varint(news.incarnation);
            w.varint(news.epoch.0);
        }
        w.varint(self.suspicions.len() as u64);
        for suspicion in &self.suspicions {
            w.u16(suspicion.target.0);
            w.varint(suspicion.incarnation);
            w.u16(suspicion.reporter.0);
            w.varint(u64::from(suspicion.age_ms));
        }
    }
    fn decode(r: &mut Reader<'_>) -> Result<Header, DecodeError> {
        let lineage = r.u64()?;
        let member = MemberId(r.u16()?);
        let store = r.u64()?;
        let incarnation = r.varint()?;
        let epoch = Epoch(r.varint()?);
        let hash = r.u64()?;
        let mut news = Vec::new();
        for _ in 0..bounded(r, 4, NEWS_COUNT_MAX)? {
            let member = MemberId(r.u16()?);
            news.push(News { member, incarnation: r.varint()?, epoch: Epoch(r.varint()?) });
        }
        let mut suspicions = Vec::new();
        for _ in 0..bounded(r, 6, SUSPICION_COUNT_MAX)? {
            suspicions.push(Suspicion {
                target: MemberId(r.u16()?),
                incarnation: r.varint()?,
                reporter: MemberId(r.u16()?),
                age_ms: r.varint_u32()?,
            });
        }
        Ok(Header { lineage, member, store, incarnation, epoch, hash, news, suspicions })
    }
}

impl Word {
    fn kind(&self) -> u8 {
        match self {
            Word::Gossip => 10,
            Word::Probe { .. } => 11,
            Word::Ack { .. } => 12,
            Word::ProbeFor { .. } => 13,
            Word::ProbedFor { .. } => 14,
            Word::Fetch { .. } => 15,
            Word::Topology { .. } => 16,
            Word::Prepare { .. } => 17,
            Word::Promise { .. } => 18,
            Word::Accept { .. } => 19,
            Word::Accepted { .. } => 20,
            Word::Reject { .. } => 21,
            Word::Reports(_) => 22,
            Word::Joining(_) => 23,
            Word::Clock { .. } => 24,
            Word::Start { .. } => 25,
            Word::StartKnown { .. } => 26,
            Word::PutBack { .. } => 27,
            Word::AcceptLoss => 28,
            Word::CaughtUp { .. } => 29,
            Word::Disk(_) => 30,
            Word::AskHealth(_) => 31,
            Word::Health(..) => 32,
        }
    }
    fn encode(&self, w: &mut Writer<'_>) {
        match self {
            Word::Gossip | Word::AcceptLoss => {}
            Word::Probe { nonce, incarnation, suspected } => {
                w.u64(*nonce);
                w.varint(*incarnation);
                w.u8(u8::from(*suspected));
            }
            Word::Ack { nonce } => w.u64(*nonce),
            Word::Clock { nonce, wall_ms } => {
                w.u64(*nonce);
                w.u64(*wall_ms);
            }
            Word::ProbeFor { nonce, target } => {
                w.u64(*nonce);
                w.u16(target.0);
            }
            Word::ProbedFor { nonce, target, alive } => {
                w.u64(*nonce);
                w.u16(target.0);
                w.u8(u8::from(*alive));
            }
            Word::Fetch { have: epoch } | Word::CaughtUp { epoch } => w.varint(epoch.0),
            Word::Topology { bytes } => w.bytes(bytes),
            Word::Prepare { epoch, ballot } | Word::Accepted { epoch, ballot } => {
                w.varint(epoch.0);
                ballot.encode(w);
            }
            Word::Promise { epoch, ballot, accepted } => {
                w.varint(epoch.0);
                ballot.encode(w);
                w.u8(u8::from(accepted.is_some()));
                if let Some((ballot, bytes)) = accepted {
                    ballot.encode(w);
                    w.bytes(bytes);
                }
            }
            Word::Accept { epoch, ballot, bytes } => {
                w.varint(epoch.0);
                ballot.encode(w);
                w.bytes(bytes);
            }
            Word::Reject { epoch, ballot, promised } => {
                w.varint(epoch.0);
                ballot.encode(w);
                promised.encode(w);
            }
            Word::Reports(reports) => {
                w.varint(reports.len() as u64);
                for report in reports {
                    let (kind, partition, epoch) = match report {
                        Report::Transferred { partition, epoch } => (0, partition, epoch),
                        Report::Refilled { partition, epoch } => (1, partition, epoch),
                        Report::HandedOver { partition, epoch } => (2, partition, epoch),
                    };
                    w.u8(kind);
                    w.u16(partition.0);
                    w.varint(epoch.0);
                }
            }
            Word::Joining(request) => request.encode(w),
            Word::Disk(disk) => disk.encode(w),
            Word::AskHealth(question) => question.encode(w),
            Word::Health(question, health) => {
                question.encode(w);
                w.u8(*health as u8);
            }
            Word::Start { nonce, sent, mark } => {
                w.u64(*nonce);
                w.varint(sent.0);
                write_mark(*mark, w);
            }
            Word::StartKnown { nonce, sent, wall_ms, mark } => {
                w.u64(*nonce);
                w.varint(sent.0);
                w.u64(*wall_ms);
                write_mark(*mark, w);
            }
            Word::PutBack { start, misled } => {
                w.u64(*start);
                write_members(w, misled);
            }
        }
    }
    fn decode(kind: u8, r: &mut Reader<'_>) -> Result<Word, DecodeError> {
        Ok(match kind {
            10 => Word::Gossip,
            11 => Word::Probe { nonce: r.u64()?, incarnation: r.varint()?, suspected: r.u8()? != 0 },
            12 => Word::Ack { nonce: r.u64()? },
            13 => Word::ProbeFor { nonce: r.u64()?, target: MemberId(r.u16()?) },
            14 => Word::ProbedFor { nonce: r.u64()?, target: MemberId(r.u16()?), alive: r.u8()? != 0 },
            15 => Word::Fetch { have: Epoch(r.varint()?) },
            16 => Word::Topology { bytes: r.owned()? },
            17 => Word::Prepare { epoch: Epoch(r.varint()?), ballot: Ballot::decode(r)? },
            18 => {
                let (epoch, ballot) = (Epoch(r.varint()?), Ballot::decode(r)?);
                let accepted = match r.u8()? {
                    0 => None,
                    1 => Some((Ballot::decode(r)?, r.owned()?)),
                    _ => return Err(r.error("a value accepted or none")),
                };
                Word::Promise { epoch, ballot, accepted }
            }
            19 => Word::Accept { epoch: Epoch(r.varint()?), ballot: Ballot::decode(r)?, bytes: r.owned()? },
            20 => Word::Accepted { epoch: Epoch(r.varint()?), ballot: Ballot::decode(r)? },
            21 => Word::Reject {
                epoch: Epoch(r.varint()?),
                ballot: Ballot::decode(r)?,
                promised: Ballot::decode(r)?,
            },
            22 => {
                let mut reports = Vec::new();
                for _ in 0..r.count(4)? {
                    let kind = r.u8()?;
                    let (partition, epoch) = (PartitionId(r.u16()?), Epoch(r.varint()?));
                    reports.push(match kind {
                        0 => Report::Transferred { partition, epoch },
                        1 => Report::Refilled { partition, epoch },
                        2 => Report::HandedOver { partition, epoch },
                        _ => return Err(r.error("a known report")),
                    });
                }
                Word::Reports(reports)
            }
            23 => Word::Joining(JoinRequest::decode(r)?),
            24 => Word::Clock { nonce: r.u64()?, wall_ms: r.u64()? },
            25 => Word::Start { nonce: r.u64()?, sent: Micros(r.varint()?), mark: read_mark(r)? },
            26 => {
                let (nonce, sent) = (r.u64()?, Micros(r.varint()?));
                Word::StartKnown { nonce, sent, wall_ms: r.u64()?, mark: read_mark(r)? }
            }
            27 => Word::PutBack { start: r.u64()?, misled: read_members(r)? },
            28 => Word::AcceptLoss,
            29 => Word::CaughtUp { epoch: Epoch(r.varint()?) },
            30 => Word::Disk(DiskUse::decode(r)?),
            31 => Word::AskHealth(HealthQuestion::decode(r)?),
            32 => {
                let question = HealthQuestion::decode(r)?;
                let health = match r.u8()? {
                    0 => DataHealth::Intact,
                    1 => DataHealth::Scrubbing,
                    2 => DataHealth::Damaged,
                    _ => return Err(r.error("a known state of a member's data")),
                };
                Word::Health(question, health)
            }
            _ => return Err(r.error("a known control message")),
        })
    }
}

impl HealthQuestion {
    fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.nonce);
        w.varint(self.sent.0);
        w.u8(u8::from(self.wants_scrub));
    }

    fn decode(r: &mut Reader<'_>) -> Result<HealthQuestion, DecodeError> {
        Ok(HealthQuestion { nonce: r.u64()?, sent: Micros(r.varint()?), wants_scrub: r.u8()? != 0 })
    }
}

impl StartMark {
    /// Appends its bytes, on the wire and on disk: add, never change.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.varint(self.number);
        w.u64(self.id);
        w.varint(self.counter);
    }
    /// Reads what [`StartMark::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<StartMark, DecodeError> {
        Ok(StartMark { number: r.varint()?, id: r.u64()?, counter: r.varint()? })
    }
}

pub(super) fn write_mark(mark: Option<StartMark>, w: &mut Writer<'_>) {
    w.u8(u8::from(mark.is_some()));
    mark.into_iter().for_each(|mark| mark.encode(w));
}

pub(super) fn read_mark(r: &mut Reader<'_>) -> Result<Option<StartMark>, DecodeError> {
    if r.u8()? == 0 { Ok(None) } else { StartMark::decode(r).map(Some) }
}

impl JoinRequest {
    /// This node as a member of that number.
    pub fn member(&self, id: MemberId) -> Member {
        let JoinRequest { name, store, listen, admin, peer, .. } = self.clone();
        Member { listen, admin, peer, ..Member::new(id, name, store) }
    }
    /// Whether `member` is this very node, where it says it is.
    pub fn describes(&self, member: &Member) -> bool {
        member.name == self.name
            && member.store == self.store
            && member.listen == self.listen
            && member.admin == self.admin
            && member.peer == self.peer
    }
    fn encode(&self, w: &mut Writer<'_>) {
        w.bytes(self.name.as_bytes());
        w.u64(self.store);
        w.bytes(self.listen.as_bytes());
        w.bytes(self.admin.as_bytes());
        w.bytes(self.peer.as_bytes());
        w.u8(u8::from(self.put_back.is_some()));
        self.put_back.into_iter().for_each(|start| w.u64(start));
    }
    fn decode(r: &mut Reader<'_>) -> Result<JoinRequest, DecodeError> {
        Ok(JoinRequest {
            name: text(r)?,
            store: r.u64()?,
            listen: text(r)?,
            admin: text(r)?,
            peer: text(r)?,
            put_back: if r.u8()? == 0 { None } else { Some(r.u64()?) },
        })
    }
}

fn bounded(r: &mut Reader<'_>, item_bytes_min: usize, most: usize) -> Result<usize, DecodeError> {
    let count = r.count(item_bytes_min)?;
    if count > most { Err(r.error("no more gossip than a header holds")) } else { Ok(count) }
}

pub(super) fn text(r: &mut Reader<'_>) -> Result<String, DecodeError> {
    let bytes = r.bytes()?;
    core::str::from_utf8(bytes).map(String::from).map_err(|_| r.error("UTF-8 text"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;
    use crate::message::Expected;
    use crate::ring::{Ancestry, DiskSpace};

    fn samples() -> Vec<ControlMessage> {
        let (epoch, ballot) = (Epoch(300), Ballot { round: 9, member: 2, nonce: u64::MAX });
        let bytes = Bytes::from_static(b"topology");
        let header = Header {
            lineage: 7,
            member: MemberId(1),
            store: 8,
            incarnation: 1 << 40,
            epoch,
            hash: 3,
            news: alloc::vec![News { member: MemberId(2), incarnation: 5, epoch }],
            suspicions: alloc::vec![Suspicion {
                target: MemberId(3),
                incarnation: 4,
                reporter: MemberId(0),
                age_ms: 900,
            }],
        };
        let request = JoinRequest {
            name: "n4".into(),
            store: 11,
            listen: "a:1".into(),
            admin: "a:2".into(),
            peer: "a:3".into(),
            put_back: Some(6),
        };
        let introduction = Introduction {
            former_lineages: alloc::vec![6],
            ancestry: Ancestry { epoch, hash: 3, ancestors: Ancestry::default().continued(5) },
            expected: Some(Expected { id: MemberId(2), name: "n2".into(), store: 12, mark: None }),
            ..Introduction::default()
        };
        let partition = PartitionId(5);
        let reports = alloc::vec![
            Report::Transferred { partition, epoch },
            Report::Refilled { partition, epoch },
            Report::HandedOver { partition, epoch },
        ];
        let question = HealthQuestion { nonce: 1, sent: Micros(2), wants_scrub: true };
        let words = [
            Word::Gossip,
            Word::Probe { nonce: 1, incarnation: 2, suspected: true },
            Word::Ack { nonce: 1 },
            Word::Clock { nonce: 1, wall_ms: 2 },
            Word::ProbeFor { nonce: 1, target: MemberId(3) },
            Word::ProbedFor { nonce: 1, target: MemberId(3), alive: false },
            Word::Fetch { have: epoch },
            Word::Topology { bytes: bytes.clone() },
            Word::Prepare { epoch, ballot },
            Word::Promise { epoch, ballot, accepted: None },
            Word::Promise { epoch, ballot, accepted: Some((ballot, bytes.clone())) },
            Word::Accept { epoch, ballot, bytes: bytes.clone() },
            Word::Accepted { epoch, ballot },
            Word::Reject { epoch, ballot, promised: ballot },
            Word::Reports(reports),
            Word::Joining(request.clone()),
            Word::Start { nonce: 1, sent: Micros(2), mark: None },
            Word::StartKnown {
                nonce: 1,
                sent: Micros(2),
                wall_ms: 3,
                mark: Some(StartMark { number: 4, id: 5, counter: 6 }),
            },
            Word::PutBack { start: 5, misled: alloc::vec![MemberId(2)] },
            Word::AcceptLoss,
            Word::CaughtUp { epoch },
            Word::AskHealth(question),
            Word::Health(question, DataHealth::Damaged),
            Word::Disk(DiskUse {
                space: DiskSpace { total_bytes: 1 << 40, free_bytes: 9, floor_bytes: 8 },
                usual_bytes: 7,
                large: alloc::vec![(partition, 1 << 33)],
                missing_bytes: Some(6),
            }),
        ];
        let mut samples: Vec<ControlMessage> =
            words.into_iter().map(|word| ControlMessage::Said { header: header.clone(), word }).collect();
        samples.extend([
            ControlMessage::Introduction(Box::new(introduction)),
            ControlMessage::Join(request),
            ControlMessage::Welcome { bytes },
            ControlMessage::Refused { store: 11, reason: "the name is taken".into() },
            ControlMessage::Who { nonce: 1, reply_to: "a:3".into(), wants_zone: true },
            ControlMessage::Here {
                nonce: 1,
                name: "n4".into(),
                store: 11,
                peer: "a:3".into(),
                zone: "east".into(),
            },
        ]);
        samples
    }

    #[test]
    fn messages_read_back() {
        for message in samples() {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            let mut r = Reader::new(&bytes);
            assert_eq!(ControlMessage::decode(&mut r).as_ref(), Ok(&message));
            assert_eq!(r.remaining(), 0);
        }
    }

    #[test]
    fn a_call_without_a_zone_ends_before_it() {
        let who = ControlMessage::Who { nonce: 1, reply_to: "a".into(), wants_zone: false };
        let (name, peer, zone) = ("n".into(), "a".into(), String::new());
        let here = ControlMessage::Here { nonce: 1, name, store: 2, peer, zone };
        let released: [&[u8]; 2] =
            [b"\x04\x01\0\0\0\0\0\0\0\x01a", b"\x05\x01\0\0\0\0\0\0\0\x01n\x02\0\0\0\0\0\0\0\x01a"];
        for (message, released) in [who, here].into_iter().zip(released) {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            assert_eq!(bytes, released);
            assert_eq!(ControlMessage::decode(&mut Reader::new(released)), Ok(message));
        }
    }

    #[test]
    fn kinds_differ() {
        let kinds: alloc::collections::BTreeSet<u8> = samples().iter().map(ControlMessage::kind).collect();
        assert_eq!(kinds.len(), samples().len() - 1, "two samples are promises");
    }

    #[test]
    fn any_bytes_are_refused_without_panic() {
        let mut random = Random::new(crate::base::tests::seed(1));
        for message in samples() {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            for _ in 0..crate::base::tests::rounds(200) {
                let mut damaged = bytes.clone();
                let at = random.below(damaged.len() as u64) as usize;
                damaged[at] = random.next_u64() as u8;
                damaged.truncate(random.between(1, damaged.len() as u64) as usize);
                let _ = ControlMessage::decode(&mut Reader::new(&damaged));
            }
        }
    }
}
