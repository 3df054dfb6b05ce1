//! What libraries may do while they are loaded, and what their functions find.

use super::*;

/// Also enough under valgrind.
const AMPLE: Duration = Duration::from_secs(600);

fn compiled(body: &str, time: Duration) -> Result<Library, String> {
    compile("a".into(), format!("#!lua name=a\n{body}").into(), time)
}

fn library(body: &str) -> Library {
    compiled(body, AMPLE).unwrap()
}

/// Calls the first function with the key `k` and this argument. The command `stop` ends the call, as a limit does.
fn call_within(library: &Library, argument: &'static str, time: Duration) -> Result<Value, Stop> {
    let (keys, arguments) = ([Bytes::from("k")], [Bytes::from(argument)]);
    let limits = Limits { time, memory_bytes: MEMORY_MAX };
    call((library, &library.functions[0]), (&keys, &arguments), limits, &mut |words, _| {
        if words[0][..] == *b"stop" {
            interrupt();
        }
        Response::Ok
    })
}

fn answer(library: &Library) -> Value {
    call_within(library, "go", AMPLE).unwrap()
}

fn problem(body: &str) -> String {
    let Value::Error(text) = answer(&library(body)) else { panic!("{body} has no error") };
    String::from_utf8(text).unwrap()
}

#[test]
fn a_library_tells_its_functions_with_their_flags() {
    let body = "redis.register_function('one', function(keys, args) return keys[1] .. args[1] end)
        server.register_function{function_name='two', callback=function() end, description='d',
            flags={'no-cluster', 'NO-WRITES', 'no-writes'}}";
    let one = Function { name: "one".into(), description: None, flags: 0 };
    let two = Function { name: "two".into(), description: Some("d".into()), flags: 9 };
    assert_eq!(library(body).functions, [one, two]);
    assert_eq!(answer(&library(body)), Value::Bulk("kgo".into()));
}

#[test]
fn code_that_is_being_loaded_can_only_register() {
    for (body, why) in [
        (
            "redis.call('ping')",
            "user_function:2: Script attempted to access nonexistent global variable 'call'",
        ),
        ("local random = math.random", "nonexistent global variable 'math'"),
        ("x = 1", "Attempt to modify a readonly table"),
        ("redis.register_function = 1", "Attempt to modify a readonly table"),
        ("redis.register_function('a b', function() end)", "can only contain letters"),
        ("redis.register_function{function_name='f', callback=function() end, flags={1}}", "unknown flag"),
        ("\x1bLua", "Error compiling function"),
        ("local text = ('x'):rep(2 ^ 26)", "not enough memory"),
        ("", "No functions registered"),
    ] {
        let error = compiled(body, AMPLE).unwrap_err();
        assert!(error.contains(why), "{body}: {error}");
    }
    let error = compiled("while true do end", Duration::from_millis(20)).unwrap_err();
    assert!(error.ends_with("FUNCTION LOAD timeout"), "{error}");
}

#[test]
fn a_function_can_change_nothing_that_scripts_and_other_libraries_see() {
    for (body, why) in [
        ("x = 1", "Attempt to modify a readonly table"),
        ("string.len = nil", "Attempt to modify a readonly table"),
        ("rawset(early, 'log', 1)", "Attempt to modify a readonly table"),
        ("return KEYS", "nonexistent global variable 'KEYS'"),
        ("early.register_function('g', function() end)", "can only be called on FUNCTION LOAD"),
    ] {
        let error =
            problem(&format!("local early = redis redis.register_function('f', function() {body} end)"));
        assert!(error.contains(why), "{body}: {error}");
    }
}

#[test]
fn locals_last_until_a_call_is_cut_short() {
    let counter = library(
        "local count = 0
        redis.register_function('f', function(_, args) count = count + 1 redis.call(args[1]) return count end)",
    );
    assert_eq!([answer(&counter), answer(&counter)], [1, 2].map(Value::Integer));
    assert_eq!(call_within(&counter, "stop", AMPLE), Err(Stop::TooLong));
    assert_eq!([answer(&counter), answer(&counter)], [1, 2].map(Value::Integer));
}

#[test]
fn each_version_runs_its_own_code_and_a_state_keeps_only_so_many() {
    let padding = "-".repeat(LIBRARY_BYTES_MAX / 2);
    let version =
        |number| library(&format!("redis.register_function('f', function() return {number} end){padding}"));
    let versions: Vec<Library> = (0..6).map(version).collect();
    for number in [0, 1, 0, 2, 3, 4, 5, 0, 5, 1] {
        assert_eq!(answer(&versions[number]), Value::Integer(number as i64));
        MACHINE.with_borrow(|machine| assert!(machine.as_ref().unwrap().libraries.by_hash.len() <= 3));
    }
}

#[test]
fn a_data_thread_does_not_load_a_slow_library() {
    let mut slow = library("redis.register_function('f', function() return 1 end)");
    slow.is_slow = true;
    assert_eq!(call_within(&slow, "go", IN_PLACE), Err(Stop::TooLong));
    MACHINE.with_borrow(|machine| assert!(machine.as_ref().unwrap().libraries.by_hash.is_empty()));
    assert_eq!(answer(&slow), Value::Integer(1));
}

#[test]
fn a_load_goes_on_to_its_end_when_the_call_has_no_time_left() {
    let mut large = library("for i = 1, 1e4 do end redis.register_function('f', function() return 1 end)");
    large.is_slow = false;
    assert_eq!(call_within(&large, "go", Duration::ZERO), Err(Stop::TooLong));
    MACHINE
        .with_borrow(|machine| assert!(machine.as_ref().unwrap().libraries.by_hash[&large.hash()].is_intact));
}
