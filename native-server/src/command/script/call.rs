//! The interpreter that the server lends to its shards: runs a call of a script, and carries out the commands of that on a draft.

use super::commands::{Intent, Word};
use super::limits::{MEMORY_MAX, interrupt};
use super::value::Value;
use super::{Script, Scripts, lua};
use crate::command::arguments::{CommandError, err, integer, is};
use crate::command::census::Census;
use crate::command::description::unsupported;
use crate::command::local::ServerInfo;
use crate::command::messages::publication_of;
use crate::command::rights::permit;
use crate::command::table::{Spec, Verb, find};
use crate::command::time;
use crate::host::resp::{Args, OwnedArgs, Protocol, Replies};
use crate::shared::access::User;
use crate::shared::libraries::CurrentLibraries;
use crate::shared::pubsub::{Channels, Publication};
use bytes::{Bytes, BytesMut};
use kvorum_core::base::KeyspaceId;
use kvorum_core::command::check_wait_arguments;
use kvorum_core::command::{begin_answer, script_call};
use kvorum_core::data::{Refusal, call_from_script};
use kvorum_core::ring::{Function, SameSlot};
use kvorum_core::value::{self, Call, Draft, Interpreter, Item, Response, Stop};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A script may take so many times the memory of the changes of a step.
const MEMORY_STEPS: usize = 4;

/// Most bytes of the messages of one script.
const PUBLISHED_BYTES_MAX: usize = 32 << 20;

/// What a script hears, and its client, that asks for a key that it may not use.
const UNDECLARED: &str = "ERR Script attempted to access a non local key: a script can use only keys of the slot of those that it declares";
/// In the words of Redis.
pub const NO_FUNCTION: &str = "Function not found";
const NOT_ALLOWED: &str = "This Redis command is not allowed from script";

const IS_READ_ONLY: u8 = 1;
const SPEAKS_RESP3: u8 = 2;
const IS_RESTRICTED: u8 = 4;
const ONLY_COMPILES: u8 = 8;
// Nodes of format 5 always set 16, which means nothing.
/// With [`ONLY_COMPILES`]: the client's node has kept the script.
const IS_LOADED: u8 = 32;
const CATCHES_OTHER_KEYS: u8 = 64;

/// What a call runs.
#[derive(Debug)]
pub enum Callee {
    /// This script.
    Script(Arc<Script>),
    /// The function of that name.
    Function {
        /// As the client has written it.
        name: Bytes,
        /// It has `no-writes` at the client's node.
        only_reads: bool,
    },
}

/// What a call of a script says beside its keys. On the wire: add, never change.
#[derive(Debug)]
pub struct Invocation<'a> {
    /// Which script or function.
    pub callee: Callee,
    /// The command or the first line of the script declares it read-only.
    pub is_read_only: bool,
    /// It may catch the error for a key of another slot, and go on. Otherwise it fails, and writes nothing.
    pub catches_other_keys: bool,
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
            | flag(self.catches_other_keys, CATCHES_OTHER_KEYS)
            | flag(self.user.is_some(), IS_RESTRICTED);
        let head = [&[flags], self.user.unwrap_or_default().as_bytes()].concat();
        let words = [head.into()].into_iter().chain(arguments.iter().map(Bytes::copy_from_slice));
        match self.callee {
            Callee::Script(script) => {
                value::Script { only_reads: self.is_read_only, ..call_of(&script, keys, words.collect()) }
            }
            Callee::Function { name, only_reads } => {
                let (only_reads, words) = (only_reads || self.is_read_only, words.collect());
                value::Script { keys, name, text: Bytes::new(), words, only_reads, is_function: true }
            }
        }
    }
}

fn call_of(script: &Script, keys: Vec<Bytes>, words: Vec<Bytes>) -> value::Script {
    value::Script { keys, name: script.name.clone(), text: script.text.clone(), words, ..Default::default() }
}

/// `SCRIPT LOAD` as a call: it compiles the script, and answers with its name. The node that runs it keeps
/// the script, unless the client's node has done so (`is_loaded`).
pub fn compilation_of(script: &Script, is_loaded: bool) -> value::Script {
    let flags = if is_loaded { ONLY_COMPILES | IS_LOADED } else { ONLY_COMPILES };
    call_of(script, Vec::new(), vec![Bytes::copy_from_slice(&[flags])])
}

/// Lua, on the thread that calls it.
pub struct Lua<'a> {
    /// Finds a user by its name.
    pub users: &'a dyn Fn(&[u8]) -> Option<Arc<User>>,
    /// For the numbers of subscribers.
    pub channels: &'a Channels,
    /// Has the functions.
    pub libraries: &'a CurrentLibraries,
    /// Describes this node to a script in that database.
    pub server: &'a dyn Fn(KeyspaceId) -> ServerInfo,
    /// About when the time of its drafts was read.
    pub began: Instant,
}

impl Lua<'_> {
    /// Also returns whether the script's changes are kept.
    fn answer(
        &self,
        call: &value::Script,
        (flags, user): (u8, &[u8]),
        draft: &mut Draft<'_>,
        publications: &mut Vec<Publication>,
    ) -> Result<(Value, bool), Stop> {
        let refused = |why: &str| Ok((Value::Error(why.into()), false));
        let user = match (flags & IS_RESTRICTED != 0).then(|| (self.users)(user)) {
            Some(None) => return refused("NOPERM the user of the script does not exist any more"),
            user => user.flatten(),
        };
        let script = Script { name: call.name.clone(), text: call.text.clone() };
        let arguments = call.words.get(1..).unwrap_or_default();
        draft.charge(call.keys.iter().chain(arguments).map(|word| units_of(word.len())).sum())?;
        let limits = lua::Limits {
            time: Duration::from_micros(draft.budget.left().0),
            memory_bytes: MEMORY_STEPS * draft.step_bytes_max as usize,
        };
        if flags & ONLY_COMPILES != 0 {
            draft.charge(call.text.len() as u64)?;
            let loaded = lua::check(&script).and_then(|()| {
                Scripts::of_process()
                    .load(&script.text, flags & IS_LOADED == 0)
                    .map_err(|error| format!("ERR {}", error.message))
            });
            return loaded.map_or_else(|why| refused(&why), |_| Ok((Value::Bulk(call.name.to_vec()), true)));
        }
        let libraries = call.is_function.then(|| self.libraries.get());
        let function = match libraries.as_ref().map(|all| all.function(&call.name)) {
            Some(None) => return refused(&format!("ERR {NO_FUNCTION}")),
            Some(Some((_, function))) if let Some(why) = objection(function, call, flags) => {
                return refused(why);
            }
            found => found.flatten(),
        };
        let mut commands = Commands {
            call,
            draft,
            is_read_only: flags & IS_READ_ONLY != 0 || function.is_some_and(|(_, it)| it.only_reads()),
            user,
            has_used_other_key: false,
            slot: SameSlot::default(),
            stop: None,
            lua: self,
            publications,
            published_bytes: 0,
            words: BytesMut::new(),
        };
        let carry_out = &mut |words: &[Word<'_>], intent| match intent {
            Intent::Run => commands.answer(words),
            Intent::CheckRights => commands.check_rights(words),
        };
        let answer = match function {
            Some(function) => lua::functions::call(function, (&call.keys, arguments), limits, carry_out),
            None => lua::run(&script, (&call.keys, arguments), limits, carry_out),
        };
        let answer = commands.stop.map_or(answer, Err)?;
        if commands.has_used_other_key && flags & CATCHES_OTHER_KEYS == 0 {
            return refused(UNDECLARED);
        }
        // A script that has not got over such a key is half done.
        let is_kept = !(commands.has_used_other_key && matches!(answer, Value::Error(_)));
        Ok((answer, is_kept))
    }
}

/// Returns the error for a call that the flags of its function forbid.
fn objection(function: &Function, call: &value::Script, flags: u8) -> Option<&'static str> {
    // This flag marks the clients of the cluster port.
    if function.refuses_cluster() && flags & CATCHES_OTHER_KEYS != 0 {
        Some("ERR Can not run script on cluster, 'no-cluster' flag is set.")
    } else if function.only_reads() || !call.only_reads {
        None
    } else if flags & IS_READ_ONLY != 0 {
        Some("ERR Can not execute a script with write flag using *_ro command.")
    } else {
        Some(
            "TRYAGAIN not done, try again: the call was sent as a read, and the function has lost its no-writes flag since",
        )
    }
}

/// What it costs to hand so many bytes to Lua.
fn units_of(bytes: usize) -> u64 {
    1 + bytes as u64 / 64
}

impl Interpreter for Lua<'_> {
    /// A script that ends with an error keeps what it has written, as in Redis. One that reaches a limit stops its transaction.
    fn run(&mut self, call: &value::Script, draft: &mut Draft<'_>) -> Result<Bytes, Bytes> {
        let (&flags, user) = call.words.first().and_then(|head| head.split_first()).unwrap_or((&0, &[]));
        let (mut publications, mut bytes) = (Vec::new(), Vec::new());
        let answer = self.answer(call, (flags, user), draft, &mut publications);
        let (answer, is_kept) = draft.note(answer).map_err(|_| Bytes::new())?;
        if is_kept {
            begin_answer(&publications, &mut bytes);
        }
        let protocol = if flags & SPEAKS_RESP3 != 0 { Protocol::V3 } else { Protocol::V2 };
        answer.encode(&mut Replies::new(&mut bytes, protocol));
        if is_kept { Ok(bytes.into()) } else { Err(bytes.into()) }
    }
}

struct Commands<'a, 'd> {
    call: &'a value::Script,
    draft: &'a mut Draft<'d>,
    is_read_only: bool,
    user: Option<Arc<User>>,
    has_used_other_key: bool,
    slot: SameSlot,
    /// Why the transaction does nothing.
    stop: Option<Stop>,
    lua: &'a Lua<'a>,
    /// They go out when the step is done.
    publications: &'a mut Vec<Publication>,
    published_bytes: usize,
    /// The arguments of calls are copied here.
    words: BytesMut,
}

impl Commands<'_, '_> {
    /// Passes a result on. A stop ends the script, which cannot catch that.
    fn unless_stopped<T>(&mut self, result: Result<T, Stop>) -> Result<T, CommandError> {
        result.map_err(|stop| {
            self.stop.get_or_insert(stop);
            interrupt();
            err("the script was stopped")
        })
    }
    /// `redis.acl_check_cmd`.
    fn check_rights(&self, words: &[Word<'_>]) -> Response {
        let Some(spec) = find(&words[0]) else {
            return Response::error("ERR Invalid command passed to redis.acl_check_cmd()");
        };
        let args = OwnedArgs::of_words(words.iter().map(|word| &word[..]));
        Response::Integer(
            self.user.as_ref().is_none_or(|user| permit(user, spec, args.as_args()).is_ok()).into(),
        )
    }
    /// Carries out a `redis.call`. It has at least one word.
    fn answer(&mut self, words: &[Word<'_>]) -> Response {
        self.run(words).unwrap_or_else(|error| Response::error(&format!("{} {}", error.code, error.message)))
    }
    fn run(&mut self, words: &[Word<'_>]) -> Result<Response, CommandError> {
        // After `redis.pcall` a script runs some more instructions before it notices.
        self.unless_stopped(self.stop.map_or(Ok(()), Err))?;
        let unknown =
            || unsupported(&words[0]).unwrap_or_else(|| "Unknown Redis command called from script".into());
        let spec = find(&words[0]).ok_or_else(|| err(unknown()))?;
        let (publishes, args) = (matches!(spec.verb, Verb::Publish | Verb::SPublish), || {
            OwnedArgs::of_words(words.iter().map(|word| &word[..]))
        });
        let command = spec.description_for(words.get(1).map_or(&[], |word| word));
        if self.is_read_only && (publishes || command.flags.contains(&"write")) {
            return Err(err("Write commands are not allowed from read-only scripts."));
        }
        if let Some(user) = &self.user {
            permit(user, spec, args().as_args())?;
        }
        if !command.takes(words.len()) {
            return Err(err("Wrong number of args calling Redis command from script"));
        }
        if let Some(row) = command.definition {
            let call = Call::new_in(&mut self.words, row, words[1..].iter().map(|word| &word[..]));
            return self.call(call);
        }
        match (spec.verb, &words[1..]) {
            _ if publishes => self.publish(spec, args().as_args()),
            (Verb::Time, _) => {
                let now_ms = self.draft.agreed_ms();
                let now_ms = self.unless_stopped(now_ms)?;
                let [seconds, micros] = time::of_step(now_ms, self.lua.began.elapsed());
                Ok(Response::of(&[
                    Item::Array(2),
                    Item::Bulk(seconds.as_bytes()),
                    Item::Bulk(micros.as_bytes()),
                ]))
            }
            (Verb::Select, [number]) => self.select(number),
            (Verb::Info, sections) => self.info(sections),
            (Verb::PubSub, _) if command.name != "pubsub|help" => {
                self.count_subscribers(&Census::parse(spec, args().as_args())?)
            }
            // What a script writes has no copy before the script ends.
            (Verb::Wait | Verb::WaitAof, _) => {
                check_wait_arguments(spec.verb, args().as_args(), 0)?;
                Ok(match spec.verb {
                    Verb::Wait => Response::Integer(0),
                    _ => Response::of(&[Item::Array(2), Item::Integer(0), Item::Integer(0)]),
                })
            }
            (Verb::Ping, []) => Ok(Response::of(&[Item::Status(b"PONG")])),
            (Verb::Ping | Verb::Echo, [word]) => Ok(Response::Value(Bytes::copy_from_slice(word))),
            _ if let Some(call) = script_call(args().as_args()) => self.call(call),
            _ => Err(err(format!(
                "{NOT_ALLOWED}: '{}' cannot be part of a step; send it by itself",
                spec.description_for(words.get(1).map_or(&[], |word| word)).name
            ))),
        }
    }
    fn call(&mut self, call: Call) -> Result<Response, CommandError> {
        let done = call_from_script(self.call, &mut self.slot, self.draft, call).and_then(|done| match done
            .as_ref()
            .map_or(0, Response::byte_count)
        {
            bytes if bytes > MEMORY_MAX => Err(Stop::TooLarge),
            bytes => self.draft.charge(units_of(bytes)).map(|()| done),
        });
        match self.unless_stopped(done)? {
            Ok(response) => Ok(response),
            Err(Refusal::CrossSlot) => {
                self.has_used_other_key = true;
                Ok(Response::error(UNDECLARED))
            }
            Err(refusal) => Err(CommandError { code: refusal.code(), message: refusal.to_string().into() }),
        }
    }

    fn select(&self, number: &[u8]) -> Result<Response, CommandError> {
        if integer(number)? != i64::from(self.draft.keyspace.0) {
            return Err(err(format!("{NOT_ALLOWED}: 'select' can name only the script's own database")));
        }
        Ok(Response::Ok)
    }

    fn info(&self, sections: &[Word<'_>]) -> Result<Response, CommandError> {
        if !matches!(sections, [section] if is(section, "server")) {
            return Err(err(format!("{NOT_ALLOWED}: 'info' has only one section here; use INFO server")));
        }
        Ok(Response::Value((self.lua.server)(self.draft.keyspace).text().into()))
    }

    fn count_subscribers(&mut self, census: &Census) -> Result<Response, CommandError> {
        let counts = census.known_counts(self.lua.channels);
        let charged = self.draft.charge(counts.keys().map(|name| units_of(name.len())).sum());
        self.unless_stopped(charged).map(|()| census.answer(&counts))
    }

    fn publish(&mut self, spec: &Spec, args: Args<'_>) -> Result<Response, CommandError> {
        let publication = publication_of(spec, args)?;
        if self.published_bytes + publication.byte_count() > PUBLISHED_BYTES_MAX {
            return Err(err("not done: the messages of a script total at most 32 MiB"));
        }
        self.published_bytes += publication.byte_count();
        let count = self.lua.channels.receiver_count(&publication);
        self.publications.push(publication);
        Ok(Response::Integer(count as i64))
    }
}
