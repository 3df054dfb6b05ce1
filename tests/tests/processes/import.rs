//! `kvorum import` with files as people, Windows and spreadsheets save them.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, binary, complaint, free_address, kvorum};
use kvorum_tests::resp::Reply;
use std::path::PathBuf;
use std::process::{Command, Output};

fn file(cluster: &Cluster, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
    let path = cluster.root().join(name);
    std::fs::write(&path, bytes).unwrap();
    path
}

/// Imports a file; its exit status, and what it said.
fn import(node: &Node, file: &std::path::Path, flags: &[&str]) -> (i32, String) {
    let path = file.to_str().unwrap();
    let output: Output = kvorum(&[&["import", path, "--admin", &node.url()], flags].concat());
    (output.status.code().expect("it ended by itself"), complaint(&output))
}

fn get(node: &Node, key: &str) -> Reply {
    node.client().ask(&["GET", key]).unwrap()
}

#[test]
fn the_last_row_of_a_key_wins_if_told_so() {
    let cluster = Cluster::start(3, &["--partitions", "64"]);
    let overwrite = &["--overwrite"][..];
    for (name, rows, keys, more) in
        [("few", 2_000, 10, overwrite), ("many", 60_000, 500, overwrite), ("new", 2_000, 10, &[])]
    {
        let lines = (0..rows).map(|row| format!("{{\"id\":\"{name}{}\",\"row\":{row}}}\n", row * 7 % keys));
        let path = file(&cluster, &format!("{name}.jsonl"), lines.collect::<String>());
        let (status, said) =
            import(&cluster[0], &path, &[&["--key", "id", "--repeat", "overwrite"], more].concat());
        assert!(status == 0 && said.contains(&format!("{rows} rows written")), "{said}");
        let mut client = cluster[0].client();
        let earlier: Vec<_> = (rows - keys..rows)
            .filter(|row| {
                let key = format!("{name}{}", row * 7 % keys);
                let last = format!("{{\"id\":\"{key}\",\"row\":{row}}}");
                client.ask(&["GET", &key]).unwrap() != Reply::bulk(&last)
            })
            .collect();
        assert!(earlier.is_empty(), "{} of {keys} keys have an earlier row", earlier.len());
    }
}

#[test]
fn numbered_keys_never_meet_keys_that_look_like_them() {
    let cluster = Cluster::start(1, &[]);
    for (order, rows) in
        ["1#2,c 1,a 1,b 1,d", "1,a 1,b 1#2,c 1,d", "1,a 1,b 1,c 1#2,d"].into_iter().enumerate()
    {
        let path = file(&cluster, "rows.csv", format!("id,n\n{}\n", rows.replace(' ', "\n")));
        let (status, said) = import(&cluster[0], &path, &["--key", "id", "--repeat", "number"]);
        assert!(status == 0 && said.contains("4 rows written"), "{order}: {said}");
        let mut client = cluster[0].client();
        assert_eq!(client.ask(&["DBSIZE"]).unwrap(), Reply::Integer(4), "{rows}");
        assert_eq!(client.ask(&["FLUSHALL"]).unwrap(), Reply::ok());
    }
    let path = file(&cluster, "short.csv", "id,n\n1,a\n");
    let (status, said) = import(&cluster[0], &path, &["--key", "id", "--head-line", "9"]);
    assert!(status != 0 && said.contains("ends before line 9"), "{said}");
}

#[test]
fn one_table_is_the_same_rows_however_it_was_saved() {
    let cluster = Cluster::start(1, &[]);
    let table = "Id,name\r\n1,René\r\n2,\"a, b\"\r\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let files: [(&str, Vec<u8>, &[&str]); 9] = [
        ("plain.csv", table.into(), &[]),
        ("marked.csv", format!("\u{feff}{table}").into(), &[]),
        ("utf16.csv", utf16(&format!("\u{feff}{table}")), &[]),
        ("bare16.csv", utf16(table), &[]),
        ("semicolons.csv", "Id;name\r\n1;René\r\n2;a, b\r\n;\r\n".into(), &[]),
        ("tabs.tsv", "Id\tname\n1\tRené\n2\ta, b\n".into(), &[]),
        ("mac.csv", table.replace("\r\n", "\r").into(), &[]),
        ("western.csv", b"Id,name\n1,Ren\xe9\n2,\"a, b\"\n".into(), &["--encoding", "windows-1252"]),
        ("titled.csv", format!("People\r\n\r\n{table}").into(), &["--head-line", "3"]),
    ];
    for (name, bytes, flags) in files {
        let path = file(&cluster, name, bytes);
        let (status, said) = import(&cluster[0], &path, &[&["--key", "{id}"], flags].concat());
        assert!(status == 0 && said.contains("2 rows written") && said.contains(" 0 not"), "{name}: {said}");
        assert_eq!(get(&cluster[0], "1"), Reply::bulk("{\"Id\":\"1\",\"name\":\"René\"}"), "{name}");
        assert_eq!(get(&cluster[0], "2"), Reply::bulk("{\"Id\":\"2\",\"name\":\"a, b\"}"), "{name}");
        assert_eq!(cluster[0].client().ask(&["FLUSHALL"]).unwrap(), Reply::ok());
    }
}

#[test]
fn a_file_that_would_be_misread_never_ends_with_status_0() {
    let cluster = Cluster::start(1, &[]);
    let files: [(&str, &[u8], &str); 8] = [
        (
            "open.csv",
            b"id,note\n1,ok\n2,\"open\n3,c\n4,d\n",
            "line 3: a quote (\") that opens here is never closed",
        ),
        ("western.csv", b"id,name\n1,Ren\xe9\n", "line 2: it is not valid UTF-8"),
        ("titled.csv", b"People 2026;;\n\nid;name;city\n1;a;b\n", "use --head-line 3"),
        ("other.csv", b"nr;name\n1;a\n", "it has no column 'id'; its columns: 'nr', 'name'"),
        ("twice.csv", b"id,name,name\n1,a,b\n", "columns 2 and 3 are both named 'name'"),
        ("book.csv", b"PK\x03\x04\x14\0\x06\0", "it is a workbook"),
        ("cut.json", b"[{\"id\":1},\n{\"id\":2}", "the list has no closing ]"),
        ("bare.json", b"{\"people\":[{\"id\":1}]}", "it has no column 'id'; its columns: 'people'"),
    ];
    for (name, bytes, expected) in files {
        let (status, said) = import(&cluster[0], &file(&cluster, name, bytes), &["--key", "id"]);
        assert!(status != 0 && said.contains(expected), "{name}: {status}: {said}");
        assert_eq!(get(&cluster[0], "3"), Reply::Null, "{name}");
        assert_eq!(cluster[0].client().ask(&["FLUSHALL"]).unwrap(), Reply::ok());
    }
    // Told to go on, it leaves out the one row.
    let path = cluster.root().join("open.csv");
    let (status, said) = import(&cluster[0], &path, &["--key", "id", "--on-error", "skip"]);
    assert!(status == 3 && said.contains("3 rows written") && said.contains("1 not"), "{said}");
    assert_eq!(get(&cluster[0], "4"), Reply::bulk("{\"id\":\"4\",\"note\":\"d\"}"));
}

#[test]
fn long_numbers_are_keys_of_their_own() {
    let cluster = Cluster::start(1, &[]);
    let lines = (1..=5).map(|n| format!("{{\"id\":9999999999999999900{n},\"n\":{n}}}"));
    let list = format!("\u{feff}[\n{}\n]\n", lines.collect::<Vec<_>>().join(",\n"));
    let (status, said) = import(&cluster[0], &file(&cluster, "long.json", list), &["--key", "id"]);
    assert!(status == 0 && said.contains("5 rows written"), "{said}");
    let last = "{\"id\":99999999999999999005,\"n\":5}";
    assert_eq!(get(&cluster[0], "99999999999999999005"), Reply::bulk(last));
    assert_eq!(cluster[0].client().ask(&["DBSIZE"]).unwrap(), Reply::Integer(5));
}

#[test]
fn a_proxy_is_not_asked_for_a_node_of_this_machine() {
    let cluster = Cluster::start(1, &[]);
    // Nobody listens there: whoever asks it hears nothing.
    let proxy = format!("http://{}", free_address());
    for variable in ["HTTP_PROXY", "http_proxy", "ALL_PROXY"] {
        let mut command = Command::new(binary());
        command.args(["put", "k", variable, "--admin", &cluster[0].url()]).env(variable, &proxy);
        let output = command.env_remove("NO_PROXY").env_remove("no_proxy").output().unwrap();
        assert!(output.status.success(), "{variable}: {}", complaint(&output));
        assert_eq!(get(&cluster[0], "k"), Reply::bulk(variable));
    }
}
