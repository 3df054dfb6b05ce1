//! The interpreter that the server lends to its shards: runs a call of a script, and carries out the commands of that on a draft.

use super::limits::{LATE, MEMORY_MAX, TIME_MAX};
use super::value::Value;
use super::{Script, lua};
use crate::access::User;
use crate::command::arguments::{CommandError, err, is};
use crate::command::description::unsupported;
use crate::command::messages::{begin_answer, publication_of};
use crate::command::rights::permit;
use crate::command::table::{Spec, Verb, find};
use crate::pubsub::{Channels, Publication};
use crate::resp::{Args, OwnedArgs, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::data::{Refusal, call_from_script};
use kvorum_core::value::{self, Call, Command, Draft, Interpreter, Item, Response};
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
pub struct Invocation<'a> {
    /// Which script.
    pub script: &'a Script,
    /// It was declared read-only.
    pub is_read_only: bool,
    /// That of its client.
    pub protocol: Protocol,
    /// The name of the user whose rights its commands need, unless that has all.
    pub user: Option<&'a str>,
}

impl Invocation<'_> {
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

/// Whether a command is a script that names `PUBLISH` or `SPUBLISH`, in its text or in an argument.
pub fn may_publish(command: &Command) -> bool {
    let names_it = |word: &Bytes| word.windows(7).any(|part| is(part, "publish"));
    matches!(command, Command::Script(script) if script.words.iter().any(names_it))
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
            lua::run(&script, &call.keys, arguments, &mut |words| commands.answer(words));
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
            begin_answer(&publications, &mut bytes);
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

/// Whatever the script makes of this error, its transaction does nothing.
fn stopped<T>(_: T) -> CommandError {
    err("the script was stopped")
}

impl Commands<'_, '_> {
    /// Carries out a `redis.call`. It has at least one word.
    fn answer(&mut self, words: Vec<Bytes>) -> Response {
        self.run(words).unwrap_or_else(|error| Response::error(&format!("{} {}", error.code, error.message)))
    }
    fn run(&mut self, mut words: Vec<Bytes>) -> Result<Response, CommandError> {
        let unknown =
            || unsupported(&words[0]).unwrap_or_else(|| "Unknown Redis command called from script".into());
        let spec = find(&words[0]).ok_or_else(|| err(unknown()))?;
        let (publishes, args) = (matches!(spec.verb, Verb::Publish | Verb::SPublish), || {
            OwnedArgs::of_words(words.iter().map(|word| &word[..]))
        });
        if self.is_read_only && (publishes || spec.has_flag("write")) {
            return Err(err("Write commands are not allowed from read-only scripts."));
        }
        if let Some(user) = &self.user {
            permit(user, spec, args().as_args())?;
        }
        if !spec.takes(words.len()) {
            return Err(err("Wrong number of args calling Redis command from script"));
        }
        if let Some(row) = spec.description_for(words.get(1).map_or(&[], |word| word)).definition {
            words.remove(0);
            return self.call(Call::with(row, words));
        }
        match (spec.verb, &words[1..]) {
            _ if publishes => self.publish(spec, args().as_args()),
            (Verb::Time, _) => {
                let now_ms = self.draft.agreed_ms().map_err(stopped)?;
                let [seconds, micros] =
                    [now_ms / 1_000, now_ms % 1_000 * 1_000].map(|number| number.to_string());
                Ok(Response::of(&[
                    Item::Array(2),
                    Item::Bulk(seconds.as_bytes()),
                    Item::Bulk(micros.as_bytes()),
                ]))
            }
            (Verb::Ping, []) => Ok(Response::of(&[Item::Status(b"PONG")])),
            (Verb::Ping | Verb::Echo, [word]) => Ok(Response::Value(word.clone())),
            _ => Err(err(format!(
                "This Redis command is not allowed from script: '{}' does not name its keys",
                spec.name
            ))),
        }
    }
    fn call(&mut self, call: Call) -> Result<Response, CommandError> {
        match call_from_script(self.call, self.draft, call).map_err(stopped)? {
            Ok(response) if response.byte_count() > MEMORY_MAX => {
                Err(err("the values total more than 64 MiB: not enough memory"))
            }
            Ok(response) => Ok(response),
            Err(Refusal::CrossSlot) => {
                self.has_used_other_key = true;
                Ok(Response::error(UNDECLARED))
            }
            Err(refusal) => Err(CommandError { code: refusal.code(), message: refusal.to_string().into() }),
        }
    }
    fn publish(&mut self, spec: &Spec, args: Args<'_>) -> Result<Response, CommandError> {
        let publication = publication_of(spec, args)?;
        if self.published_bytes + publication.byte_count() > PUBLISHED_BYTES_MAX {
            return Err(err("not done: the messages of a script total at most 32 MiB"));
        }
        self.published_bytes += publication.byte_count();
        let count = self.channels.receiver_count(&publication);
        self.publications.push(publication);
        Ok(Response::Integer(count as i64))
    }
}
