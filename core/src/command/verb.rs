//! The names of the commands that are no row of `value/commands`, and what a connection has to know of them.

use super::args::Args;
use super::error::is;
use crate::base::KeyspaceId;
use crate::value::integer;

macro_rules! verbs {
    ($($variant:ident,)*) => {
        /// Tells commands apart.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Verb {
            /// Any command on keys that has a row in `value/commands`.
            Data,
            $(#[doc = concat!("`", stringify!($variant), "`.")] $variant),*
        }

        impl Verb {
            /// All but [`Verb::Data`], each with its command's name without punctuation.
            pub const NAMED: &[(&str, Verb)] = &[$((stringify!($variant), Verb::$variant)),*];
        }
    };
}

verbs! {
    Scan, Keys, RandomKey, DbSize, FlushDb, FlushAll, Object, Memory, Multi, Exec, Discard, Watch, Unwatch,
    Eval, EvalSha, EvalRo, EvalShaRo, Script, FCall, FCallRo, Function, Ping, Echo, Hello, Auth, Acl, Quit,
    Reset, Select, Client,
    ReadOnly, ReadWrite, Asking, Cluster, Command, Config, Info, SlowLog, Monitor, Latency, Module, Time, Role,
    Wait, WaitAof, KvExplain, XGroup, XInfo, Publish, SPublish, Subscribe, PSubscribe, SSubscribe, Unsubscribe,
    PUnsubscribe, SUnsubscribe, PubSub,
}

impl Verb {
    /// Returns the verb of the command with this name.
    pub fn of(name: &str) -> Verb {
        let name = name.replace(['.', '_'], "");
        let named = Verb::NAMED.iter().find(|(verb, _)| verb.eq_ignore_ascii_case(&name));
        named.map_or(Verb::Data, |(_, verb)| *verb)
    }

    /// Whether the command runs at once, also after `MULTI`.
    pub fn is_never_queued(self) -> bool {
        matches!(self, Verb::Exec | Verb::Discard | Verb::Multi | Verb::Watch | Verb::Quit | Verb::Reset)
    }

    /// Whether the command may send a message without naming a key.
    pub(super) fn may_publish(self) -> bool {
        matches!(self, Verb::Publish | Verb::Eval | Verb::EvalSha | Verb::FCall)
    }

    /// Whether the command may be planned while earlier ones wait for their turn. Planning it must change
    /// nothing that those could notice, and its answer must not depend on their effects.
    pub(super) fn may_be_planned_early(self, args: Args<'_>, keyspace: KeyspaceId) -> bool {
        use Verb::*;
        match self {
            Data | Object | XGroup | XInfo | Keys | DbSize | RandomKey | FlushDb => true,
            Multi | Exec | Discard | Watch | Unwatch | Eval | EvalSha | EvalRo | EvalShaRo => true,
            FCall | FCallRo | Publish | SPublish | Ping | Echo | Asking => true,
            Select => integer(args.get(1)) == Some(keyspace.0.into()),
            Client => is(args.get(1), "caching") || is(args.get(1), "reply"),
            _ => false,
        }
    }
}
