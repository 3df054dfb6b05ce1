//! An import changes no key that exists, unless it is told to, and the advice that it prints deletes none.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{ask, client, converse, play};
use kvorum_tests::import::{FLAGS, Follower, import, tap};
use kvorum_tests::node::{PATIENCE, binary, complaint};
use kvorum_tests::redis::{Redis, all_types_in, script, write_all_types};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;
use rustix::process::{Pid, Signal, kill_process};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

fn file(cluster: &Cluster, name: &str, text: &str) -> String {
    let path = cluster.root().join(name);
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

/// The command at the end of a message.
#[track_caller]
fn advised(said: &str) -> &str {
    said.split_once("deletes no key").and_then(|(_, rest)| rest.lines().nth(1)).expect(said)
}

#[test]
fn a_row_changes_no_key_without_overwrite_and_one_that_is_there_counts_as_written() {
    let cluster = Cluster::start(3, &FLAGS);
    let rows: String = (0..3_000).map(|id| format!("{id},row\n")).collect();
    let (node, path) = (&cluster[0], file(&cluster, "rows.csv", &format!("id,n\n{rows}")));
    // One keyspace is available, and one is strong.
    for keyspace in ["0", "1"] {
        let (own, flags) = (&mut client(&cluster[1], keyspace), ["--key", "id", "--keyspace", keyspace]);
        for _ in 0..2 {
            import(&path, node, &flags, 0, &["3000 rows written"]);
        }
        play(own, "SET 7 newer\nDEL 8");
        let texts = ["line 9: the key \"7\" exists with another value", "--overwrite", "2999 rows written"];
        import(&path, node, &[&flags[..], &["--on-error", "skip"]].concat(), 3, &texts);
        converse(own, "GET 7 => newer\nEXISTS 8 => 1");
        import(&path, node, &[&flags[..], &["--overwrite"]].concat(), 0, &["3000 rows written"]);
        assert_eq!(ask(own, "GET 7"), Reply::bulk(r#"{"id":"7","n":"row"}"#));
    }

    // A user that may only write learns no value, and replaces none.
    play(&mut node.client(), "ACL SETUSER writer on nopass %W~* +set");
    let (one, flags) = (file(&cluster, "one.csv", "id\nnew\n"), ["--key", "id", "--user", "writer"]);
    import(&one, node, &flags, 0, &[]);
    import(&one, node, &flags, 1, &["exists, and cannot be compared"]);
}

#[test]
fn a_repeated_key_with_another_value_fails_unless_repeat_is_given() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, own) = (&cluster[0], &mut cluster[0].client());
    let path = file(&cluster, "people.csv", "name,city\nAda,London\nKim,Seoul\nAda,London\nKim,Busan\n");
    let city = |city: &str| Reply::bulk(&format!(r#"{{"name":"Kim","city":"{city}"}}"#));
    for flags in [&["--key", "name"][..], &["--key", "name", "--overwrite"]] {
        import(
            &path,
            node,
            flags,
            3,
            &["line 5: line 3 has the key \"Kim\" too", "--repeat", "3 rows written"],
        );
        assert_eq!(ask(own, "GET Kim"), city("Seoul"));
    }
    // `--repeat` is about the rows of the file, and is no licence for the keys of the cluster.
    let last = ["--key", "name", "--repeat", "overwrite"];
    import(&path, node, &last, 3, &["line 5: the key \"Kim\" exists with another value"]);
    play(own, "FLUSHDB");
    for _ in 0..2 {
        import(&path, node, &last, 0, &["4 rows written"]);
        assert_eq!(ask(own, "GET Kim"), city("Busan"));
    }
}

#[test]
fn an_export_changes_no_collection_and_completes_one_only_when_it_is_resumed() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, source, target) = (&cluster[0], &mut cluster[0].client(), &mut client(&cluster[0], "1"));
    write_all_types(source);
    let path = file(&cluster, "all.jsonl", "");
    done(&["export", &path, "--admin", &node.url()]);
    let flags = ["--exported", "--keyspace", "1", "--on-error", "skip"];
    let resumed = |count: usize| {
        import(&path, node, &[&flags[..], &["--skip-lines", &count.to_string()]].concat(), 0, &[])
    };
    for _ in 0..2 {
        import(&path, node, &flags, 0, &[]);
    }

    // Each large collection has only its first line, as if four connections had been cut.
    let text = std::fs::read_to_string(&path).unwrap();
    let firsts: Vec<&str> = text.lines().filter(|line| !line.contains("\"offset\"")).collect();
    play(target, "FLUSHDB");
    import(&file(&cluster, "firsts.jsonl", &firsts.join("\n")), node, &flags, 0, &[]);
    import(&path, node, &flags, 3, &["only the elements of the lines before", "--skip-lines"]);
    resumed(0);
    assert!(all_types_in(target) == all_types_in(source));
    resumed(text.lines().position(|line| line.contains("\"offset\"")).unwrap());

    let lines = r#"{"key":"l","type":"list","elements":["a","b"]}
        {"key":"l","type":"list","offset":2,"elements":["c"]}
        {"key":"s","type":"set","elements":["a"]}
        {"key":"s","type":"set","offset":1,"elements":["b"]}
        {"key":"h","type":"hash","elements":[["f","1"]]}
        {"key":"z","type":"zset","elements":[["1","m"]]}
        {"key":"x","type":"stream","last_id":"1-1","elements":[["1-1","f","v"]]}
        {"key":"t","value":"v"}
        {"key":"e","value":"v"}
        {"key":"orphan","type":"set","offset":1,"elements":["b"]}"#;
    play(
        target,
        "FLUSHDB\nRPUSH l b a\nSADD s own\nHSET h f 1 g 2\nZADD z 2 m\nXADD x 1-1 f v\nXSETID x 5-5",
    );
    play(target, "RPUSH t v\nSET e v EX 9999\nSADD orphan own");
    let path = file(&cluster, "other.jsonl", lines);
    for more in [&[][..], &["--skip-lines", "0"]] {
        import(
            &path,
            node,
            &[&flags[..], more].concat(),
            1,
            &["0 rows written", "10 not", "another expiry time"],
        );
    }
    import(&path, node, &[&flags[..], &["--skip-lines", "3"]].concat(), 1, &["0 rows written"]);
    converse(
        target,
        "LRANGE l 0 -1 => [b a]\nSMEMBERS s => [own]\nHLEN h => 2\nZSCORE z m => 2\nTYPE t => list",
    );
    converse(target, "SMEMBERS orphan => [own]\nXADD x 5-* f v => 5-6\nPERSIST e => 1");
    import(&path, node, &[&flags[..], &["--overwrite"]].concat(), 0, &["10 rows written"]);
}

#[test]
fn a_second_import_of_a_redis_keeps_what_programs_have_written_since() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let (url, node, own) = (redis.url(), &cluster[0], &mut cluster[0].client());
    play(&mut redis.client(), "MSET balance 100 same 1\nRPUSH jobs a b\nSADD online ann bob");
    script(&mut redis.client(), "for i = 1, 5000 do redis.call('HSET', 'large', i, i) end");
    import(&url, node, &[], 0, &["5 keys copied"]);
    play(own, "INCRBY balance 900\nLPOP jobs\nRPUSH jobs c\nSREM online bob\nDEL large\nHSET large own 1");
    let texts =
        ["1 key copied", "3 keys: left as it is", "only a part of the elements: \"online\"", "--overwrite"];
    import(&url, node, &[], 3, &texts);
    converse(
        own,
        "GET balance => 1000\nLRANGE jobs 0 -1 => [b c]\nSMEMBERS online => [ann]\nHLEN large => 1",
    );
    import(&url, node, &["--resume"], 3, &["2 keys copied", "3 keys: left as it is"]);
    converse(own, "GET balance => 1000\nLRANGE jobs 0 -1 => [b c]\nSCARD online => 2\nHLEN large => 1");
    import(&url, node, &["--overwrite"], 0, &["5 keys copied"]);
    import(&url, node, &["--verify"], 0, &[]);
}

#[test]
fn a_library_of_the_cluster_is_replaced_only_with_overwrite() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    for (mut side, number) in [(redis.client(), 1), (cluster[0].client(), 2)] {
        let code =
            format!("#!lua name=shop\nredis.register_function('which', function() return {number} end)");
        assert_eq!(side.ask(&["FUNCTION", "LOAD", &code]).unwrap().error(), "");
    }
    import(&redis.url(), &cluster[0], &[], 3, &["and keeps it: shop"]);
    import(&redis.url(), &cluster[0], &["--without-functions"], 0, &[]);
    converse(&mut cluster[0].client(), "FCALL which 0 => 2");
    import(&redis.url(), &cluster[0], &["--overwrite"], 0, &["1 function library copied"]);
    converse(&mut cluster[0].client(), "FCALL which 0 => 1");
}

#[test]
fn a_database_of_a_redis_goes_into_the_one_of_its_number() {
    let (redis, cluster) = (Redis::start(&["--databases", "400"]), Cluster::start(1, &REDIS_MODE));
    let (url, node) = (redis.url(), &cluster[0]);
    play(&mut redis.client(), "SET k zero\nSELECT 3\nSET k three");
    import(&url, node, &[], 0, &["an address that ends in /3"]);
    import(&format!("{url}/3"), node, &[], 0, &["to keyspace 3"]);
    import(&format!("{url}/3"), node, &["--verify"], 0, &["equal: 1 key"]);
    import(&format!("{url}/3"), node, &["--keyspace", "4"], 0, &["to keyspace 4"]);
    import(&format!("{url}/300"), node, &[], 2, &["--keyspace"]);
    converse(&mut node.client(), "GET k => zero\nSELECT 3 => OK\nGET k => three");
}

#[test]
fn an_interrupted_import_of_a_redis_prints_a_command_that_goes_on_and_hides_the_password() {
    let (redis, cluster) = (Redis::start(&["--requirepass", "s3cret"]), Cluster::start(1, &REDIS_MODE));
    let (node, source, own) = (&cluster[0], &mut redis.client(), &mut cluster[0].client());
    play(source, "AUTH s3cret");
    script(source, "for i = 1, 20000 do redis.call('HSET', 'large one', i, i) end");
    play(own, "SET own 1");
    let gate = Arc::new(Mutex::new(()));
    let (closed, passed) = (gate.lock().unwrap(), gate.clone());
    let relay = tap(redis.address, "HSCAN", move |count| drop((count == 6).then(|| passed.lock())));
    let mut command = Command::new(binary());
    command.args(["import", &format!("redis://:s3cret@{relay}"), "--match", "* one", "--admin", &node.url()]);
    let child = command.stderr(Stdio::piped()).spawn().unwrap();
    until_true(PATIENCE, "a part of the hash has arrived", || ask(own, "DBSIZE") == Reply::Integer(2));
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let output = child.wait_with_output().unwrap();
    drop(closed);
    let said = complaint(&output);
    assert!(
        output.status.code() == Some(3) && said.contains("INCOMPLETE") && !said.contains("s3cret"),
        "{said}"
    );

    let output =
        Command::new("sh").args(["-c", &advised(&said).replace("PASSWORD", "s3cret")]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(own.ask(&["HLEN", "large one"]).unwrap(), Reply::Integer(20_000));
    converse(own, "GET own => 1");
}

#[test]
fn an_interrupted_follow_goes_on_without_deleting_a_key() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (node, own) = (&cluster[0], &mut client(&cluster[0], "1"));
    play(&mut redis.client(), "SET count 1");
    let follower = Follower::start(&redis.url(), node, &["--overwrite"]);
    follower.signal(Signal::TERM);
    let said = follower.ends(3, "INCOMPLETE");
    assert!(advised(&said).ends_with("--follow --resume"), "{said}");

    play(&mut redis.client(), "INCR count");
    play(own, "SET own 1");
    let follower = Follower::start(&redis.url(), node, &["--resume"]);
    assert!(follower.said().contains("only in the cluster: \"own\""), "{}", follower.said());
    follower.finish(3, "only in the cluster: \"own\"");
    converse(own, "GET count => 2\nDEL own => 1");
    Follower::start(&redis.url(), node, &["--resume"]).finish(0, "both sides are equal");
}

#[test]
fn a_follow_replaces_and_deletes_only_the_keys_that_it_has_written() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (source, own) = (&mut redis.client(), &mut client(&cluster[0], "1"));
    play(source, "MSET deleted 1 reused 1");
    let mut follower = Follower::start(&redis.url(), &cluster[0], &[]);
    play(own, "SET order own\nSET both own\nSET brief own");
    play(source, "SET both 1\nSET brief 1\nDEL brief reused");
    follower.wait_for("another program has written it", 1);
    until_true(PATIENCE, "the deletion has arrived", || ask(own, "EXISTS reused") == Reply::Integer(0));
    // The round of that deletion has ended when a later change arrives.
    play(source, "SET later 1");
    until_true(PATIENCE, "a later key has arrived", || ask(own, "EXISTS later") == Reply::Integer(1));
    play(own, "SET reused own");
    follower.unseen(|| {
        redis.cut_tracking();
        play(source, "DEL deleted");
    });
    follower.wait_for_scans(2);
    converse(own, "GET both => own\nGET brief => own\nGET reused => own\nGET deleted => nil");
    play(own, "DEL both\nDEL brief\nDEL reused");
    follower.finish(3, "1 key: only in the cluster: \"order\"");
    converse(own, "GET order => own\nGET both => 1");
}
