//! Finds a supported command by its name. The facts about commands are in `described.txt`. This file reads the few that
//! every request needs at compile time; [`super::description`] reads the rest on first use.
//!
//! A new command begins with its line there and its [`Verb`] here. `CONTRIBUTING.md` has the other steps.

use std::sync::OnceLock;

/// The table of commands. Its head explains the format.
pub(super) const TABLE: &str = include_str!("described.txt");

macro_rules! verbs {
    ($($variant:ident,)*) => {
        /// A supported command.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(u8)]
        #[allow(missing_docs)] // The table describes them.
        pub enum Verb { $($variant),* }
        const VERBS: &[Verb] = &[$(Verb::$variant),*];
    };
}

// In the order of the table; a test compares the names.
verbs! {
    Get, Set, SetEx, PSetEx, SetNx, GetSet, GetDel, GetEx, Incr, Decr, IncrBy, DecrBy, IncrByFloat, Append,
    SetRange, MSetNx, MGet, MSet, StrLen, GetRange, GetBit, BitCount, BitPos, SubStr, Del, Unlink, Exists,
    Touch, Type, Expire, PExpire, ExpireAt, PExpireAt, Ttl, PTtl, ExpireTime, PExpireTime, Persist, Rename, RenameNx, Copy, Scan,
    Keys, RandomKey, DbSize, FlushDb, FlushAll, Object, Memory, Multi, Exec, Discard, Watch, Unwatch, Eval,
    EvalSha, EvalRo, EvalShaRo, Script, Ping, Echo, Hello, Auth, Acl, Quit, Reset, Select, Client, ReadOnly,
    ReadWrite, Asking, Cluster, Command, Config, Info, SlowLog, Time, KvGet, KvPut, KvDel, KvCas, KvExplain,
    SetBit, BitField, BitFieldRo, HSet, HSetNx, HMSet, HGet, HMGet, HGetAll, HKeys, HVals, HDel, HExists, HLen, HStrLen, HIncrBy,
    HIncrByFloat, HRandField, HScan, HTtl, HPTtl, HExpireTime, HPExpireTime, HPersist, LPush, RPush, LPushX, RPushX, LPop, RPop,
    LMPop, LLen, LRange, LIndex, LSet, LInsert, LRem, LTrim, LPos, LMove, RPopLPush, BLPop, BRPop, BLMPop, BLMove, BRPopLPush,
    SAdd, SRem, SCard, SIsMember, SMIsMember, SMembers, SPop, SRandMember, SScan, SMove, SInter, SInterCard, SInterStore, SUnion,
    SUnionStore, SDiff, SDiffStore, ZAdd, ZIncrBy, ZRem, ZCard, ZScore, ZMScore, ZRank, ZRevRank, ZCount, ZLexCount, ZRange,
    ZRevRange, ZRangeByScore, ZRevRangeByScore, ZRangeByLex, ZRevRangeByLex, ZRangeStore, ZRemRangeByRank, ZRemRangeByScore,
    ZRemRangeByLex, ZRandMember, ZScan, ZPopMin, ZPopMax, ZMPop, BZPopMin, BZPopMax, BZMPop, ZInter, ZInterCard, ZInterStore,
    ZUnion, ZUnionStore, ZDiff, ZDiffStore, XAdd, XLen, XRange, XRevRange, XRead, XTrim, XDel, XSetId,
    Publish, SPublish, Subscribe, PSubscribe, SSubscribe, Unsubscribe, PUnsubscribe, SUnsubscribe, PubSub,
}

/// What the server needs to know about a supported command for every request.
#[derive(Debug, Clone, Copy)]
pub struct Spec {
    /// For `match`, and the index of the command's counters.
    pub verb: Verb,
    /// In lower case; clients may write it in any.
    pub name: &'static str,
    /// Arguments with the name; negative for a minimum.
    arity: i32,
    /// Separated by commas.
    flags: &'static str,
}

static SPECS: [Spec; VERBS.len()] = read_specs();

/// Gives each verb the next command of the table.
const fn read_specs() -> [Spec; VERBS.len()] {
    let mut specs = [Spec { verb: Verb::Get, name: "", arity: 0, flags: "" }; VERBS.len()];
    let (mut rest, mut count) = (TABLE, 0);
    while count < VERBS.len() {
        let line = take_until(&mut rest, b'\n');
        if !matches!(line.as_bytes(), [b'a'..=b'z', ..]) {
            continue;
        }
        let mut fields = line;
        let mut subcommand = take_until(&mut fields, b' ');
        let name = take_until(&mut subcommand, b'|');
        if !subcommand.is_empty() {
            continue;
        }
        let Ok(arity) = i32::from_str_radix(take_until(&mut fields, b' '), 10) else {
            panic!("described.txt has a wrong arity, or fewer supported commands than there are verbs");
        };
        specs[count] = Spec { verb: VERBS[count], name, arity, flags: take_until(&mut fields, b' ') };
        count += 1;
    }
    specs
}

/// Returns the text before the first `separator`, or all of it, and leaves what follows. `str::split` is not `const`.
const fn take_until(text: &mut &'static str, separator: u8) -> &'static str {
    let (bytes, length) = (text.as_bytes(), text.len());
    let mut at = 0;
    while at < length && bytes[at] != separator {
        at += 1;
    }
    let (taken, rest) = text.split_at(at);
    *text = if at < length { rest.split_at(1).1 } else { rest };
    taken
}

/// All supported commands, in the order of the table.
pub fn specs() -> &'static [Spec] {
    &SPECS
}

const INDEX_SIZE: usize = 1_024;
/// Longest known name.
const NAME_BYTES_MAX: usize = 16;

/// The command of that name in any case.
#[inline(always)] // For every command.
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    match name {
        b"GET" | b"get" => Some(&SPECS[Verb::Get as usize]),
        b"SET" | b"set" => Some(&SPECS[Verb::Set as usize]),
        _ => look_up(name),
    }
}

fn look_up(name: &[u8]) -> Option<&'static Spec> {
    static INDEX: OnceLock<[u8; INDEX_SIZE]> = OnceLock::new();
    let index = INDEX.get_or_init(|| {
        let mut index = [u8::MAX; INDEX_SIZE];
        for (number, spec) in SPECS.iter().enumerate() {
            let mut place = place_of(spec.name.as_bytes());
            while index[place] != u8::MAX {
                place = (place + 1) % INDEX_SIZE;
            }
            index[place] = number as u8;
        }
        index
    });
    let mut place = place_of(name);
    loop {
        let spec = SPECS.get(usize::from(index[place]))?;
        if spec.name.as_bytes().eq_ignore_ascii_case(name) {
            return Some(spec);
        }
        place = (place + 1) % INDEX_SIZE;
    }
}

#[inline]
fn place_of(name: &[u8]) -> usize {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(byte | 0x20)).wrapping_mul(0x0100_0193);
    let hash = name.iter().take(NAME_BYTES_MAX).fold(0x811c_9dc5, step);
    (hash ^ hash >> 15) as usize % INDEX_SIZE
}

impl Spec {
    /// Whether the table gives it this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.split(',').any(|known| known == flag)
    }
    /// Whether a client may send it that has not said the password.
    pub fn is_for_strangers(&self) -> bool {
        self.flags.ends_with("no_auth")
    }
    /// Whether so many arguments (the name among them) are right.
    #[inline]
    pub fn takes(&self, count: usize) -> bool {
        let count = count as i32;
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }
}

#[cfg(test)]
mod tests {
    use super::super::description::commands;
    use super::*;

    #[test]
    fn verbs_are_the_supported_commands_of_the_table_in_its_order() {
        let supported: Vec<_> = commands().filter(|command| command.refusal.is_none()).collect();
        assert_eq!(supported.len(), specs().len());
        for (spec, command) in specs().iter().zip(supported) {
            assert_eq!(format!("{:?}", spec.verb).to_ascii_lowercase(), spec.name.replace(['.', '_'], ""));
            assert_eq!((spec.name, spec.arity), (command.name, command.arity));
            assert_eq!(spec.is_for_strangers(), command.flags.contains(&"no_auth"), "{}", spec.name);
        }
    }

    #[test]
    fn every_command_is_found_by_its_name_in_any_case() {
        for spec in specs() {
            let upper = spec.name.to_ascii_uppercase();
            assert_eq!(find(upper.as_bytes()).map(|found| found.verb), Some(spec.verb));
        }
        assert!(["nosuch", "", "pfadd", "config|get"].iter().all(|name| find(name.as_bytes()).is_none()));
    }
}
