//! The exact replies of one node to commands in database 0.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::resp::Client;
use std::io::Write;

const KEY_BYTES_MAX: usize = 64 << 10;

#[test]
fn wrong_commands_are_named_and_the_connection_goes_on() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let mut client = node.client();
    for (line, said) in [
        ("NOPE a b", "-ERR unknown command 'NOPE', with args beginning with: 'a' 'b'"),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
        ("CLIENT NOPE", "-ERR unknown subcommand 'NOPE'. Try CLIENT HELP."),
        (
            "SELECT 3",
            "-ERR DB index is out of range: `kvorum keyspace list` shows the existing databases, `kvorum keyspace create` adds one, \
             and a cluster created with --mode redis has 0 to 15",
        ),
        ("SET k v EX x", "-ERR value is not an integer or out of range"),
        ("SET k v EX 0", "-ERR invalid expire time in 'set' command"),
        ("SET k v NOPE", "-ERR syntax error"),
        ("SCAN x", "-ERR invalid cursor"),
        ("MEMORY USAGE", "-ERR wrong number of arguments for 'memory|usage' command"),
        ("OBJECT ENCODING", "-ERR wrong number of arguments for 'object|encoding' command"),
        ("OBJECT HELP me", "-ERR wrong number of arguments for 'object|help' command"),
        ("MEMORY USAGE k SAMPLES", "-ERR syntax error"),
        ("MEMORY USAGE k SAMPLES -1", "-ERR syntax error"),
        ("MEMORY USAGE k SAMPLES abc", "-ERR value is not an integer or out of range"),
        ("MEMORY USAGE k SAMPLES 0", "$-1"),
        ("SETEX k 010 v", "-ERR value is not an integer or out of range"),
        ("PSETEX k -0 v", "-ERR value is not an integer or out of range"),
        ("SET k v PXAT +5", "-ERR value is not an integer or out of range"),
        ("GETEX k EX 05", "-ERR value is not an integer or out of range"),
        ("EXPIRE k 00", "-ERR value is not an integer or out of range"),
        ("SCAN 0 COUNT 010", "-ERR value is not an integer or out of range"),
        ("PING", "+PONG"),
    ] {
        assert_eq!(client.ask_inline(line), said, "{line}");
    }
    for (line, code) in [
        ("INCR n", "-NOAPSAFE"),
        ("SET k v NX", "-NOAPSAFE"),
        ("SET k v GET", "-NOAPSAFE"),
        ("GETSET k v", "-NOAPSAFE"),
        ("FCALL x 0", "-ERR Function not found"),
        ("FUNCTION DUMP", "-ERR unsupported command 'function|dump'"),
        ("LCS l 1", "-ERR unsupported command 'LCS'"),
        ("KV.PUT k v CONTEXT 00ff", "-ERR"),
    ] {
        let said = client.ask_inline(line);
        assert!(said.starts_with(code), "{line}: {said}");
    }
    client.send_raw(b"*2\r\n$3\r\nGET\r\n:1\r\n").unwrap();
    assert_eq!(client.receive_text(), "-ERR Protocol error: expected '$', got ':'");
    assert_eq!(client.receive_text(), "closed");
    assert_eq!(node.client().ask_inline("PING"), "+PONG");
}

#[test]
fn what_is_too_large_is_refused_and_the_next_command_served() {
    let cluster = Cluster::lone(&[]);
    let mut client = cluster[0].client();
    let set = |key: usize, value: usize| {
        let (key, value) = ("k".repeat(key), "v".repeat(value));
        format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n{value}\r\n", key.len(), value.len())
    };
    client.send_raw(set(KEY_BYTES_MAX + 1, 1).as_bytes()).unwrap();
    assert!(client.receive_text().contains("a key of 65537 bytes; at most 65536"));
    client.send_raw(set(1, (16 << 20) + 1).as_bytes()).unwrap();
    assert!(client.receive_text().contains("of 16777217 bytes; at most 16777216"));
    client.send_raw(set(1, 16 << 20).as_bytes()).unwrap();
    assert_eq!(client.receive_text(), "+OK");
    assert_eq!(client.ask_inline("STRLEN k"), ":16777216");
    client.send_raw(set(KEY_BYTES_MAX, 1).as_bytes()).unwrap();
    assert_eq!(client.receive_text(), "+OK");
}

#[test]
fn a_pipeline_is_answered_in_order_and_reads_its_own_writes() {
    for shards in ["1", "2"] {
        let cluster = Cluster::lone(&["--shards", shards]);
        let mut client = cluster[0].client();
        let mut bytes = Vec::new();
        for index in 0..3_000 {
            let _ = write!(bytes, "SET k{index} {index}\r\nGET k{index}\r\nPING {index}\r\n");
        }
        let mut writer = client.stream().try_clone().unwrap();
        let sender = std::thread::spawn(move || writer.write_all(&bytes).unwrap());
        for index in 0..3_000 {
            assert_eq!(client.receive_text(), "+OK");
            assert_eq!(client.receive_text(), index.to_string());
            assert_eq!(client.receive_text(), index.to_string());
        }
        sender.join().unwrap();
        assert_eq!(client.ask_inline("MGET k0 k1 none k2999"), "[0 1 $-1 2999]");
        assert_eq!(client.ask_inline("DEL k0 k1 none"), ":2");
        assert_eq!(client.ask_inline("EXISTS k0 k1 k2 k3"), ":2");
        assert_eq!(client.ask_inline("DBSIZE"), ":2998");
        let (mut cursor, mut count) = ("0".to_owned(), 0);
        loop {
            let page = client.ask_inline(&format!("SCAN {cursor} COUNT 100 MATCH k*"));
            let (next, keys) = page[1..page.len() - 2].split_once(" [").unwrap();
            count += keys.split_whitespace().count();
            cursor = next.to_owned();
            if cursor == "0" {
                break;
            }
        }
        assert_eq!(count, 2_998);
        client.send_raw(b"CLIENT REPLY SKIP\r\nSET k silent\r\nGET k\r\n").unwrap();
        assert_eq!(client.receive_text(), "silent");
        assert_eq!(client.ask_inline("FLUSHDB"), "+OK");
        assert_eq!(client.ask_inline("KEYS *"), "[]");
    }
}

#[test]
fn siblings_expiry_and_contexts_speak_resp() {
    let cluster = Cluster::lone(&["--resolve", "siblings"]);
    let mut client = cluster[0].client();
    let hello = client.ask_inline("HELLO 3 SETNAME tester");
    assert!(hello.contains("proto :3") && hello.contains("mode cluster"), "{hello}");
    assert_eq!(client.ask_inline("CLIENT GETNAME"), "tester");
    let put = |client: &mut Client, value: &str, context: &str| {
        let said = client.ask_inline(&format!("KV.PUT cart {value} CONTEXT {context}"));
        assert!(said.contains("acks :1"), "{said}");
    };
    assert_eq!(client.ask_inline("SET cart first"), "+OK");
    let context_of = |client: &mut Client| {
        let said = client.ask_inline("KV.GET cart WITHCONTEXT");
        said.split(' ').nth(1).unwrap().to_owned()
    };
    let context = context_of(&mut client);
    put(&mut client, "milk", &context);
    put(&mut client, "eggs", &context);
    let both = client.ask_inline("KV.GET cart");
    assert!(both.contains("milk") && both.contains("eggs") && !both.contains("first"), "{both}");
    let context = context_of(&mut client);
    put(&mut client, "both", &context);
    assert_eq!(client.ask_inline("KV.GET cart"), "[both]");
    assert!(client.ask_inline(&format!("KV.PUT other x CONTEXT {context}")).starts_with("-ERR"));

    assert_eq!(client.ask_inline("SET t v EX 100"), "+OK");
    assert_eq!(client.ask_inline("TTL t"), ":100");
    assert_eq!(client.ask_inline("PERSIST t"), ":1");
    assert_eq!(client.ask_inline("TTL t"), ":-1");
    assert_eq!(client.ask_inline("EXPIRE t -1"), ":1");
    assert_eq!(client.ask_inline("GET t"), "_");
    assert_eq!(client.ask_inline("TTL t"), ":-2");
}

#[test]
fn commands_with_subcommands_have_help() {
    let cluster = Cluster::lone(&[]);
    let mut client = cluster[0].client();
    for (name, word) in [
        ("CLUSTER", "SHARDS"),
        ("CLIENT", "KILL <ip:port>"),
        ("CONFIG", "RESETSTAT"),
        ("COMMAND", "GETKEYS"),
        ("OBJECT", "ENCODING"),
        ("MEMORY", "USAGE"),
    ] {
        let said = client.ask_inline(&format!("{name} HELP"));
        let head = format!("[+{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are: ");
        assert!(said.starts_with(&head), "{said}");
        assert!(
            said.contains(&format!("+{word}")) && said.contains("+HELP +    Prints this help.]"),
            "{said}"
        );
        assert_eq!(client.ask_inline(&format!("{name} help")), said);
    }
    assert_eq!(
        client.ask_inline("CLIENT HELP x"),
        "-ERR wrong number of arguments for 'client|help' command"
    );
}

#[test]
fn ends_are_told_in_rounded_seconds_as_in_redis() {
    let cluster = Cluster::lone(&[]);
    let mut client = cluster[0].client();
    for (at, secs) in [("4000000000499", ":4000000000"), ("4000000000500", ":4000000001")] {
        assert_eq!(client.ask_inline(&format!("SET k v PXAT {at}")), "+OK");
        assert_eq!(client.ask_inline("EXPIRETIME k"), secs);
        assert_eq!(client.ask_inline("PEXPIRETIME k"), format!(":{at}"));
    }
}

#[test]
fn conditions_of_expire_go_together_as_in_redis() {
    let cluster = Cluster::lone(&[]);
    let mut client = cluster[0].client();
    for (line, said) in [
        ("SELECT 1", "+OK"),
        ("SET k v", "+OK"),
        ("EXPIRE k 100 XX LT", ":0"),
        ("EXPIRE k 100", ":1"),
        ("EXPIRE k 200 XX LT", ":0"),
        ("EXPIRE k 50 LT XX", ":1"),
        ("TTL k", ":50"),
        ("EXPIRE k 60 XX GT", ":1"),
        ("EXPIRE k 60 NX LT", "-ERR NX and XX, GT or LT options at the same time are not compatible"),
        ("EXPIRE k 60 GT LT", "-ERR GT and LT options at the same time are not compatible"),
        ("EXPIRE k 60 XX GT LT", "-ERR GT and LT options at the same time are not compatible"),
        (
            "LCS k a",
            "-ERR unsupported command 'LCS': it is not implemented; GET both values, and compare them in the client",
        ),
    ] {
        assert_eq!(client.ask_inline(line), said, "{line}");
    }
}
