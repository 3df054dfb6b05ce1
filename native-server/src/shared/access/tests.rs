//! Tests of passwords, logins and rules, without a node.

use super::*;

fn access(text: &[u8]) -> Result<Access, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, text).unwrap();
    Ok(Access::read(Some(PasswordSource::File(file)), false)?)
}

fn set(users: &mut Users, id: u64, name: &str, rules: &str) -> Result<usize, String> {
    let rules = rules.split(' ').map(|word| Rule::parse(word.as_bytes()).unwrap()).collect();
    users.apply(id, &Change::Set(name.into(), rules), false)
}

fn given(name: &str, password: &str) -> Credentials {
    Credentials::new(name.as_bytes(), password.as_bytes())
}

#[test]
fn a_password_is_the_one_line_of_its_file() {
    for text in [&b"s3cret"[..], b"s3cret\n", b"s3cret\r\n", b"\xef\xbb\xbfs3cret\r\n"] {
        let access = access(text).unwrap();
        access.adopt(b"").unwrap();
        assert!(access.log_in_now(&given("default", "s3cret")).is_ok());
        for (user, password) in [("default", "s3cre"), ("default", "s3cret\n"), ("root", "s3cret"), ("", "")]
        {
            assert_eq!(
                access.log_in_now(&given(user, password)),
                Err(LoginError::Wrong),
                "{user} {password:?}"
            );
        }
    }
    for text in [&b""[..], b"\n", b"a\nb\n", &[b'x'; 5_000]] {
        assert!(access(text).is_err());
    }
    assert!(
        Access::read(Some(PasswordSource::File("/nowhere".into())), false)
            .is_err_and(|why| why.message.contains("--password-file /nowhere"))
    );
    assert_eq!(format!("{:?}", access(b"s3cret").unwrap()), "by password");
}

#[tokio::test]
async fn http_has_two_ways_to_say_it() {
    let access = access("a:b é".as_bytes()).unwrap();
    access.adopt(b"").unwrap();
    let basic = access.header().unwrap();
    for header in [&basic, &basic.replace("Basic ", "basic  "), "Bearer a:b é", "Bearer default:a:b é"] {
        assert!(access.log_in_by_header(header).await.is_ok(), "{header}");
    }
    for header in
        ["", "Basic", "Basic ?", "Basic ZGVmYXVsdA==", "Digest a:b", "Bearer a:b és", "Kvorum-Member "]
    {
        assert_eq!(access.log_in_by_header(header).await, Err(LoginError::Wrong), "{header}");
    }
    assert!(Access::default().log_in_by_header("").await.is_ok(), "a node without a password is open");
}

/// The hash is what Python's `hashlib.pbkdf2_hmac` makes of the SHA-256 of "pw".
#[tokio::test]
async fn stored_users_keep_their_text_and_the_slow_hash_runs_once() {
    let text = "key 00\nchange 7\nuser ann 7 on #pbkdf2-sha256-200000:00000000000000000000000000000000:\
                75c34c93e3af4eb41fb8255bd7ddee099fd9aaf9be14758786b81116ca8bfc5e %R~a* -@all +get\n";
    let mut users = Users::decode(text.as_bytes()).unwrap();
    assert_eq!(users.encode().unwrap(), text.as_bytes());
    let access = Access::default();
    access.adopt(text.as_bytes()).unwrap();
    assert_eq!(access.log_in(&given("ann", "no")).await, Err(LoginError::Wrong));
    assert_eq!(access.log_in_now(&given("ann", "pw")), Err(LoginError::Undecided));
    assert!(access.log_in(&given("ann", "pw")).await.is_ok());
    set(&mut users, 8, "ann", "+set").unwrap();
    access.adopt(&users.encode().unwrap()).unwrap();
    assert!(access.log_in_now(&given("ann", "pw")).is_ok());
    assert_eq!(access.log_in_now(&given("ann", "no")), Err(LoginError::Wrong));
}

#[test]
fn a_login_ends_with_its_user_and_a_provisional_one_is_checked_again() {
    let (access, mut users) = (Access::default(), Users::default());
    let early = access.anonymous().unwrap();
    assert!(set(&mut users.clone(), 1, "default", "off").unwrap_err().contains("no user would be left"));
    set(&mut users, 1, "root", "on nopass +@all").unwrap();
    set(&mut users, 2, "ann", "on nopass").unwrap();
    set(&mut users, 3, "default", "off").unwrap();
    access.adopt(&users.encode().unwrap()).unwrap();
    assert!(early.is_provisional && access.refresh(&early).is_none());

    let ann = access.log_in_now(&given("ann", "")).unwrap();
    assert!(access.refresh(&ann).is_some());
    users.apply(4, &Change::Delete(vec!["ann".into()]), false).unwrap();
    set(&mut users, 5, "ann", "on nopass").unwrap();
    access.adopt(&users.encode().unwrap()).unwrap();
    assert!(access.refresh(&ann).is_none(), "this is another Ann");
}

#[test]
fn the_last_rule_that_matches_a_command_decides() {
    for (rules, command, is_allowed) in [
        ("+get", "getdel", false),
        ("+@read -get", "get", false),
        ("-get +@read", "get", true),
        ("+@read -get +@read", "get", true),
        ("+get nocommands", "get", false),
        ("+config -config|set", "config|get", true),
        ("+config -config|set", "config|set", false),
        ("+config|get -CONFIG", "config|get", false),
    ] {
        let user = User::parse("ann", 1, rules).unwrap();
        assert_eq!(user.may_run(command, &["read"]), is_allowed, "{rules}");
        assert_eq!(User::parse("ann", 1, &user.rules()), Some(user));
    }
}

#[test]
fn a_user_exceeds_another_by_any_further_right_but_not_by_another_password() {
    let commands: [(&str, &[&str]); 2] = [("get", &["read"]), ("set", &["write"])];
    for (own, other, excess) in [
        ("off nopass ~* +@all", "off", None),
        ("on", "off nopass ~* +@all", Some("it is on")),
        ("on nopass", "on passfile", Some("it needs no password")),
        ("on passfile", "on", None),
        ("on ~a:*", "on %R~* %W~a:*", None),
        ("on ~a:*", "on %R~* ~b:*", Some("it has further rights to the keys a:*")),
        ("on &news", "on &*", None),
        ("on &*", "on &news", Some("it may use the channels *")),
        ("on +get", "on +@read", None),
        ("on +@all -get", "on +@all -@write", Some("it may run set")),
    ] {
        let [own, other] = [own, other].map(|rules| User::parse("ann", 0, rules).unwrap());
        assert_eq!(own.excess_over(&other, commands.into_iter()).as_deref(), excess, "{}", own.rules());
    }
}

#[test]
fn a_node_without_the_password_file_does_not_open_a_cluster_that_has_users() {
    let (forgetful, mut users) = (Access::default(), Users::default());
    users.apply(1, &Change::Set("ann".into(), Vec::new()), true).unwrap();
    forgetful.adopt(&users.encode().unwrap()).unwrap();
    assert!(!forgetful.is_open());
    assert_eq!(forgetful.log_in_now(&given("default", "")), Err(LoginError::Wrong));
}
