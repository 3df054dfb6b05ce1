//! Builds `wasm/npm/dist`: the modules for browsers, workers and Node, and the bindings that load them.
//!
//! The same steps as wasm-pack's, with the tool of the very version that Cargo.lock pins and without installing any:
//! `make test` and the page use this, `make npm` uses wasm-pack.

use kvorum_xtask::generate_bindings;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::SystemTime;

/// The crates that become modules, the names of their bindings, and their files.
const MODULES: &[(&str, &str, &str)] =
    &[("kvorum-wasm", "kvorum_wasm", "kvorum.wasm"), ("kvorum-store", "kvorum_store", "store.wasm")];
const TARGET: &str = "wasm32-unknown-unknown";
const PASSES: &str = include_str!("../../wasm-opt.txt");
const USAGE: &str = "usage: cargo run -p kvorum-xtask -- bindgen [--dev] [--no-opt] [--names] [MODULE…]

  MODULE     kvorum.wasm or store.wasm; both if none is named
  --dev      the everyday profile, without wasm-opt: several times as large, and built in a fraction of the time
  --no-opt   leave out wasm-opt: larger, and built sooner
  --names    keep the names of functions, to see what takes the room";

struct Wishes {
    profile: &'static str,
    is_optimized: bool,
    keeps_names: bool,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let ["bindgen", flags @ ..] = &words[..] else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let is_module = |word: &&str| MODULES.iter().any(|(_, _, file)| file == word);
    let is_known = |word: &&str| ["--dev", "--no-opt", "--names"].contains(word) || is_module(word);
    if let Some(unknown) = flags.iter().find(|word| !is_known(word)) {
        eprintln!("`{unknown}` is no flag and no module\n{USAGE}");
        return ExitCode::from(2);
    }
    let is_dev = flags.contains(&"--dev");
    let wishes = Wishes {
        profile: if is_dev { "wasm-dev" } else { "wasm-release" },
        is_optimized: !is_dev && !flags.contains(&"--no-opt"),
        keeps_names: flags.contains(&"--names"),
    };
    let wants_all = !flags.iter().any(is_module);
    for module in MODULES.iter().filter(|(_, _, file)| wants_all || flags.contains(file)) {
        match bindgen(*module, &wishes) {
            Ok(line) => eprintln!("{line}"),
            Err(problem) => {
                eprintln!("xtask: {problem}");
                return ExitCode::FAILURE;
            }
        }
    }
    ExitCode::SUCCESS
}

fn bindgen((package, name, file): (&str, &str, &str), wishes: &Wishes) -> Result<String, String> {
    let root = root()?;
    let built = build(&root, package, wishes.profile)?;
    let dist = root.join("wasm/npm/dist");
    let module = dist.join(file);
    let stamp = dist.join(format!("{name}.built-from"));
    let optimizer = if wishes.is_optimized { optimizer(&root) } else { None };
    let recipe = recipe(&built, optimizer.as_deref(), wishes)?;
    if module.exists() && std::fs::read_to_string(&stamp).is_ok_and(|known| known == recipe) {
        return Ok(format!("{} is up to date", module.display()));
    }
    // Without it, a module that is left half done is not taken for the one that the stamp describes.
    let _ = std::fs::remove_file(&stamp);
    std::fs::create_dir_all(&dist).map_err(|error| format!("cannot make {}: {error}", dist.display()))?;
    generate_bindings(&built, &dist, wishes.keeps_names)?;
    rename(&dist.join(format!("{name}_bg.wasm")), &module)?;
    let how = match &optimizer {
        Some(tool) => {
            optimize(tool, &module, wishes)?;
            "optimized"
        }
        None if wishes.is_optimized => {
            "not optimized: no wasm-opt here; `tests/tools/need.sh npm-package` brings it"
        }
        None => "not optimized",
    };
    std::fs::write(&stamp, recipe).map_err(|error| format!("cannot write {}: {error}", stamp.display()))?;
    let bytes = std::fs::metadata(&module).map_or(0, |meta| meta.len());
    Ok(format!("{}: {bytes} bytes, {how}", module.display()))
}

fn root() -> Result<PathBuf, String> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = here.ancestors().nth(2).ok_or("xtask does not lie in wasm/xtask")?;
    Ok(root.to_path_buf())
}

/// Lets cargo build a module, and says where it lies.
fn build(root: &Path, package: &str, profile: &str) -> Result<PathBuf, String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.current_dir(root).args(["build", "--locked", "-p", package, "--lib"]);
    command.args(["--target", TARGET, "--profile", profile]);
    run(&mut command)?;
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or(root.join("target"), PathBuf::from);
    Ok(target.join(TARGET).join(profile).join(format!("{}.wasm", package.replace('-', "_"))))
}

/// What the output depends on: as long as it stays the same, there is nothing to do.
fn recipe(built: &Path, optimizer: Option<&Path>, wishes: &Wishes) -> Result<String, String> {
    let meta =
        std::fs::metadata(built).map_err(|error| format!("cargo built no {}: {error}", built.display()))?;
    let since = meta.modified().unwrap_or(SystemTime::UNIX_EPOCH).duration_since(SystemTime::UNIX_EPOCH);
    let nanos = since.map_or(0, |since| since.as_nanos());
    let (has_optimizer, names) = (optimizer.is_some(), wishes.keeps_names);
    Ok(format!("{nanos} {} optimizer={has_optimizer} names={names}\n", meta.len()))
}

/// The wasm-opt of the package's development tools, or one on the path.
fn optimizer(root: &Path) -> Option<PathBuf> {
    let own = root.join("wasm/npm/node_modules/.bin/wasm-opt");
    if own.exists() {
        return Some(own);
    }
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join("wasm-opt")).find(|tool| tool.is_file())
}

fn optimize(tool: &Path, module: &Path, wishes: &Wishes) -> Result<(), String> {
    let smaller = module.with_extension("opt.wasm");
    let mut command = Command::new(tool);
    command.args(PASSES.lines().filter(|line| line.starts_with('-')).flat_map(str::split_whitespace));
    command.arg(if wishes.keeps_names { "-g" } else { "--strip-debug" }).arg(module).arg("-o").arg(&smaller);
    run(&mut command)?;
    rename(&smaller, module)
}

fn rename(from: &Path, to: &Path) -> Result<(), String> {
    std::fs::rename(from, to)
        .map_err(|error| format!("cannot move {} to {}: {error}", from.display(), to.display()))
}

fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let status = command.status().map_err(|error| format!("cannot start {name}: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("{name} ended with {status}")) }
}
