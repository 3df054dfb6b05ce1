//! The clients of a data thread: accepts connections, parses commands, starts what each command's plan says, and
//! removes connections that are over.

use super::super::connection::{Connection, Drain, Effect, Family, Held, Pending};
use super::super::ids::{CONNECTION_COUNT_MAX, Waiter, pack};
use super::super::intake::ARGUMENT_BYTES;
use super::super::mailbox::{Guest, Mail};
use super::super::shared::{Shared, bump};
use super::super::standstill::Waited;
use super::facts::Facts;
use super::large::large_bytes;
use super::requests::after_answer;
use super::room::CREDIT_BYTES_MIN;
use super::{DataThread, KIND_CLIENT, TURN_COMMANDS_MAX, mark};
use crate::budget::Account;
use crate::command::{Answer, ClientInfo, Measured, Plan, Session, Task, TaskKind, Verb, plan, plan_plain};
use crate::keepalive::keep_alive;
use crate::resp::{Args, Limits, Step};
use crate::stream::{ReadOutcome, Stream, has_hung_up};
use bytes::Bytes;
use kvorum_core::base::{Now, hash_key};
use kvorum_core::data::Op;
use mio::{Interest, Token};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl DataThread {
    /// Accepts those who wait at the port for clients, or at the one where nothing is encrypted.
    pub(super) fn accept_clients(&mut self, shared: &Arc<Shared>, is_plain: bool) {
        while let Some(listeners) = &self.listeners {
            let listener = if is_plain { listeners.plain.as_ref() } else { Some(&listeners.clients) };
            let Some(listener) = listener else { return };
            match listener.accept() {
                Ok((tcp, address)) => {
                    let tls = if is_plain { Ok(None) } else { shared.settings.certificates.of_client() };
                    let stream = match tls {
                        Ok(tls) => Stream::new(tcp, tls),
                        Err(error) => {
                            tracing::warn!("client {address} refused: {error}");
                            continue;
                        }
                    };
                    let thread = self.next_thread;
                    self.next_thread = (self.next_thread + 1) % shared.mailboxes.len();
                    if thread == self.index {
                        self.add_client(shared, stream, address, self.waited);
                    } else {
                        shared.mailboxes[thread].send(Mail::Client(stream, address, self.waited));
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return self.accept_again(shared, "a client", &error),
            }
        }
    }

    pub(super) fn add_client(
        &mut self,
        shared: &Arc<Shared>,
        mut stream: Stream,
        address: SocketAddr,
        waited: Option<Waited>,
    ) {
        let count = shared.connection_count.load(Ordering::Relaxed);
        if count >= shared.settings.tuning.get().connections_max as usize
            || self.connections.len() >= CONNECTION_COUNT_MAX
        {
            bump(&self.counters(shared).clients_rejected, 1);
            let _ = stream.write(b"-ERR max number of clients reached\r\n");
            return;
        }
        let _ = stream.set_nodelay(true);
        keep_alive(&stream);
        let laddr = stream.local_addr().unwrap_or(address);
        let id = shared.connection_total.fetch_add(1, Ordering::Relaxed) + 1;
        let info = Arc::new(ClientInfo::new(id, address, laddr, self.index));
        let session = Session::new(info, shared.settings.access.anonymous());
        if let Some(connection) = self.register_client(shared, stream, session) {
            connection.waited = waited;
        }
    }

    /// Goes on with a client that came before this thread ran.
    pub(super) fn add_guest(&mut self, shared: &Arc<Shared>, now: Now, guest: Guest) {
        let Guest { stream, mut session, parser, input, since } = guest;
        session.refresh(&shared.settings.access);
        if let Some(connection) = self.register_client(shared, stream, session) {
            connection.parser = parser;
            if !input.is_empty() {
                connection.waited = Some(Waited::from(since, now));
            }
            connection.intake.received = input.len() as u64;
            connection.input.receive(&input, true);
        }
    }

    fn register_client(
        &mut self,
        shared: &Arc<Shared>,
        mut stream: Stream,
        session: Session,
    ) -> Option<&mut Connection> {
        let place = self.free_connections.pop().unwrap_or_else(|| {
            self.connections.push(None);
            self.sequences.push(0);
            self.connections.len() - 1
        });
        let token = Token(place << 2 | KIND_CLIENT);
        let interest = Interest::READABLE | Interest::WRITABLE;
        if let Err(error) = stream.register(self.poll.registry(), token, interest) {
            tracing::warn!("a client could not be registered: {error}");
            self.free_connections.push(place);
            return None;
        }
        shared.connection_count.fetch_add(1, Ordering::Relaxed);
        bump(&self.counters(shared).connections, 1);
        shared.add_client(session.info.clone());
        let (node, thread) = (Arc::downgrade(shared), self.index);
        let wake = move || {
            if let Some(node) = node.upgrade() {
                node.mailboxes[thread].send(Mail::Room(place));
            }
        };
        let account = Account::new(shared.settings.budget.clone(), Arc::new(wake));
        let connection = Connection::new(stream, session, account, self.sequences[place]);
        Some(self.connections[place].insert(Box::new(connection)))
    }

    pub(super) fn remove_client(&mut self, shared: &Arc<Shared>, place: usize) {
        self.hang_up(shared.clock.now(), place);
        let Some(mut connection) = self.connections.get_mut(place).and_then(Option::take) else { return };
        connection.stream.say_goodbye();
        self.end_large(shared.clock.now().mono, connection.take_large(None));
        self.sequences[place] = connection.next_sequence();
        self.free_connections.push(place);
        self.lately.forget(place as u32);
        if let Some(task) = connection.paused_task {
            self.rest_task(task);
        }
        shared.connection_count.fetch_sub(1, Ordering::Relaxed);
        let counters = self.counters(shared);
        counters.connections.store(counters.connections.load(Ordering::Relaxed) - 1, Ordering::Relaxed);
        shared.remove_client(connection.session.info.id);
    }

    /// Parses and starts what a client has sent, reads more, until nothing is left or it must wait.
    pub(super) fn serve(&mut self, shared: &Arc<Shared>, now: Now, place: usize) {
        let Some(mut connection) = self.connections[place].take() else { return };
        let mut scratch = std::mem::take(&mut self.scratch);
        let mut budget = self.limits.turn_bytes;
        connection.intake.is_starved = false;
        loop {
            connection.unparsed = connection.input.len();
            if connection.unparsed > 0 {
                let (bytes, from) = connection.input.take_next();
                let used = self.parse(shared, now, place, &mut connection, &bytes[from..]);
                connection.input.put_back(bytes, from + used);
                connection.unparsed = connection.input.len();
                if connection.may_parse(&self.limits) && connection.input.refill() {
                    continue;
                }
            }
            if self.stops_at.is_some() && connection.drain.is_none() {
                connection.stream.pause();
            }
            if !connection.stream.is_readable() || !connection.may_read(&self.limits) || budget == 0 {
                break;
            }
            if connection.intake.credit() < CREDIT_BYTES_MIN {
                connection.renew_credit(now);
                if connection.intake.credit() == 0 {
                    (connection.intake.is_starved, connection.allowance.is_in_use) = (true, true);
                    break;
                }
            }
            let room = connection.intake.credit().min(scratch.len());
            match connection.stream.read(&mut scratch[..room]) {
                Ok(ReadOutcome::Nothing) => {}
                Ok(ReadOutcome::End) => connection.has_ended = true,
                Ok(ReadOutcome::Bytes(count)) => {
                    if connection.is_last {
                        connection.stream.wake();
                    }
                    budget = budget.saturating_sub(count);
                    connection.intake.received += count as u64;
                    // A client that gave up while it waited for the budget may have written something newer since. The end
                    // of its connection arrives only now, behind its bytes.
                    if let Some(since) = connection.intake.waited_since
                        && has_hung_up(&connection.stream)
                    {
                        connection.mark_waited(now, Some(Waited::from(since, now)));
                    }
                    let used = match connection.input.is_empty() {
                        true => self.parse(shared, now, place, &mut connection, &scratch[..count]),
                        false => 0,
                    };
                    if used < count {
                        let is_next = connection.may_parse(&self.limits);
                        connection.input.receive(&scratch[used..count], is_next);
                    }
                }
                Err(error) => {
                    // Only TLS fails so.
                    if error.kind() == ErrorKind::InvalidData {
                        let address = connection.session.info.addr.ip();
                        shared
                            .settings
                            .access
                            .log_refusal(format!("no TLS connection with client {address}: {error}"));
                    }
                    connection.is_broken = true;
                    mark(&mut self.dirty, &mut connection.is_dirty, place);
                }
            }
        }
        // Half-closed: what it asked is still answered, as in Redis by a client that shuts down early.
        if connection.has_ended && (connection.unparsed == 0 || connection.may_parse(&self.limits)) {
            connection.is_closing = true;
        }
        if connection.drain.is_some() {
            connection.read_past(&mut scratch, budget);
        }
        let has_more = connection.has_more();
        connection.waited = connection.waited.filter(|_| has_more || connection.held.is_some());
        connection.is_stalled = has_more && !connection.may_parse(&self.limits);
        // A budget used up, with more to come: in the next turn, behind everybody else.
        let may_read = || connection.may_read(&self.limits) && !connection.intake.is_starved;
        if connection.stream.is_readable() && (may_read() || connection.drain.is_some()) {
            mark(&mut self.waiting, &mut connection.is_waiting, place);
        }
        // Also when nothing was said: the event may have been that the socket takes bytes again.
        mark(&mut self.dirty, &mut connection.is_dirty, place);
        self.scratch = scratch;
        self.connections[place] = Some(connection);
    }

    /// Parses whole commands from the start of `bytes`; returns how many bytes are done with.
    pub(super) fn parse(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
        bytes: &[u8],
    ) -> usize {
        let mut at = 0;
        while at < bytes.len() && connection.may_parse(&self.limits) {
            let limits =
                if connection.session.login().is_some() { &self.resp_limits } else { &Limits::OF_STRANGERS };
            match connection.parser.parse(&bytes[at..], limits) {
                Step::More { consumed } => {
                    at += consumed;
                    break;
                }
                Step::Command { consumed } => {
                    let arguments = connection.parser.lend();
                    self.command(shared, now, place, connection, arguments.of(&bytes[at..]));
                    connection.parser.take_back(arguments);
                    at += consumed;
                }
                Step::Nothing { consumed } => at += consumed,
                Step::Oversize { consumed, bytes, bytes_max } => {
                    at += consumed;
                    connection.say(&shared.stats, |out| {
                        out.error(
                            "ERR",
                            &format!("not done: a command or argument of {bytes} bytes; at most {bytes_max} are taken"),
                        );
                    });
                }
                Step::Malformed(why) => {
                    connection.say(&shared.stats, |out| out.error("ERR", &why));
                    connection.is_closing = true;
                    connection.drain = Some(Drain::from(now.mono));
                    self.draining.push(place as u32);
                    return bytes.len();
                }
            }
        }
        connection.session.info.note_command(connection.latest.verb, now.wall);
        at
    }

    pub(super) fn command(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
        args: Args<'_>,
    ) {
        self.turn_commands += 1;
        if let Some((verb, op, answer)) = plan_plain(args, &connection.session) {
            self.count(shared, Some(verb));
            connection.latest.set(Some(verb), args);
            return self.ask_or_hold(shared, now, place, connection, op, answer);
        }
        let facts = Facts { shared, view: self.view.as_ref() };
        let now_ms = now.wall.as_millis();
        let (verb, what) =
            connection.plan(&shared.stats, |session, out| plan(args, session, &facts, now_ms, out));
        self.count(shared, verb);
        connection.latest.set(verb, args);
        connection.set_gathered(connection.session.queued_answer_bytes());
        match what {
            Plan::Answered => self.answered.extend(verb.map(|_| connection.timing(now, place, None))),
            Plan::Wait(errand) => self.begin_errand(shared, place, connection, *errand),
            Plan::AnsweredAndClose => connection.is_closing = true,
            Plan::HangUp => {
                connection.is_broken = true;
                self.notices.hung_up_on_http(now.mono, connection.session.info.addr);
            }
            // Large writes take turns already, and hold room for their own value.
            Plan::Ask { op, answer }
                if connection.read_size.may_be_large() && Measured::is_for(&op) && large_bytes(&op) == 0 =>
            {
                let task = Task::new(TaskKind::Measured(Measured::new(op, answer).into()));
                self.run_or_hold(shared, now, place, connection, task.into());
            }
            Plan::Ask { op, answer } => self.ask_or_hold(shared, now, place, connection, op, answer),
            Plan::Run(task) => {
                connection.intake.task_bytes = args.len() * ARGUMENT_BYTES;
                self.run_or_hold(shared, now, place, connection, task);
            }
        }
    }

    /// Starts a task, unless it has to wait for earlier commands.
    fn run_or_hold(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
        task: Box<Task>,
    ) {
        if connection.in_flight() > 0 {
            connection.held = Some(Held::Run(task));
        } else {
            self.run_task(shared, now, place, connection, task);
        }
    }

    /// Starts a request, unless it has to wait for an earlier one of its key, or for its turn with a large value.
    #[inline(always)] // Saves copies of the request.
    fn ask_or_hold(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
        op: Op,
        answer: Answer,
    ) {
        let hash = op.key().map_or(0, |key| hash_key(key) as u32);
        if connection.must_wait(Effect::of(&op), hash) {
            connection.held = Some(Held::Ask(op, answer, hash));
        } else if self.must_take_turns(large_bytes(&op)) {
            connection.held = Some(Held::Ask(op, answer, hash));
            self.wait_for_turn(place);
        } else {
            self.ask(shared, now, place, connection, op, answer, hash);
        }
    }

    /// Lets go of connections that were to read an error, and have had their time.
    pub(super) fn end_drains(&mut self, now: Now) {
        let (connections, dirty) = (&mut self.connections, &mut self.dirty);
        self.draining.retain(|place| {
            let Some(Some(connection)) = connections.get_mut(*place as usize) else { return false };
            if connection.drain.as_ref().is_some_and(|drain| drain.until <= now.mono) {
                connection.drain = None;
                mark(dirty, &mut connection.is_dirty, *place as usize);
            }
            connection.drain.is_some()
        });
    }

    pub(super) fn count(&self, shared: &Arc<Shared>, verb: Option<Verb>) {
        let counters = self.counters(shared);
        match verb {
            Some(verb) => bump(&counters.commands[verb as usize], 1),
            None => bump(&counters.unknown, 1),
        }
    }

    #[allow(clippy::too_many_arguments)] // Whom, what and when; the hash of its key is at hand already.
    #[inline(always)] // Saves copies of the request.
    pub(super) fn ask(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
        op: Op,
        answer: Answer,
        hash: u32,
    ) {
        let effect = Effect::of(&op);
        connection.begin(effect, hash);
        if effect.writes() {
            self.lately.wrote(place as u32, hash);
        }
        let protocol = connection.session.protocol;
        let is_silent = connection.is_silent_now();
        let timing = connection.timing(now, place, Some(Family::of(&op)));
        let read = match &op {
            Op::Get { key, r } if r.is_some() || !connection.latest.has_key(key) => {
                Some(Box::new(Op::Get { key: Bytes::copy_from_slice(key), r: *r }))
            }
            _ => None,
        };
        let keyspace = connection.session.keyspace;
        let sequence = connection.push(Pending::Asked {
            answer,
            timing,
            protocol,
            is_silent,
            effect,
            hash,
            keyspace,
            read,
        });
        if connection.read_size.may_be_large() && matches!(op, Op::Get { .. }) {
            connection.defer(sequence, 0);
            return self.ask_deferred(shared, now, place, connection);
        }
        let large = large_bytes(&op);
        if large > 0 {
            self.begin_large(now.mono, large);
            connection.large.push((sequence, large));
        }
        let waiter = Waiter::Client { connection: place as u32, sequence };
        let since = connection.waits_since(now).or_else(|| Some(connection.left.as_ref()?.since(&op)));
        self.request(shared, now, pack(self.index, waiter), (keyspace, op), since);
    }

    /// Goes on with clients and peers that had to wait.
    pub(super) fn go_on(&mut self, shared: &Arc<Shared>, now: Now) {
        for (place, sequence, task) in std::mem::take(&mut self.finished) {
            let Some(Some(connection)) = self.connections.get_mut(place as usize) else { continue };
            let view = self.view.as_deref();
            if connection.answer(
                sequence,
                task.answer_bytes(),
                &shared.stats,
                &mut self.answered,
                |_, out| task.encode(view, out),
            ) {
                connection.has_task = false;
                connection.set_gathered(0);
                after_answer(connection, place as usize, &self.limits, &mut self.dirty, &mut self.waiting);
            }
        }
        // Others have waited long enough: these go on in the next turn.
        let waiting = match self.turn_commands < TURN_COMMANDS_MAX {
            true => std::mem::take(&mut self.waiting),
            false => Vec::new(),
        };
        for place in waiting {
            let place = place as usize;
            let Some(Some(connection)) = self.connections.get_mut(place) else { continue };
            connection.is_waiting = false;
            if connection.held.is_some() && connection.in_flight() == 0 {
                let Some(mut connection) = self.connections[place].take() else { continue };
                match connection.held.take() {
                    Some(Held::Ask(op, answer, hash)) if self.must_take_turns(large_bytes(&op)) => {
                        connection.held = Some(Held::Ask(op, answer, hash));
                        self.wait_for_turn(place);
                    }
                    Some(Held::Ask(op, answer, hash)) => {
                        self.ask(shared, now, place, &mut connection, op, answer, hash);
                    }
                    Some(Held::Run(task)) => self.run_task(shared, now, place, &mut connection, task),
                    None => {}
                }
                self.connections[place] = Some(connection);
            }
            self.serve(shared, now, place);
        }
        for place in std::mem::take(&mut self.more_inbounds) {
            self.read_inbound(shared, now, place as usize);
        }
    }
}
