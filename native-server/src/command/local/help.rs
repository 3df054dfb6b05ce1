//! The texts of `HELP`, as in `CLIENT HELP`.

use crate::command::table::Verb;

/// What `HELP` says behind a command's head, as Redis lays it out: a subcommand, then what it does, indented. Only what is
/// there is named.
pub fn lines_of(verb: Verb) -> &'static [&'static str] {
    match verb {
        Verb::Acl => ACL,
        Verb::Cluster => CLUSTER,
        Verb::Client => CLIENT,
        Verb::Config => CONFIG,
        Verb::Command => COMMAND,
        Verb::Object => OBJECT,
        Verb::Memory => MEMORY,
        Verb::PubSub => PUBSUB,
        Verb::Script => SCRIPT,
        Verb::Function => FUNCTION,
        Verb::SlowLog => SLOWLOG,
        Verb::Latency => &["LATEST", "    Return an empty list. /metrics of the admin port has latencies."],
        Verb::Module => &["LIST", "    Return an empty list."],
        Verb::XGroup => XGROUP,
        Verb::XInfo => XINFO,
        _ => &[],
    }
}

const PUBSUB: &[&str] = &[
    "CHANNELS [<pattern>]",
    "    List the channels that have subscribers on any node.",
    "NUMPAT",
    "    Count the patterns that have subscribers on any node.",
    "NUMSUB [<channel> ...]",
    "    Count the subscribers of channels on all nodes.",
    "SHARDCHANNELS [<pattern>]",
    "    List the sharded channels that have subscribers on any node.",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    Count the subscribers of sharded channels on all nodes.",
];

const ACL: &[&str] = &[
    "CAT [<category>]",
    "    List the categories, or the commands of one.",
    "DELUSER <username> [<username> ...]",
    "    Delete users on all nodes, and close their connections.",
    "DRYRUN <username> <command> [<arg> ...]",
    "    Return whether the user may run the command.",
    "GENPASS [<bits>]",
    "    Return a random password, of 256 bits by default.",
    "GETUSER <username>",
    "    Return the rules of a user.",
    "LIST",
    "    Return the rules of all users.",
    "LOG [<count> | RESET]",
    "    Return the logins and commands that this node has refused lately, or forget them.",
    "SETUSER <username> [<rule> ...]",
    "    Create or change a user on all nodes.",
    "USERS",
    "    Return the names of all users.",
    "WHOAMI",
    "    Return the user of this connection.",
];

const CLUSTER: &[&str] = &[
    "COUNTKEYSINSLOT <slot>",
    "    Return the number of keys in <slot>.",
    "COUNT-FAILURE-REPORTS <node-id>",
    "    Return 0: see kvorum status.",
    "GETKEYSINSLOT <slot> <count>",
    "    Return up to <count> keys of <slot>.",
    "INFO",
    "    Return information about the cluster.",
    "KEYSLOT <key>",
    "    Return the hash slot for <key>.",
    "LINKS",
    "    Return an empty list: see kvorum status.",
    "MYID",
    "    Return the node id.",
    "MYSHARDID",
    "    Return the node id.",
    "NODES",
    "    Return the nodes of the cluster, each with the slots for which it is the preferred owner.",
    "REPLICAS <node-id>",
    "    Return the other owners of the slots for which <node-id> is the preferred owner.",
    "SHARDS",
    "    Return the slots, grouped by the live nodes that own them.",
    "SLOTS",
    "    Return ranges of slots with the live nodes that own them.",
];

const FUNCTION: &[&str] = &[
    "DELETE <library-name>",
    "    Delete a library on all nodes.",
    "FLUSH [ASYNC|SYNC]",
    "    Delete all libraries on all nodes.",
    "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
    "    Return the libraries and their functions.",
    "LOAD [REPLACE] <code>",
    "    Create or replace a library on all nodes.",
    "STATS",
    "    Count the libraries and their functions.",
];

const SCRIPT: &[&str] = &[
    "EXISTS <sha1> [<sha1> ...]",
    "    Return information about the existence of the scripts on this node.",
    "FLUSH [ASYNC|SYNC]",
    "    Flush the script cache of this node.",
    "LOAD <script>",
    "    Load a script into this node's cache without running it.",
];

const CLIENT: &[&str] = &[
    "CACHING (YES|NO)",
    "    Track the keys of the next command in OPTIN mode, or do not in OPTOUT mode.",
    "GETNAME",
    "    Return the name of the current connection.",
    "GETREDIR",
    "    Return the ID of the connection that gets the invalidations.",
    "ID",
    "    Return the ID of the current connection.",
    "INFO",
    "    Return information about the current client connection.",
    "KILL <ip:port>",
    "    Kill connection made from <ip:port>.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Kill connections. Options are:",
    "    * ADDR <ip:port>",
    "      Kill connections made from the specified address.",
    "    * ID <client-id>",
    "      Kill the connection of that ID.",
    "    * LADDR <ip:port>",
    "      Kill connections made to the specified local address.",
    "    * MAXAGE <seconds>",
    "      Kill connections that are as old or older.",
    "    * SKIPME (YES|NO)",
    "      Skip killing the current connection (default: yes).",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Kill connections by type: all are normal.",
    "    * USER <username>",
    "      Kill connections of that user.",
    "LIST [options ...]",
    "    Return information about client connections of this node. Options:",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Return clients of specified type.",
    "    * ID <client-id> [<client-id> ...]",
    "      Return clients of these IDs.",
    "NO-EVICT (ON|OFF)",
    "    Accepted: clients are not evicted.",
    "NO-TOUCH (ON|OFF)",
    "    Accepted: access times are not tracked.",
    "REPLY (ON|OFF|SKIP)",
    "    Control the replies sent to the current connection.",
    "SETINFO (LIB-NAME|LIB-VER) <value>",
    "    Set the library name or version that CLIENT LIST shows.",
    "SETNAME <name>",
    "    Assign the name <name> to the current connection.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
    "    Send invalidations for a client-side cache.",
    "TRACKINGINFO",
    "    Report the tracking options of the current connection.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    End the blocking command of a client of this node.",
];

const CONFIG: &[&str] = &[
    "GET <pattern>",
    "    Return parameters matching the glob-like <pattern> and their values.",
    "SET <directive> <value>",
    "    Change loglevel, maxclients, request-time, transaction-time or slowlog-* on this node, until its next start.",
    "RESETSTAT",
    "    Reset statistics reported by the INFO command.",
];

const COMMAND: &[&str] = &[
    "(no subcommand)",
    "    Return details about all commands.",
    "COUNT",
    "    Return the total number of commands.",
    "LIST [FILTERBY (PATTERN <pattern>|ACLCAT <category>)]",
    "    Return the names of commands.",
    "INFO [<command-name> ...]",
    "    Return details about multiple commands.",
    "    If no command names are given, details of all are returned.",
    "DOCS [<command-name> ...]",
    "    Return what multiple commands do, and how they differ from Redis.",
    "GETKEYS <full-command>",
    "    Return the keys from a full command.",
    "GETKEYSANDFLAGS <full-command>",
    "    Return the keys and their access flags from a full command.",
];

const OBJECT: &[&str] = &[
    "ENCODING <key>",
    "    Return the kind of internal representation that Redis would use for the value of <key>.",
];

const MEMORY: &[&str] = &[
    "USAGE <key> [SAMPLES <count>]",
    "    Return memory in bytes that one copy of <key> and its value take, an estimate.",
];

const XGROUP: &[&str] = &[
    "CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]",
    "    Create a group that reads the entries after the id.",
    "CREATECONSUMER <key> <group> <consumer>",
    "    Add a consumer to a group.",
    "DELCONSUMER <key> <group> <consumer>",
    "    Remove a consumer and its pending entries.",
    "DESTROY <key> <group>",
    "    Remove a group with its consumers and pending entries.",
    "SETID <key> <group> <id|$> [ENTRIESREAD <count>]",
    "    Have a group go on after the id.",
];

const XINFO: &[&str] = &[
    "CONSUMERS <key> <group>",
    "    List the consumers of a group.",
    "GROUPS <key>",
    "    List the groups of a stream.",
    "STREAM <key> [FULL [COUNT <count>]]",
    "    Describe a stream; with FULL also its first entries, its groups and their consumers.",
];

const SLOWLOG: &[&str] = &[
    "GET [<count>]",
    "    Return the latest slow commands of this node: 10 by default, all for -1.",
    "LEN",
    "    Return the number of entries in the slow log.",
    "RESET",
    "    Clear the slow log.",
];
