//! The structure of the Rust code: imports inside a folder point one way, process tests do not import each other, and a type's
//! methods stay together.
//!
//! The checks read text that rustfmt has formatted. They follow no re-export and expand no macro.

use super::{code_lines, fail, files, is_test_file, read};
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

/// The folders whose files and subfolders import each other in one direction.
const FOLDERS: &[Folder] = &[
    Folder::new(
        "core/src/control",
        "config output outbox durable_state detection consensus planning recovery input snapshot spread",
    )
    .routers("decision"),
    Folder::new(
        "core/src/data",
        "catch_up client relay throttle kept io pending timers timing store transport activity context calls \
         blocked inspect gate legacy available journal scan replica repair gc copier parts shard",
    ),
    Folder::new("core/src/data/copier", AS_DECLARED),
    Folder::new("core/src/data/transport", "disk peers contact heartbeat window chunks"),
    Folder::new(
        "core/src/data/journal",
        "paxos schedule clock caller responder handover upkeep execute inbox client rerouting reads listings waiters feed parts",
    ),
    Folder::new(
        "core/src/data/journal/paxos",
        "reply_to owners space acceptor progress proposal term fetches shortage follower \
         fetch_source leader leadership state_machine read_index lag comparison forks vote_transfer roles",
    )
    .banned("crate::value crate::data::calls"),
    Folder::new("core/src/sim", "script verdict options cluster checkers workloads world faults run traffic"),
    Folder::new("core/src/backup", AS_DECLARED),
    Folder::new("core/src/command", AS_DECLARED),
    Folder::new("core/src/command/connection", AS_DECLARED),
    Folder::new("core/src/command/libraries", AS_DECLARED),
    Folder::new("native-server/src", AS_DECLARED),
    Folder::new("native-server/src/host", AS_DECLARED),
    Folder::new("native-server/src/api", AS_DECLARED),
    Folder::new("native-server/src/shared", AS_DECLARED),
    Folder::new("native-server/src/command", AS_DECLARED),
    Folder::new("native-server/src/reactor", AS_DECLARED),
    Folder::new("native-server/src/reactor/node", AS_DECLARED),
    Folder::new("native-server/src/reactor/node/shard", AS_DECLARED),
    Folder::new("native-server/src/reactor/flow", AS_DECLARED),
    Folder::new("native-server/src/reactor/peers", AS_DECLARED),
    Folder::new("native-server/src/reactor/shards", AS_DECLARED),
    Folder::new("native-server/src/reactor/clients", AS_DECLARED),
    Folder::new("native-server/src/reactor/clients/connection", AS_DECLARED),
    Folder::new("native-server/src/reactor/tasks", AS_DECLARED),
    Folder::new("native-server/src/reactor/thread", AS_DECLARED),
    Folder::new("native-server/src/admin", AS_DECLARED),
    Folder::new("native-server/src/admin/http", AS_DECLARED),
    Folder::new("native-server/src/admin/cluster", AS_DECLARED),
    Folder::new("native-server/src/admin/keys", AS_DECLARED),
    Folder::new("native-server/src/admin/observe", AS_DECLARED),
    Folder::new("native-server/src/server", AS_DECLARED),
    Folder::new("native-server/src/cli", AS_DECLARED)
        .routers("completions config")
        .banned("crate::admin crate::reactor"),
];

const PROCESS_TESTS: &str = "tests/tests/processes/";

/// The most files in which a type may have inherent `impl` blocks.
const IMPL_FILE_COUNT_MAX: usize = 2;

/// The types that exceed that: name, defining file, number of files. Lower or remove a row; never add or
/// raise one.
const SPREAD_TYPES: &[(&str, &str, usize)] = &[
    ("Requests", "core/src/control/planning/evolution.rs", 4),
    ("Available", "core/src/data/available/mod.rs", 7),
    ("Context", "core/src/data/context/mod.rs", 9),
    ("Store", "core/src/data/store/mod.rs", 15),
    ("Options", "core/src/sim/options.rs", 4),
    ("Workers", "core/src/sim/workloads/workers.rs", 3),
    ("World", "core/src/sim/world/mod.rs", 10),
    ("Collection", "core/src/value/commands/collection.rs", 4),
    ("Shape", "core/src/value/commands/collection.rs", 3),
    ("Draft", "core/src/value/draft.rs", 7),
    ("Held", "core/src/value/layout.rs", 5),
    ("Cell", "core/src/version/cell.rs", 3),
];

/// Stands for the order of the `mod` lines in the folder's `mod.rs` or `lib.rs`.
const AS_DECLARED: &str = "";

/// The rules for the imports in one folder. Each list is separated by spaces.
struct Folder {
    path: &'static str,
    /// Its files and subfolders, lowest first. Each may import only those before it, and nothing of `mod.rs`.
    layers: &'static str,
    /// The files that count as part of `mod.rs`. They may import every layer, and no layer may import them.
    routers: &'static str,
    /// Paths such as `crate::value` that no file of the folder may mention.
    banned: &'static str,
}

impl Folder {
    const fn new(path: &'static str, layers: &'static str) -> Folder {
        Folder { path, layers, routers: "", banned: "" }
    }

    const fn routers(self, routers: &'static str) -> Folder {
        Folder { routers, ..self }
    }

    const fn banned(self, banned: &'static str) -> Folder {
        Folder { banned, ..self }
    }
}

/// A file of product code.
pub struct Source {
    pub file: String,
    pub text: String,
}

/// A path from the root of a crate. Its first name is the crate's folder.
type ItemPath<'a> = Vec<&'a str>;

/// A word, `::`, `->` or any other single character.
pub struct Token<'a> {
    pub text: &'a str,
    pub line: usize,
    /// The token's indentation, if it is the first of its line.
    indentation: Option<usize>,
}

/// Reads the product's Rust files, without test files and without modules under `#[cfg(test)]`.
pub fn product_sources() -> Vec<Source> {
    let is_product = |file: &String| {
        ["core/", "native-server/", "wasm/"].iter().any(|folder| file.starts_with(folder))
            && file.contains("/src/")
            && file.ends_with(".rs")
    };
    let files = files().into_iter().filter(|file| !is_test_file(file));
    let files = files.map(|file| file.display().to_string()).filter(is_product);
    without_test_modules(files.map(|file| Source { text: read(file.as_ref()), file }).collect())
}

fn without_test_modules(mut sources: Vec<Source>) -> Vec<Source> {
    let mut test_modules = Vec::new();
    for Source { file, text } in &sources {
        let items = text.split("#[cfg(test)]\n").skip(1).filter_map(|rest| rest.lines().next());
        let names = items.filter_map(declared_module);
        test_modules.extend(names.map(|name| format!("{}::{name}::", module_of(file).join("::"))));
    }
    sources.retain(|source| {
        let module = module_of(&source.file).join("::") + "::";
        !test_modules.iter().any(|test_module| module.starts_with(test_module))
    });
    sources
}

/// Returns the name in a line such as `pub mod name;`.
fn declared_module(line: &str) -> Option<&str> {
    line.split_once("mod ")?.1.strip_suffix(';')
}

/// Returns the module that a file or a folder is.
fn module_of(file: &str) -> ItemPath<'_> {
    let (package, inner) = file.split_once("/src").expect("product code lies under src");
    let mut module = vec![package];
    module.extend(inner.trim_end_matches(".rs").split('/').skip(1));
    if module.ends_with(&["mod"]) || matches!(inner, "/lib.rs" | "/main.rs") {
        module.pop();
    }
    module
}

fn is_word_character(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

pub fn tokens(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    for (line, code) in code_lines(text) {
        let mut rest = code.trim_start();
        let mut indentation = Some(code.len() - rest.len());
        while let Some(first) = rest.chars().next() {
            let length = match rest.find(|c| !is_word_character(c)).unwrap_or(rest.len()) {
                0 if rest.starts_with("::") || rest.starts_with("->") => 2,
                0 => first.len_utf8(),
                length => length,
            };
            tokens.push(Token { text: &rest[..length], line, indentation: indentation.take() });
            rest = rest[length..].trim_start();
        }
    }
    tokens
}

pub fn text_at<'a>(tokens: &[Token<'a>], at: usize) -> &'a str {
    tokens.get(at).map_or("", |token| token.text)
}

/// Finds the paths in a file that begin with `crate`, `super` or `self`, in a `use` or inline. Returns each
/// with its line. A glob counts as the module that it opens.
fn paths(source: &Source) -> Vec<(usize, ItemPath<'_>)> {
    let tokens = tokens(&source.text);
    let (mut module, mut found, mut at) = (module_of(&source.file), Vec::new(), 0);
    // The indentation of each `mod name {` that is open.
    let mut inline_modules = Vec::new();
    while let Some(token) = tokens.get(at) {
        let (before, after) = (text_at(&tokens, at.wrapping_sub(1)), text_at(&tokens, at + 1));
        let is_root = matches!(token.text, "crate" | "super" | "self") && (after == "::" || before == "use");
        // `pub(in path)` imports nothing.
        let is_visibility = before == "in" && text_at(&tokens, at.wrapping_sub(2)) == "(";
        if is_root && !is_visibility {
            read_path_tree(&tokens, &mut at, module.clone(), &mut found);
            continue;
        }
        if token.text == "mod" && text_at(&tokens, at + 2) == "{" && text_at(&tokens, at + 3) != "}" {
            inline_modules.extend(tokens[..=at].iter().rev().find_map(|token| token.indentation));
            module.push(after);
        } else if token.text == "}" && inline_modules.pop_if(|it| Some(*it) == token.indentation).is_some() {
            module.pop();
        }
        at += 1;
    }
    found
}

/// Reads `a::b` or `a::{b, c::{d, e}}` at `at`, relative to `path`, and moves `at` behind it.
fn read_path_tree<'a>(
    tokens: &[Token<'a>],
    at: &mut usize,
    mut path: ItemPath<'a>,
    found: &mut Vec<(usize, ItemPath<'a>)>,
) {
    let line = tokens[*at].line;
    loop {
        let word = text_at(tokens, *at);
        *at += 1;
        match word {
            "{" => {
                while !matches!(text_at(tokens, *at), "}" | "") {
                    match text_at(tokens, *at) {
                        "," => *at += 1,
                        "as" => *at += 2,
                        _ => read_path_tree(tokens, at, path.clone(), found),
                    }
                }
                *at += 1;
                return;
            }
            "crate" => path.truncate(1),
            "super" => path.truncate(path.len().max(2) - 1),
            name if name != "self" && name.starts_with(is_word_character) => path.push(name),
            _ => {}
        }
        if text_at(tokens, *at) != "::" {
            return found.push((line, path));
        }
        *at += 1;
    }
}

fn layer_problems(folder: &Folder, sources: &[Source]) -> Vec<String> {
    let (name, home) = (folder.path, module_of(folder.path));
    let sources: Vec<_> =
        sources.iter().filter(|source| module_of(&source.file).starts_with(&home)).collect();
    let part_of = |source: &'_ Source| module_of(&source.file).get(home.len()).map(|part| part.to_string());
    let routers: Vec<&str> = folder.routers.split_whitespace().collect();
    let layers: Vec<&str> = if folder.layers == AS_DECLARED {
        let lists = sources.iter().filter(|source| part_of(source).is_none());
        let lines = lists.flat_map(|list| code_lines(&list.text));
        lines.filter_map(|(_, line)| declared_module(line)).filter(|name| !routers.contains(name)).collect()
    } else {
        folder.layers.split_whitespace().collect()
    };
    let rank = |part: &str| layers.iter().position(|layer| *layer == part);
    let mut problems = Vec::new();
    if sources.is_empty() {
        problems.push(format!("{name}: there is no such folder: correct its row in FOLDERS"));
    }
    for part in layers.iter().chain(&routers) {
        if !sources.iter().any(|source| part_of(source).as_deref() == Some(part)) {
            problems.push(format!("{name}: there is no `{part}`: remove it from the row in FOLDERS"));
        }
    }
    for source in sources {
        let file = &source.file;
        let part = part_of(source).filter(|part| !routers.contains(&part.as_str()));
        if let Some(part) = part.as_ref().filter(|part| rank(part).is_none()) {
            problems.push(format!("{file}: `{part}` is in no layer: give it a place in the row of {name}"));
            continue;
        }
        for (line, path) in paths(source) {
            for banned in folder.banned.split_whitespace() {
                if path[1..].starts_with(&banned.split("::").skip(1).collect::<Vec<_>>()) {
                    problems.push(format!("{file}:{line}: {name} must not know `{banned}`: pass a value in"));
                }
            }
            let Some(part) = &part else { continue };
            if home.starts_with(&path) {
                problems
                    .push(format!("{file}:{line}: this opens all of {name}: import each layer by its name"));
            } else if let Some([target, ..]) = path.strip_prefix(&home[..])
                && rank(target).is_none_or(|target| Some(target) > rank(part))
            {
                problems.push(format!(
                    "{file}:{line}: `{part}` imports `{target}`, which is no earlier layer of {name}: import \
                     it from the layer that defines it, move the shared part down, or pass a value in"
                ));
            }
        }
    }
    problems
}

/// Finds where a file of the process tests imports from another test file. It may use its own submodules.
fn test_import_problems(file: &str, text: &str) -> Vec<String> {
    // The suite is a crate of its own.
    let source = Source { file: file.replace(PROCESS_TESTS, "processes/src/"), text: text.into() };
    let own = module_of(&source.file);
    let foreign = paths(&source).into_iter().filter(|(_, path)| path.get(1) != own.get(1));
    foreign
        .map(|(line, _)| {
            format!("{file}:{line}: this imports another test file: move what they share to tests/src")
        })
        .collect()
}

/// Moves `at` behind the angle brackets that open there, if any do.
fn skip_generics(tokens: &[Token<'_>], at: &mut usize) {
    let mut depth = 0;
    while depth > 0 || text_at(tokens, *at) == "<" {
        match text_at(tokens, *at) {
            "<" => depth += 1,
            ">" => depth -= 1,
            "" => return,
            _ => {}
        }
        *at += 1;
    }
}

/// Returns the names of the types for which a file has inherent `impl` blocks.
fn implemented_types<'a>(tokens: &[Token<'a>]) -> Vec<&'a str> {
    let mut names = Vec::new();
    for start in
        (0..tokens.len()).filter(|at| tokens[*at].text == "impl" && tokens[*at].indentation.is_some())
    {
        let mut at = start + 1;
        skip_generics(tokens, &mut at);
        while text_at(tokens, at) == "dyn" || text_at(tokens, at + 1) == "::" {
            at += if text_at(tokens, at) == "dyn" { 1 } else { 2 };
        }
        let name = text_at(tokens, at);
        at += 1;
        skip_generics(tokens, &mut at);
        // The `impl` of a trait has `for` here.
        if matches!(text_at(tokens, at), "{" | "where") {
            names.push(name);
        }
    }
    names
}

/// Returns the files with inherent `impl` blocks for each type, by the type's name and defining file.
fn impl_files(sources: &[Source]) -> BTreeMap<(&str, &str), BTreeSet<&str>> {
    let all_tokens: Vec<_> = sources.iter().map(|source| tokens(&source.text)).collect();
    let mut definitions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (source, tokens) in sources.iter().zip(&all_tokens) {
        for pair in tokens.windows(2).filter(|pair| matches!(pair[0].text, "struct" | "enum" | "trait")) {
            definitions.entry(pair[1].text).or_default().push(&source.file);
        }
    }
    let mut types: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (source, tokens) in sources.iter().zip(&all_tokens) {
        let (module, paths) = (module_of(&source.file), paths(source));
        for name in implemented_types(tokens) {
            let candidates = definitions.get(name).map_or(&[][..], Vec::as_slice);
            // The search begins in the module from which the file imports the name, or else in its own.
            let imported = paths.iter().find_map(|(_, path)| path.strip_suffix(&[name]));
            let start = imported.filter(|_| !candidates.contains(&source.file.as_str())).unwrap_or(&module);
            let distance = |file: &&str| {
                let other = module_of(file);
                let shared = start.iter().zip(&other).take_while(|(a, b)| a == b).count();
                (start.len() - shared, other.len() - shared)
            };
            let in_crate = candidates.iter().copied().filter(|file| module_of(file)[0] == module[0]);
            // A type that a macro defines is known by its crate.
            let definition = in_crate.min_by_key(distance).unwrap_or(module[0]);
            types.entry((name, definition)).or_default().insert(source.file.as_str());
        }
    }
    types
}

fn impl_problems(sources: &[Source], exceptions: &[(&str, &str, usize)]) -> Vec<String> {
    let types = impl_files(sources);
    let mut problems = Vec::new();
    for (&(name, definition), files) in &types {
        let exception = exceptions.iter().find(|row| (row.0, row.1) == (name, definition));
        let (count, allowed) = (files.len(), exception.map_or(IMPL_FILE_COUNT_MAX, |row| row.2));
        if count > allowed {
            problems.push(format!(
                "{definition}: `impl {name}` stands in {count} files, and {allowed} are allowed: give the new \
                 methods a type with its own state, or put them into one of the other files: {files:?}"
            ));
        }
    }
    for &(name, definition, allowed) in exceptions {
        let count = types.get(&(name, definition)).map_or(0, BTreeSet::len);
        let fact = format!("{definition}: `impl {name}` stands in {count} files");
        if count <= IMPL_FILE_COUNT_MAX {
            problems
                .push(format!("{fact}: remove its row from SPREAD_TYPES, or correct the path if it moved"));
        } else if count < allowed {
            problems.push(format!("{fact}: lower its number in SPREAD_TYPES to {count}"));
        }
    }
    problems
}

#[test]
fn the_layers_of_a_folder_import_only_earlier_ones() {
    let sources = product_sources();
    fail(&FOLDERS.iter().flat_map(|folder| layer_problems(folder, &sources)).collect::<Vec<_>>());
}

#[test]
fn the_methods_of_a_type_stand_in_at_most_two_files() {
    fail(&impl_problems(&product_sources(), SPREAD_TYPES));
}

#[test]
fn the_converters_of_old_formats_get_no_new_users() {
    let uses = |source: &&Source| {
        paths(source).iter().any(|(_, path)| path.starts_with(&["core", "data", "legacy"]))
    };
    let sources = product_sources();
    let files = sources.iter().filter(uses).filter_map(|source| source.file.strip_prefix("core/src/data/"));
    let users: BTreeSet<&str> = files.filter(|file| !file.starts_with("legacy/")).collect();
    let known = "journal/mod.rs journal/parts.rs journal/paxos/leader.rs journal/paxos/roles.rs journal/paxos/term.rs replica.rs";
    assert_eq!(users, known.split(' ').collect(), "only today's drivers may use `data/legacy`");
}

#[test]
fn process_tests_do_not_import_each_other() {
    let files = files().into_iter().map(|file| file.display().to_string());
    let files = files.filter(|file| file.starts_with(PROCESS_TESTS) && file.ends_with(".rs"));
    fail(&files.flat_map(|file| test_import_problems(&file, &read(file.as_ref()))).collect::<Vec<_>>());
}

#[test]
fn an_import_from_another_process_test_is_found() {
    let problems = |file, text| test_import_problems(&format!("{PROCESS_TESTS}{file}"), text);
    for (file, text) in [
        ("a.rs", "use crate::b::fill;"),
        ("a.rs", "use super::b;"),
        ("a.rs", "let value = crate::b::noise(1);"),
        ("a.rs", "use crate::*;"),
        ("a/x.rs", "use super::super::b::fill;"),
    ] {
        assert_one_problem(&problems(file, text), "imports another test file");
    }
    fail(&problems("a/x.rs", "use super::{start, y::Y};\nuse crate::a::z;\nuse kvorum_tests::keys::set;"));
}

/// Makes up files under `core/src`.
pub fn made_up(files: &[(&str, &str)]) -> Vec<Source> {
    let source =
        |(file, text): &(&str, &str)| Source { file: format!("core/src/{file}"), text: text.to_string() };
    without_test_modules(files.iter().map(source).collect())
}

/// Checks a made-up folder in which `file` has that text.
fn layer_problems_with(file: &str, text: &str) -> Vec<String> {
    let folder = Folder::new("core/src/a", "low mid high").routers("route").banned("crate::value");
    let files = [("a/low.rs", ""), ("a/mid/mod.rs", ""), ("a/high.rs", ""), ("a/route.rs", ""), (file, text)];
    layer_problems(&folder, &made_up(&files))
}

#[track_caller]
pub fn assert_one_problem(problems: &[String], words: &str) {
    assert_matches!(problems, [problem] if problem.contains(words), "expected `{words}` in {problems:?}");
}

#[test]
fn an_upward_import_is_found_in_each_spelling() {
    for (file, text, words) in [
        ("a/low.rs", "use super::high::X;", "`low` imports `high`"),
        ("a/mid/mod.rs", "pub use super::high;", "`mid` imports `high`"),
        ("a/mid/x.rs", "use super::super::high::X;", "`mid` imports `high`"),
        ("a/mid/x.rs", "use crate::a::high::X;", "`mid` imports `high`"),
        ("a/mid/x.rs", "use crate::{b::Y, a::{low::Z as W, high::X}};", "`mid` imports `high`"),
        ("a/mid/mod.rs", "use super::{\n    low::{A, B},\n    high,\n};", "mod.rs:3: `mid` imports `high`"),
        ("a/low.rs", "let x = 1 + super::high::f::<u8>();", "`low` imports `high`"),
        ("a/low.rs", "for x in super::high::ALL {}", "`low` imports `high`"),
        ("a/low.rs", "mod inner {\n    use super::super::high::X;\n}", "`low` imports `high`"),
        ("a/low.rs", "mod inner {\n    use super::X;\n}\nuse super::high::X;", "low.rs:4: `low` imports"),
        ("a/high.rs", "impl super::Router {}", "`high` imports `Router`"),
        ("a/high.rs", "use super::route::X;", "`high` imports `route`"),
        ("a/high.rs", "use super::*;", "opens all of"),
        ("a/high.rs", "use crate::a::{self as all};", "opens all of"),
        ("a/mod.rs", "use crate::value::Draft;", "must not know `crate::value`"),
        ("a/low.rs", "use super::super::{base, value};", "must not know `crate::value`"),
        ("a/new/x.rs", "", "`new` is in no layer"),
    ] {
        assert_one_problem(&layer_problems_with(file, text), words);
    }
}

#[test]
fn downward_imports_routers_comments_and_tests_pass() {
    for (file, text) in [
        ("a/mid/x.rs", "use super::{Y, y::Z};\nuse super::super::low::X;\nuse crate::values::high;"),
        ("a/low.rs", "pub(in crate::a) fn f() {} // See super::high.\n#[cfg(test)]\nuse super::high::X;"),
        ("a/route.rs", "use super::{Router, high::X};"),
    ] {
        fail(&layer_problems_with(file, text));
    }
}

#[test]
fn layers_may_follow_the_order_of_declaration_and_must_exist() {
    let sources = made_up(&[("a/mod.rs", "pub mod y;\nmod x;"), ("a/x.rs", ""), ("a/y.rs", "use super::x;")]);
    assert_one_problem(&layer_problems(&Folder::new("core/src/a", AS_DECLARED), &sources), "`y` imports `x`");
    assert_one_problem(&layer_problems(&Folder::new("core/src/a", "x y z"), &sources), "there is no `z`");
}

/// Checks the real row of a folder of the server, and returns the problems of one made-up file.
fn server_problems_with(folder: &str, file: &str, text: &str) -> Vec<String> {
    let row = FOLDERS.iter().find(|row| row.path == folder).expect("the folder has a row");
    let mut sources = product_sources();
    sources.push(Source { file: format!("{folder}/{file}"), text: text.into() });
    layer_problems(row, &sources)
}

#[test]
fn the_server_imports_downward_and_its_command_line_knows_no_running_node() {
    for (folder, file, text, words) in [
        ("native-server/src", "api/x.rs", "use crate::admin::Hub;", "`api` imports `admin`"),
        ("native-server/src", "loose.rs", "", "`loose` is in no layer"),
        ("native-server/src/admin", "http/x.rs", "use crate::admin::keys::kv;", "`http` imports `keys`"),
        ("native-server/src/cli", "redis/x.rs", "use crate::admin::Hub;", "must not know `crate::admin`"),
        (
            "native-server/src/cli",
            "config/x.rs",
            "use crate::{reactor::Shared};",
            "must not know `crate::reactor`",
        ),
    ] {
        assert_one_problem(&server_problems_with(folder, file, text), words);
    }
}

/// A made-up type with methods in two files.
const TWO_FILES: [(&str, &str); 2] = [
    ("a/mod.rs", "struct Part<T>(T);\nimpl<T> Part<T> {}"),
    ("a/x.rs", "impl Part<u8> {}\nimpl Part<u16> {}"),
];

fn with_two_files(more: &[(&str, &str)]) -> Vec<Source> {
    made_up(&[&TWO_FILES, more].concat())
}

#[test]
fn a_third_file_with_methods_is_found() {
    for text in [
        "impl Part<()> {}",
        "impl super::Part<()> {}",
        "impl<F: Fn() -> Vec<u8>> Part<F> {}",
        "impl<T>\n    Part<T>\nwhere\n    T: for<'a> From<&'a u8>,\n{\n}",
    ] {
        let problems = impl_problems(&with_two_files(&[("a/y.rs", text)]), &[]);
        assert_one_problem(&problems, "core/src/a/mod.rs: `impl Part` stands in 3 files");
    }
    // The import counts, although another type of that name is nearer.
    let far = [("b/mod.rs", "enum Part {}"), ("b/x.rs", "use crate::a::Part;\nimpl Part<()> {}")];
    assert_one_problem(&impl_problems(&with_two_files(&far), &[]), "a/mod.rs: `impl Part` stands in 3");
}

#[test]
fn traits_tests_and_namesakes_do_not_count_as_a_third_file() {
    let sources = with_two_files(&[
        ("a/y.rs", "impl<T> Clone for Part<T> {}\nimpl Part for u8 {}\n#[cfg(test)]\nimpl Part<()> {}"),
        ("a/z.rs", "#[cfg(test)]\npub(crate) mod fixture;"),
        ("a/z/fixture.rs", "impl Part<()> {}"),
        ("b/mod.rs", "enum Part {}\nimpl Part {}"),
        ("b/x.rs", "impl Part {}"),
    ]);
    fail(&impl_problems(&sources, &[]));
}

#[test]
fn an_exception_must_name_the_true_number() {
    let problems =
        |more: &[_], allowed| impl_problems(&with_two_files(more), &[("Part", "core/src/a/mod.rs", allowed)]);
    let more = [("a/y.rs", "impl Part<()> {}"), ("a/z.rs", "impl Part<i8> {}")];
    fail(&problems(&more, 4));
    assert_one_problem(&problems(&more, 3), "in 4 files, and 3 are allowed");
    assert_one_problem(&problems(&more, 5), "lower its number in SPREAD_TYPES to 4");
    assert_one_problem(&problems(&[], 3), "remove its row");
}
