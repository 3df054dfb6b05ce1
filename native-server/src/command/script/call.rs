//! The interpreter that the server lends to its shards: runs a call of a script, and carries out the commands of that on a draft.

use super::super::arguments::{CommandError, err, is};
use super::super::plan::plan_for_script;
use super::super::{Moment, Spec, Verb, find, pubsub, rights};
use super::limits::{LATE, MEMORY_MAX, TIME_MAX};
use super::value::Value;
use super::{Script, lua};
use crate::access::User;
use crate::pubsub::{Channels, Publication};
use crate::resp::{Args, OwnedArgs, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::data::{Refusal, Reply, call_from_script};
use kvorum_core::value::{self, Draft, Interpreter};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// No transaction begins in a turn in which scripts have run for so long.
const TURN_TIME_MAX: Duration = Duration::from_millis(5);
/// No script begins then, so this limits the scripts of one `MULTI` together.
const TRANSACTION_TIME_MAX: Duration = Duration::from_millis(1_000);

/// Most bytes of the messages of one script.
const PUBLISHED_BYTES_MAX: usize = 32 << 20;

/// What a script hears, and its client, that asks for a key that it may not use.
const UNDECLARED: &str = "ERR Script attempted to access a non local key: a script can use only keys of the slot of those that it declares";

const IS_READ_ONLY: u8 = 1;
const SPEAKS_RESP3: u8 = 2;
const IS_RESTRICTED: u8 = 4;

/// What a call of a script says beside its keys. On the wire: add, never change.
#[derive(Debug)]
pub(super) struct Call<'a> {
    pub script: &'a Script,
    /// It was declared read-only.
    pub is_read_only: bool,
    /// That of its client.
    pub protocol: Protocol,
    /// The name of the user whose rights its commands need, unless that has all.
    pub user: Option<&'a str>,
}

impl Call<'_> {
    /// The call as the core carries it.
    pub fn with(self, keys: Vec<Bytes>, arguments: Args<'_>) -> value::Script {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let flags = flag(self.is_read_only, IS_READ_ONLY)
            | flag(self.protocol == Protocol::V3, SPEAKS_RESP3)
            | flag(self.user.is_some(), IS_RESTRICTED);
        let head = [&[flags], self.script.name.as_bytes(), self.user.unwrap_or_default().as_bytes()].concat();
        let words = [head.into(), self.script.text.clone()]
            .into_iter()
            .chain(arguments.iter().map(Bytes::copy_from_slice));
        value::Script { keys, words: words.collect() }
    }
}

/// Lua, for one turn of a data thread.
pub struct Lua<'a> {
    /// Finds a user by its name.
    users: &'a dyn Fn(&[u8]) -> Option<Arc<User>>,
    channels: &'a Channels,
    time: Duration,
}

impl<'a> Lua<'a> {
    /// One that has run nothing yet.
    pub fn new(users: &'a dyn Fn(&[u8]) -> Option<Arc<User>>, channels: &'a Channels) -> Lua<'a> {
        Lua { users, channels, time: Duration::ZERO }
    }
    /// Also returns whether the script was stopped.
    fn answer(
        &self,
        call: &value::Script,
        draft: &mut Draft<'_>,
        publications: &mut Vec<Publication>,
    ) -> Option<(Value, bool)> {
        let [head, text, arguments @ ..] = &call.words[..] else { return None };
        let (&[flags, ref name @ ..], user) = head.split_first_chunk::<41>()?;
        let stopped = |why: String| Some((Value::Error(why.into_bytes()), true));
        if self.time >= TRANSACTION_TIME_MAX {
            return stopped(format!("ERR {LATE}"));
        }
        let user = match (flags & IS_RESTRICTED != 0).then(|| (self.users)(user)) {
            Some(None) => return stopped("NOPERM the user of the script does not exist any more".into()),
            user => user.flatten(),
        };
        let script = Script { name: String::from_utf8_lossy(name).into_owned(), text: text.clone() };
        let mut commands = Commands {
            call,
            draft,
            is_read_only: flags & IS_READ_ONLY != 0,
            user,
            has_used_other_key: false,
            channels: self.channels,
            publications,
            published_bytes: 0,
        };
        let (answer, is_stopped) =
            lua::run(&script, &call.keys, arguments, &mut |words, protocol| commands.answer(words, protocol));
        if commands.has_used_other_key { stopped(UNDECLARED.into()) } else { Some((answer, is_stopped)) }
    }
}

impl Interpreter for Lua<'_> {
    /// A script that ends with an error keeps what it has written, as in Redis. One that is stopped does not.
    fn run(&mut self, call: &value::Script, draft: &mut Draft<'_>) -> Result<Bytes, Bytes> {
        let began = Instant::now();
        let unknown = || (Value::Error(b"ERR the call of the script is not understood".to_vec()), true);
        let mut publications = Vec::new();
        let (answer, is_stopped) = self.answer(call, draft, &mut publications).unwrap_or_else(unknown);
        let is_resp3 =
            call.words.first().and_then(|head| head.first()).is_some_and(|flags| flags & SPEAKS_RESP3 != 0);
        let mut bytes = Vec::new();
        if !is_stopped {
            pubsub::begin_answer(&publications, &mut bytes);
        }
        answer.encode(&mut Replies::new(&mut bytes, if is_resp3 { Protocol::V3 } else { Protocol::V2 }));
        // What is beyond the limit of CPU time was a pause of the process.
        self.time += began.elapsed().min(TIME_MAX);
        if is_stopped { Err(bytes.into()) } else { Ok(bytes.into()) }
    }
    fn is_turn_over(&self) -> bool {
        self.time >= TURN_TIME_MAX
    }
}

struct Commands<'a, 'd> {
    call: &'a value::Script,
    draft: &'a mut Draft<'d>,
    is_read_only: bool,
    user: Option<Arc<User>>,
    has_used_other_key: bool,
    channels: &'a Channels,
    /// They go out when the step is done.
    publications: &'a mut Vec<Publication>,
    published_bytes: usize,
}

fn publishes(spec: &Spec) -> bool {
    matches!(spec.verb, Verb::Publish | Verb::SPublish)
}

impl Commands<'_, '_> {
    fn answer(&mut self, words: &[Vec<u8>], protocol: Protocol) -> Value {
        let args = OwnedArgs::of_words(words.iter().map(Vec::as_slice));
        let (args, spec) = (args.as_args(), find(args.as_args().get(0)));
        let answer = self.check(spec, args).and_then(|()| match spec {
            Some(spec) if publishes(spec) && spec.takes(args.len()) => self.publish(spec, args),
            _ => self.run(args, protocol),
        });
        answer.unwrap_or_else(|error| Value::Error(format!("{} {}", error.code, error.message).into()))
    }
    fn check(&self, spec: Option<&Spec>, args: Args<'_>) -> Result<(), CommandError> {
        match (spec, &self.user) {
            (Some(spec), _) if self.is_read_only && (spec.has_flag("write") || publishes(spec)) => {
                Err(err("Write commands are not allowed from read-only scripts."))
            }
            (Some(spec), Some(user)) => rights::permit(user, spec, args),
            _ => Ok(()),
        }
    }
    fn publish(&mut self, spec: &Spec, args: Args<'_>) -> Result<Value, CommandError> {
        let publication = pubsub::publication_of(spec, args)?;
        if self.published_bytes + publication.byte_count() > PUBLISHED_BYTES_MAX {
            return Err(err("not done: the messages of a script total at most 32 MiB"));
        }
        self.published_bytes += publication.byte_count();
        let count = self.channels.receiver_count(&publication);
        self.publications.push(publication);
        Ok(Value::Integer(count as i64))
    }
    fn run(&mut self, args: Args<'_>, protocol: Protocol) -> Result<Value, CommandError> {
        // Whatever the script makes of this error, its transaction does nothing.
        let stopped = |_| err("the script was stopped");
        match (args.get(0), args.len()) {
            (name, 1) if is(name, "time") => {
                let (now_ms, text) = (self.draft.agreed_ms().map_err(stopped)?, |number: u64| {
                    Value::Bulk(number.to_string().into_bytes())
                });
                return Ok(Value::Array(vec![text(now_ms / 1_000), text(now_ms % 1_000 * 1_000)]));
            }
            (name, 1) if is(name, "ping") => return Ok(Value::Status(b"PONG".to_vec())),
            (name, 2) if is(name, "ping") || is(name, "echo") => {
                return Ok(Value::Bulk(args.get(1).to_vec()));
            }
            _ => {}
        }
        let moment = Moment { now_ms: self.draft.now_ms(), lineage: 0 };
        let (op, answer) = plan_for_script(args, moment.now_ms)?;
        let reply = call_from_script(self.call, self.draft, op).map_err(stopped)?;
        if reply == Reply::Refused(Refusal::CrossSlot) {
            self.has_used_other_key = true;
            return Ok(Value::Error(UNDECLARED.into()));
        }
        if answer.bytes(&reply, moment) > MEMORY_MAX {
            return Err(err("the values total more than 64 MiB: not enough memory"));
        }
        let mut bytes = Vec::new();
        answer.encode(&reply, moment, None, &mut Replies::new(&mut bytes, protocol));
        Ok(Value::parse(&bytes))
    }
}
