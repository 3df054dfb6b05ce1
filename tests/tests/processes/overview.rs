//! The routes behind the page's Overview and Keys view, and what each user may see of them.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::play;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::wait::until_true;
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn request(node: &Node, user: &str, path: &str) -> http::Answer {
    let login = format!("Bearer {user}:pw");
    http::request(node.admin, "GET", path, &[("Authorization", &login)], &[]).unwrap()
}

fn get(node: &Node, user: &str, path: &str) -> Value {
    let answer = request(node, user, path);
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    serde_json::from_slice(&answer.body).unwrap()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().unwrap().iter()
}

/// Follows the cursor of a route to the end.
fn pages(node: &Node, user: &str, path: &str, page_in: fn(Value) -> Value) -> Vec<Value> {
    let mut pages = vec![page_in(get(node, user, path))];
    while let Some(cursor) = pages.last().unwrap()["cursor"].as_str() {
        pages.push(page_in(get(node, user, &format!("{path}&cursor={cursor}"))));
    }
    pages
}

fn cluster_with_users() -> Cluster {
    let cluster = Cluster::start(3, &["--partitions", "64", "--slowlog-log-slower-than", "0"]);
    play(
        &mut cluster[0].client(),
        "ACL SETUSER root on >pw ~* +@all
         ACL SETUSER monitor on >pw +info
         ACL SETUSER ann on >pw %R~a:* +get +scan",
    );
    for node in &cluster.nodes {
        until_true(PATIENCE, "the users are known", || request(node, "ann", "/keys").status == 200);
    }
    cluster
}

#[test]
fn figures_of_all_members_are_added_and_name_no_key_to_a_user_without_keys() {
    let mut cluster = cluster_with_users();
    for node in &cluster.nodes[1..] {
        let mut client = node.client();
        for number in 0..200 {
            play(&mut client, &format!("SET secret {number}\n SET secret 0\n SET a:{} 0", number % 2));
        }
    }
    let node = &cluster[0];
    let hot = |user| Vec::from_iter(items(&get(node, user, "/hot")["keys"]).map(|hot| hot["key"].clone()));
    assert_eq!((&hot("root")[0], hot("root").len(), hot("ann").len()), (&json!("secret"), 3, 2));
    assert_eq!(get(node, "root", "/keyspace/1/hot")["keys"], json!([]));
    let slow = |user| get(node, user, "/slowlog").to_string();
    assert!(slow("root").contains(r#"["SET","secret","#) && slow("root").contains("127.0.0.1"));
    assert!(slow("monitor").contains(r#"["SET"]"#) && slow("monitor").contains("n3"));
    let local = get(&cluster[1], "monitor", "/slowlog?local=1").to_string();
    assert!(
        [slow("monitor"), local].iter().all(|text| !text.contains("secret") && !text.contains("127.0.0.1"))
    );
    until_true(PATIENCE, "the commands are counted", || {
        let history = get(node, "monitor", "/history");
        let requests: u64 = items(&history["points"]).map(|point| point["requests"].as_u64().unwrap()).sum();
        requests >= 1_200 && items(&history["points"]).any(|point| point["p99"].is_u64())
    });
    let status = get(node, "monitor", "/status?brief=1");
    assert_eq!(
        (&status["partitions"], &status["nodes"][2]["version"]),
        (&json!([]), &status["nodes"][0]["version"])
    );
    for (user, path) in
        [("monitor", "/keys"), ("monitor", "/hot"), ("monitor", "/key?key=a:0"), ("ann", "/history")]
    {
        assert_eq!(request(node, user, path).status, 403, "{user} {path}");
    }
    let _clients = [cluster[2].client(), cluster[2].client()];
    let third = |asked: &Node| {
        items(&get(asked, "monitor", "/status?brief=1")["nodes"])
            .find(|member| member["name"] == "n3")
            .unwrap()
            .clone()
    };
    until_true(PATIENCE, "n3 tells what it uses", || {
        let member = third(node);
        member["clients"] == 2
            && member["memory_bytes"].as_u64() > Some(1 << 20)
            && member["cpu_percent"].as_f64() > Some(0.0)
    });
    cluster.nodes[2].kill();
    assert_eq!(third(&cluster[0]).get("clients"), Some(&Value::Null));
    for path in ["/history", "/slowlog", "/hot"] {
        assert!(items(&get(&cluster[0], "root", path)["silent"]).any(|name| name == "n3"), "{path}");
    }
}

#[test]
fn keys_are_searched_and_read_in_pages_within_the_rights_of_the_user() {
    let cluster = cluster_with_users();
    let (node, mut client) = (&cluster[0], cluster[0].client());
    let (names, text) = (Vec::from_iter((0..250).map(|number| format!("a:{number}"))), "서울".repeat(9_000));
    for name in names.iter().map(String::as_str).chain(["b", ".."]) {
        client.ask(&["SET", name, "v"]).unwrap();
    }
    client.ask(&["SET", "a:0", &text, "PXAT", "32472144000123"]).unwrap();
    client.ask_bytes(&[b"SET", b"\xff", b"\x00"]).unwrap();
    let found = |user, pattern: &str| {
        let pages = pages(node, user, &format!("/keys?pattern={pattern}"), |page| page);
        assert!(pages.iter().all(|page| items(&page["keys"]).count() <= 100));
        let progress = Vec::from_iter(pages.iter().map(|page| page["progress"].as_f64().unwrap()));
        assert!(progress.is_sorted_by(|one, next| one < next) && progress.ends_with(&[1.0]), "{progress:?}");
        Vec::from_iter(
            pages.iter().flat_map(|page| items(&page["keys"])).map(|entry| entry["key"].to_string()),
        )
    };
    assert_eq!(
        [found("root", "").len(), found("ann", "*").len(), found("root", "a:1%3F").len()],
        [253, 250, 10]
    );
    assert_eq!(BTreeSet::from_iter(found("ann", "")), names.iter().map(|name| format!("{name:?}")).collect());

    let held = |mut answer: Value| answer["held"].take();
    let parts = pages(node, "ann", "/key?key=a:0", held);
    assert_eq!((parts.len(), &parts[0]["expires_at_ms"]), (4, &json!(32_472_144_000_123_u64)));
    assert_eq!(String::from_iter(parts.iter().map(|part| part["elements"][0].as_str().unwrap())), text);
    assert_eq!(held(get(node, "ann", "/key?key=a:0&bytes=60000"))["elements"], json!([text]));
    assert_eq!(held(get(node, "root", "/key?key=%ff"))["elements"], json!([{ "hex": "00" }]));
    assert_eq!(held(get(node, "root", "/key?key=none")), Value::Null);
    assert_eq!(items(&get(node, "root", "/key?key=..")["owners"]).count(), 3);
    assert_eq!(get(node, "ann", "/key?key=a:1")["owners"], Value::Null);

    play(&mut client, "SELECT 1");
    let push = ["RPUSH", "a:list"].into_iter().chain(names.iter().map(String::as_str));
    client.ask(&Vec::from_iter(push)).unwrap();
    let parts = pages(node, "root", "/keyspace/1/key?key=a:list", held);
    assert!(parts.len() >= 3 && parts.iter().flat_map(|part| items(&part["elements"])).eq(&names));
    assert_eq!(get(node, "ann", "/keyspace/1/keys")["keys"], json!([{ "key": "a:list", "type": "list" }]));
    for (status, path) in [
        (403, "/key?key=b"),
        (403, "/key?key=b&key=a:1"),
        (403, "/keyspace/1/key?key=a:list"),
        (400, "/key?key=a:1&cursor=x"),
        (400, "/keys?cursor=x"),
        (400, "/keyspace/9/keys"),
        (400, &format!("/keys?pattern={}", "*".repeat(257))),
    ] {
        assert_eq!(request(node, "ann", path).status, status, "{path}");
    }
}

#[test]
fn keys_are_listed_with_details_and_changed_within_the_rights_of_the_user() {
    let cluster = cluster_with_users();
    let (node, mut client) = (&cluster[0], cluster[0].client());
    play(&mut client, "ACL SETUSER bob on >pw ~a:* %R~* +scan +del +pexpire");
    for database in [0, 1] {
        play(
            &mut client,
            &format!("SELECT {database}\n SET a:* four PXAT 32472144000123\n SET a:1 v\n SET b v"),
        );
        let rows =
            |user| get(node, user, &format!("/keyspace/{database}/keys?prefix=a:*&details=1"))["keys"].take();
        let row =
            json!({ "key": "a:*", "type": "string", "length": 4, "expires_at_ms": 32_472_144_000_123_u64 });
        assert_eq!((rows("ann"), rows("bob")), (json!([row]), json!([{ "key": "a:*", "type": "string" }])));
        for (user, method, path, wanted, ttl) in [
            ("ann", "DELETE", "key?key=a:1", "NOPERM", ":-1"),
            ("ann", "PUT", "expiry?key=a:1&ttl_ms=1", "NOPERM", ":-1"),
            ("bob", "DELETE", "key?key=b&key=a:1", "NOPERM", ":-1"),
            ("bob", "PUT", "expiry?key=b&ttl_ms=1", "NOPERM", ":-1"),
            ("root", "DELETE", "key", "is missing", ":-1"),
            ("root", "DELETE", "key?key=a:1&ttl_ms=5", "unknown parameter `ttl_ms`", ":-1"),
            ("bob", "PUT", "expiry?key=a:1", "must be a positive", ":-1"),
            ("bob", "PUT", "expiry?key=a:1&ttl_ms=9500000", "true", ":9"),
            ("bob", "DELETE", "expiry?key=a:1", "NOPERM", ":9"),
            ("root", "DELETE", "expiry?key=a:1", "true", ":-1"),
            ("root", "DELETE", "expiry?key=a:1", "false", ":-1"),
            ("bob", "DELETE", "key?key=a:1", "true", ":-2"),
            ("bob", "PUT", "expiry?key=a:1&ttl_ms=5", "false", ":-2"),
        ] {
            let (login, path, mut answer) =
                (format!("Bearer {user}:pw"), format!("/keyspace/{database}/{path}"), String::new());
            until_true(PATIENCE, "the node takes the request", || {
                answer = http::request(node.admin, method, &path, &[("Authorization", &login)], &[])
                    .unwrap()
                    .text();
                !answer.contains("TRYAGAIN")
            });
            assert!(answer.contains(wanted), "{user} {method} {path}: {answer}");
            assert!(client.ask_inline("TTL a:1").starts_with(ttl), "{user} {method} {path}");
        }
    }
    play(
        &mut client,
        "RPUSH a:+list a b\n SADD a:+set a b c\n ZADD a:+zset 1 a\n HSET a:+hash a 1 b 2\n XADD a:+stream * a 1
         SETRANGE a:+string 999999 x",
    );
    for (kind, length) in
        [("list", 2), ("set", 3), ("zset", 1), ("hash", 2), ("stream", 1), ("string", 1_000_000)]
    {
        let path = format!("/keyspace/1/keys?prefix=a:%2B&details=1&type={kind}");
        let row =
            json!({ "key": format!("a:+{kind}"), "type": kind, "length": length, "expires_at_ms": null });
        assert_eq!(get(node, "root", &path)["keys"], json!([row]));
        assert_eq!(get(node, "ann", &path)["keys"][0]["length"].is_u64(), kind == "string");
    }
}

#[test]
fn a_stream_is_read_from_its_newest_entry_in_pages_of_bounded_size() {
    let cluster = Cluster::lone(&[]);
    let (node, mut client) = (&cluster[0], cluster[0].client());
    play(&mut client, "SELECT 1\n XGROUP CREATE s workers 0 MKSTREAM");
    let path = "/keyspace/1/key?key=s&reverse=1";
    let read = || pages(node, "default", path, |mut answer| answer["held"].take());
    assert_eq!(read()[0]["elements"], json!([]));
    let entry = |id| [format!("{id}-0"), "field".into(), "x".repeat(if id == 20 { 300_000 } else { id })];
    for [id, field, value] in (1..=150).map(entry) {
        client.ask(&["XADD", "s", &id, &field, &value]).unwrap();
    }
    let pages = read();
    let entries = pages.iter().flat_map(|page| items(&page["elements"]).cloned());
    assert!(entries.eq((1..=150).rev().map(|id| json!(entry(id)))));
    assert!(
        pages.iter().all(|page| page.to_string().len() < 256 << 10 || items(&page["elements"]).count() == 1)
    );
    assert_eq!((&pages[0]["cursor"], &pages[0]["groups"][0][0]), (&json!("51-0"), &json!("workers")));
    assert_eq!(request(node, "default", &format!("{path}&cursor=x")).status, 400);
}
