//! The routes behind the page's Overview and Keys view, and what each user may see of them.

use crate::users::play;
use kvorum_tests::cluster::Cluster;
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
    cluster.nodes[2].kill();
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
