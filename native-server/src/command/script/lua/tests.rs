//! What scripts may do and return, and what ends them.

use super::super::scripts::Scripts;
use super::*;
use crate::host::resp::{Protocol, Replies};
use kvorum_core::value::Item;

/// Runs a text on the key `k` and the argument `7`. Commands answer with their words.
fn eval(text: &str) -> Value {
    let script = Scripts::default().load(text.as_bytes(), false).unwrap();
    let is_in_valgrind = std::env::var("LD_PRELOAD").is_ok_and(|libraries| libraries.contains("vgpreload"));
    let time = Duration::from_millis(if is_in_valgrind { 60_000 } else { 200 });
    eval_within(&script, Limits { time, memory_bytes: MEMORY_MAX })
}

fn eval_within(script: &Script, limits: Limits) -> Value {
    let (keys, arguments) = ([Bytes::from_static(b"k")], [Bytes::from_static(b"7")]);
    run(script, (&keys, &arguments), limits, &mut |words, _| match &words[0][..] {
        b"fail" => Response::error("CODE no"),
        b"ok" => Response::Ok,
        b"nil" => Response::Null,
        _ => {
            let items = [Item::Array(words.len() as u32)]
                .into_iter()
                .chain(words.iter().map(|word| Item::Bulk(word)));
            Response::of(&items.collect::<Vec<_>>())
        }
    })
    .unwrap_or_else(|stop| Value::Error(if stop == Stop::OutOfMemory { "memory" } else { "too long" }.into()))
}

fn text(text: &str) -> Value {
    Value::Bulk(text.as_bytes().to_vec())
}

fn problem(text: &str) -> String {
    match eval(text) {
        Value::Error(text) => String::from_utf8(text).unwrap(),
        answer => panic!("{text} has returned {answer:?}"),
    }
}

#[test]
fn values_are_turned_as_in_redis() {
    assert_eq!(
        eval("return {1, 2.9, 'a', true, false, nil, 5}"),
        Value::Array(vec![
            Value::Integer(1),
            Value::Integer(2),
            text("a"),
            Value::Integer(1),
            Value::Nothing,
        ])
    );
    assert_eq!(
        eval("return redis.call('x', KEYS[1], ARGV[1], 3)"),
        Value::Array(vec![text("x"), text("k"), text("7"), text("3")])
    );
    assert_eq!(eval("return redis.call('nil') == false"), Value::Integer(1));
    assert_eq!(eval("return redis.call('ok')"), Value::Status(b"OK".to_vec()));
    assert_eq!(eval("return redis.status_reply('FINE')"), Value::Status(b"FINE".to_vec()));
    assert_eq!(eval("return cjson.encode({a = {1, 2.5, cjson.null}})"), text(r#"{"a":[1,2.5,null]}"#));
    assert_eq!(eval(r#"return cjson.decode('{"a":[1,{"b":"c"}]}').a[2].b"#), text("c"));
    assert_eq!(eval(r"return cjson.encode({'\255/\n\1'})"), Value::Bulk(b"[\"\xff\\/\\n\\u0001\"]".to_vec()));
    assert_eq!(eval("return redis.sha1hex('')"), text("da39a3ee5e6b4b0d3255bfef95601890afd80709"));
    for number in ["0/0", "-(0/0)", "1/0", "-1/0"] {
        let is_same = format!("return redis.sha1hex({number}) == redis.sha1hex(tostring({number}))");
        assert_eq!(eval(&is_same), Value::Integer(1), "{number}");
    }
    assert_eq!(eval("return redis.call('x', -math.abs(0/0))[2]"), text("-nan"));
    for (raised, error) in [("{err = 1}", "1"), ("{ok = 'a'}", "ERR unknown error"), ("true", "ERR true")] {
        assert_eq!(problem(&format!("error({raised})")), error);
    }
    assert_eq!(eval("#!lua name=x\nreturn 1"), Value::Integer(1));
    for (number, answer) in [
        ("-0.0", "0"),
        ("3.0", "3"),
        ("0.1", "0.1"),
        ("1/3", "0.3333333333333333"),
        ("1e15", "1000000000000000"),
        ("1e20", "1e+20"),
        ("1.5e-7", "1.5e-7"),
    ] {
        assert_eq!(eval(&format!("return redis.call('x', {number})[2]")), text(answer));
    }
    assert_eq!(eval("local t = {'b', 'c', 'a'} table.sort(t) return table.concat(t)"), text("abc"));
    let falling = "local t = {1, 3, 2} table.sort(t, function(a, b) return a > b end) return table.concat(t)";
    assert_eq!(eval(falling), text("321"));
}

/// What a client reads, with spaces for line ends.
fn encoded(value: &Value, protocol: Protocol) -> String {
    let mut bytes = Vec::new();
    value.encode(&mut Replies::new(&mut bytes, protocol));
    String::from_utf8(bytes).unwrap().replace("\r\n", " ").trim_end().to_owned()
}

#[test]
fn libraries_and_answers_are_those_of_valkey() {
    check_answers(include_str!("answers.txt"));
}

#[test]
fn odd_values_and_arguments_give_what_they_give_in_redis() {
    check_answers(include_str!("odd_answers.txt"));
}

fn check_answers(file: &str) {
    let hex =
        "local function hex(s) return (s:gsub('.', function(c) return ('%02x'):format(c:byte()) end)) end";
    let lines: Vec<&str> = file.lines().skip(1).collect();
    for [script, wanted] in lines.as_chunks().0 {
        assert_eq!(encoded(&eval(&format!("{hex} {script}")), Protocol::V3), wanted.trim(), "{script}");
    }
}

#[test]
fn types_of_resp3_reach_a_client_of_resp2_as_in_redis() {
    let all = "redis.setresp(3) return {{map = {a = 1}}, {set = {a = true}}, {big_number = '123'}, {double = 3.25}, \
        {verbatim_string = {format = 'txt', string = 'hi'}}, true, false, redis.call('nil') == nil}";
    assert_eq!(encoded(&eval(all), Protocol::V2), "*8 *2 $1 a :1 *1 $1 a $3 123 $4 3.25 $2 hi :1 :0 :1");
    assert_eq!(eval("return redis.call('nil') == false"), Value::Integer(1), "the choice lasts for one run");
}

#[test]
fn functions_take_as_many_arguments_as_lua_can_pass() {
    let many = "local t = {} for i = 1, 7990 do t[i] = '1' end";
    for (call, count) in [
        ("bit.bor(unpack(t))", 1),
        ("#redis.call(unpack(t))", 7_990),
        ("#{cmsgpack.unpack(cmsgpack.pack(unpack(t)))}", 7_990),
        ("#struct.pack(('b'):rep(7990), unpack(t))", 7_990),
    ] {
        assert_eq!(eval(&format!("{many} return {call}")), Value::Integer(count), "{call}");
    }
    let most = "local t = {} for i = 1, 7999 do t[i] = 1 end return #redis.call('x', 'k', unpack(t))";
    assert_eq!(eval(most), Value::Integer(8_001));
    assert!(problem("return cmsgpack.unpack(('a'):rep(9000))").contains("too many results"));
    assert!(problem("return cmsgpack.unpack(('\\145'):rep(1e6))").contains("nested too deeply"));
}

#[test]
fn a_script_gets_any_number_of_keys_and_arguments_in_order() {
    let script = Scripts::default().load(b"return {#KEYS, #ARGV, KEYS, ARGV}", false).unwrap();
    let limits = Limits { time: Duration::from_secs(60), memory_bytes: MEMORY_MAX };
    for count in [0, 1, 256, 257, 20_000] {
        let words: Vec<Bytes> = (0..count).map(|number| number.to_string().into()).collect();
        let length = || Value::Integer(count as i64);
        let list = || Value::Array(words.iter().map(|word| Value::Bulk(word.to_vec())).collect());
        let answer = run(&script, (&words, &words), limits, &mut |_, _| Response::Null);
        assert_eq!(answer, Ok(Value::Array(vec![length(), length(), list(), list()])));
    }
}

#[test]
fn raw_lookups_find_globals_and_the_functions_of_libraries() {
    let types = "type(rawget(_G, 'cjson')) .. type(rawget(redis, 'call')) .. type(rawget(_G, 'x'))";
    assert_eq!(eval(&format!("return {types} .. rawget(KEYS, 1)")), text("tablefunctionnilk"));
    for walk in ["pairs(struct)", "next, struct"] {
        assert_eq!(
            eval(&format!("local n = 0 for _ in {walk} do n = n + 1 end return n")),
            Value::Integer(3)
        );
    }
}

#[test]
fn settings_of_cjson_last_for_a_run() {
    assert_eq!(eval("return cjson.encode_number_precision(3) .. cjson.encode(0.123456)"), text("30.123"));
    assert_eq!(eval("return cjson.encode(0.123456)"), text("0.123456"));
    assert_eq!(eval("return cjson.encode({1, [5] = 2})"), text("[1,null,null,null,2]"));
    assert!(problem("return cjson.encode({1, [50] = 2})").contains("sparse"));
    assert_eq!(eval("cjson.encode_sparse_array(true) return cjson.encode({[50] = 2})"), text(r#"{"50":2}"#));
    let nested = "local a = '' for _ = 1, 999 do a = a .. '[' end for _ = 1, 999 do a = a .. ']' end";
    assert_eq!(eval(&format!("{nested} return #cjson.encode(cjson.decode(a))")), Value::Integer(1_998));
    assert!(
        problem("return cjson.decode(string.rep('[', 1001) .. string.rep(']', 1001))").contains("nested")
    );
}

#[test]
fn errors_end_a_script_unless_it_catches_them() {
    assert_eq!(problem("redis.call('fail') return 1"), "CODE no");
    assert_eq!(eval("return redis.pcall('fail').err"), text("CODE no"));
    assert_eq!(eval("local ok, e = pcall(redis.call, 'fail') return e"), text("CODE no"));
    assert_eq!(problem("return redis.error_reply('MINE x')"), "MINE x");
    assert_eq!(problem("return redis.error_reply('-MINE x')"), "MINE x");
    assert!(problem("return nil + 1").contains("user_script:1"));
    assert!(problem("return return").contains("Error compiling script"));
    for words in ["{}", "'x', nil", "'x', nil, 'y'"] {
        assert!(problem(&format!("return redis.call({words})")).contains("must be strings or integers"));
    }
    for (script, error) in [
        ("redis.call()", "at least one argument"),
        ("redis.sha1hex()", "wrong number of arguments"),
        ("redis.call = 1", "Attempt to modify a readonly table"),
        ("setmetatable(_G, {})", "Attempt to modify a readonly table"),
    ] {
        assert!(problem(script).contains(error), "{script}");
    }
    let missing = "user_script:2: Script attempted to access nonexistent global variable 'x'";
    assert!(problem("local y = redis.x\nreturn x").contains(missing));
}

#[test]
fn scripts_reach_nothing_outside_and_leave_nothing_behind() {
    for text in [
        "x = 1",
        "return x",
        "string.rep = 1",
        "rawset(string, 'rep', 1)",
        "return os.time()",
        "return io",
        "getmetatable('').__index.rep = 1",
        "setmetatable(redis, {})",
        "local texts = {'y = 1'} return load(function() return table.remove(texts) end)()",
        "local _, library = pairs(bit) library.band = 1",
        "cmsgpack.pack = 1",
        "return loadstring('y = 1')()",
        "rawset(_G, 'x', 1)",
        "rawget(_G, 'string').rep = 1",
        "rawget(_G, '_G').x = 1",
        "for _, value in next, _G do if type(value) == 'table' and value.rep then value.rep = 1 end end",
        "return coroutine",
        "_G.KEYS = 1",
        "table.insert(string, 1)",
        "table.insert(_G, 1, 1)",
        "table.remove(redis)",
        "table.sort(KEYS, 1, table.sort(cjson))",
    ] {
        problem(text);
    }
    assert_eq!(eval(r"return {loadstring('\27Lua')}"), Value::Array(Vec::new()));
    assert_eq!(eval("return ('ab'):rep(2)"), text("abab"));
}

#[test]
fn a_script_that_takes_too_long_or_too_much_ends() {
    for text in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() end) end",
        // Calls each of which takes long.
        "local s = ('a'):rep(1000) for i = 1, 1e9 do local x = s:rep(10000) end",
        "for i = 1, 1e9 do redis.sha1hex(('a'):rep(1000000)) end",
        "return string.find(('a'):rep(40), ('a-'):rep(30) .. 'b')",
        "return string.find(('a'):rep(100000), 'a*a*a*a*b')",
        "return string.gsub(('a'):rep(100000), 'a*a*a*a*b', '')",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1e5 do t[i] = s end table.sort(t)",
        // Small tables that stand for much.
        "local t = {1} for i = 1, 15 do t = {t, t, t, t, t, t} end return cmsgpack.pack(t)",
        "local t = {1} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
        "local t = {1} for i = 1, 40 do t = {t, t} end return t",
        "cjson.encode_sparse_array(false, 0) return cjson.encode({[1e15] = 1})",
    ] {
        assert!(problem(text).contains("too long"), "{text}");
    }
    // More than the stack has.
    assert!(problem("return {unpack({}, 0, 2147483647)}").contains("too many results"));
    assert!(problem("return {unpack({}, -2147483648, 2147483648)}").contains("too many results"));
    assert!(problem("return string.find(('a'):rep(40000), ('a?'):rep(40000))").contains("too complex"));
    for place in ["-2147483648", "'-2147483648'", "2^31", "2^32 + 2^31 + 0.5"] {
        assert!(problem(&format!("table.insert({{}}, {place}, 1)")).contains("out of bounds"), "{place}");
    }
    // One text, many times.
    assert!(
        problem("local s = ('x'):rep(1e6) local t = {} for i = 1, 100 do t[i] = s end return t")
            .contains("too long")
    );
    assert!(problem("return ('x'):rep(100000000)").contains("memory"));
    let many = "local s, t = ('x'):rep(1e6), {} for i = 1, 7000 do t[i] = s end";
    for text in [
        format!("{many} return redis.call(unpack(t))"),
        format!("{many} return cjson.encode(t)"),
        format!("{many} return cmsgpack.pack(t)"),
        format!("{many} return struct.pack(('s'):rep(7000), unpack(t))"),
        "return cjson.decode('[' .. ('[],'):rep(3e6) .. '0]')".into(),
    ] {
        let answer = problem(&text);
        assert!(answer.contains("memory") || answer.contains("too long"), "{text}: {answer}");
    }
    problem("local t = {} while true do t[#t + 1] = ('x'):rep(10000) .. #t end");
    assert_eq!(eval("return 1"), Value::Integer(1));
}

#[test]
fn a_script_cannot_catch_the_end_of_its_memory() {
    let fill = "local t = {} local function fill() while true do t[#t + 1] = ('x'):rep(1e4) .. #t end end";
    for catch in [
        "pcall(fill)",
        "pcall(pcall, fill) t = nil collectgarbage()",
        "xpcall(fill, function() redis.call('x') end)",
        "xpcall(error, fill)",
        "pcall(string.rep, 'x', 1e9)",
        "pcall(cjson.decode, '[' .. ('[],'):rep(1e5) .. '0]')",
        "loadstring('return {' .. ('function() end,'):rep(1e4) .. '}')",
    ] {
        let text = format!("{fill} {catch} redis.call('x') return 1");
        let script = Scripts::default().load(text.as_bytes(), false).unwrap();
        MACHINE.set(None);
        let limits = Limits { time: Duration::from_secs(60), memory_bytes: 1 << 20 };
        let mut call_count = 0;
        let answer = run(&script, (&[], &[]), limits, &mut |_, _| {
            call_count += 1;
            Response::Ok
        });
        assert_eq!((answer, call_count), (Err(Stop::OutOfMemory), 0), "{catch}");
        assert_eq!(eval("return pcall(type, 1)"), Value::Integer(1), "the next script runs");
    }
    assert_eq!(problem("error('not enough memory', 0)"), "ERR not enough memory");
}

/// `make valgrind` runs this, to find what an error leaks or leaves dangling.
#[test]
fn memory_may_end_at_each_allocation() {
    for text in [
        "return redis.call('x', KEYS[1], 3.5, ARGV[1])",
        "redis.setresp(3) return {redis.pcall('fail'), redis.call('ok'), {map = {a = {set = {b = true}}}}}",
        r#"return cjson.encode(cjson.decode('[1, "two\\n", {"three": [null, true]}]'))"#,
        "return {cmsgpack.unpack(cmsgpack.pack({1, 'two', {three = 3.5}}, 'four'))}",
        "return {struct.unpack('>Hs', struct.pack('>Hs', 7, 'text')), bit.tohex(255), redis.sha1hex('a')}",
        "return {('one two'):gsub('(%a+)', function(word) return word:upper() .. redis.call('x')[1] end)}",
        "local t = {} for word in ('c b a'):gmatch('%a') do t[#t + 1] = word end table.sort(t) return t",
        "return select(2, pcall(cjson.decode, '[1, {'))",
    ] {
        let (script, wanted) = (Scripts::default().load(text.as_bytes(), false).unwrap(), eval(text));
        let mut refused_count = 0;
        // No object of Lua has fewer than 16 bytes, so each allocation is once the first that finds no room.
        for room in (0..).step_by(16) {
            assert_eq!(eval("collectgarbage() collectgarbage() return 1"), Value::Integer(1));
            let used = MACHINE.with_borrow_mut(|machine| {
                let machine = machine.as_mut().unwrap();
                machine.compiled = Compiled::default();
                machine.state.used_bytes()
            });
            match eval_within(&script, Limits { time: Duration::from_secs(60), memory_bytes: used + room }) {
                answer if answer == wanted => break,
                answer => assert_eq!(answer, Value::Error("memory".into()), "{text}"),
            }
            refused_count += 1;
        }
        assert!(refused_count > 20, "{text}: {refused_count}");
    }
}

/// The functions that use patterns are our own: they do what those of Lua do, with texts and patterns by chance.
#[test]
fn patterns_mean_what_they_mean_in_lua() {
    let probe = include_str!("patterns.lua");
    let set_up = |frame: &Frame| frame.push_chunk("return loadstring(...)()", c"=native");
    let (mut compared, mut native) = (0, State::new(|_| Ok(()), LOOK_EVERY, set_up).unwrap());
    for seed in 1..=60 {
        let text = format!("local seed = {}\n{probe}", seed * 7_919);
        let wanted = native.enter(MEMORY_MAX, &mut |_, _| Response::Null, |frame| {
            frame.push_argument(0)?;
            frame.push(LuaValue::String(text.as_bytes()))?;
            frame.call(1, 1)?;
            frame.pop(|value| answer_of(value, Protocol::V2).map(Option::unwrap))
        });
        let Ok(Value::Bulk(wanted)) = wanted else { panic!("{wanted:?}") };
        let wanted = String::from_utf8(wanted).unwrap();
        let Value::Bulk(found) = eval(&text) else { panic!("{:?}", eval(&text)) };
        let found = String::from_utf8_lossy(&found).into_owned();
        for (wanted, found) in wanted.lines().zip(found.lines()) {
            assert_eq!(wanted, found, "seed {seed}");
            compared += usize::from(!wanted.ends_with("| error"));
        }
        assert_eq!(wanted.lines().count(), found.lines().count());
    }
    assert!(compared > 5_000, "{compared}");
}

#[test]
fn a_script_whose_time_ends_after_its_last_line_does_not_answer_with_success() {
    let script = Scripts::default().load(b"return 1", false).unwrap();
    check(&script).unwrap();
    let limits = Limits { time: Duration::ZERO, memory_bytes: MEMORY_MAX };
    assert_eq!(run(&script, (&[], &[]), limits, &mut |_, _| Response::Ok), Err(Stop::TooLong));
    assert!(
        MACHINE.with_borrow(|machine| machine.as_ref().is_some_and(|it| it.compiled.numbers.len() == 1)),
        "the state is kept"
    );
}

#[test]
fn a_long_text_is_compiled_or_built_only_with_more_time_than_a_data_thread_has() {
    for text in ["return loadstring('return 1' .. (' '):rep(70000))()", "return #('x'):rep(2e6) / 2e6"] {
        let script = Scripts::default().load(text.as_bytes(), false).unwrap();
        let within = |ms| {
            let limits = Limits { time: Duration::from_millis(ms), memory_bytes: MEMORY_MAX };
            run(&script, (&[], &[]), limits, &mut |_, _| Response::Ok)
        };
        assert_eq!([5_000, 5].map(within), [Ok(Value::Integer(1)), Err(Stop::TooLong)]);
    }
}
