//! Builds PUC Lua 5.1 from the crate `lua-src`, with two changes to its table of strings.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// Texts of `lstring.c`, each with what replaces it.
const PATCHES: [(&str, &str); 2] = [
    // As in Redis, a hash covers all bytes. With at most 32 of them, jobs that differ only in a number
    // collide, and a script that reads many takes quadratic time.
    ("size_t step = (l>>5)+1;", "size_t step = 1;"),
    // Keys tend to have one length, so their hashes tell them apart sooner.
    ("if (ts->tsv.len == l &&", "if (ts->tsv.hash == h && ts->tsv.len == l &&"),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo has set no OUT_DIR")?);
    let opt_level = env::var("OPT_LEVEL")?.replace('0', "1");
    let mut objects = compile_stock(&out.join("stock"), &opt_level)?;

    let at = objects.iter().position(|object| object.to_string_lossy().ends_with("lstring.o"));
    let source =
        source_of(&objects.remove(at.ok_or("cannot patch Lua: lua-src has compiled no lstring.c")?))?;
    let mut text = fs::read_to_string(&source)?;
    for (stock, patched) in PATCHES {
        if text.matches(stock).count() != 1 {
            return Err(format!("cannot patch Lua: {} must have `{stock}` once", source.display()).into());
        }
        text = text.replace(stock, patched);
    }
    fs::write(out.join("lstring.c"), text)?;

    cc::Build::new()
        .file(out.join("lstring.c"))
        .include(source.with_file_name(""))
        .objects(objects)
        .opt_level_str(&opt_level)
        .warnings(false)
        // `mlua-sys` follows this library on the linker's command line, so the linker cannot know yet what is needed.
        .link_lib_modifier("+whole-archive")
        .try_compile("lua")?;
    Ok(())
}

/// Returns the object files, sorted. Each has a dependency file beside it.
#[expect(unsafe_code, reason = "lua-src takes compiler flags only from the environment")]
fn compile_stock(folder: &Path, opt_level: &str) -> Result<Vec<PathBuf>, Box<dyn std::error::Error>> {
    let mut flags = env::var_os("CFLAGS").unwrap_or_default();
    flags.push(" -MMD");
    // SAFETY: this process has no other thread yet.
    unsafe { env::set_var("CFLAGS", flags) };
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    let built = lua_src::Build::new().out_dir(folder).opt_level(opt_level).try_build(lua_src::Lua51)?;
    let files = fs::read_dir(built.lib_dir())?.map(|entry| entry.map(|entry| entry.path()));
    let mut objects = files.collect::<Result<Vec<_>, _>>()?;
    objects.retain(|file| file.extension().is_some_and(|extension| extension == "o"));
    objects.sort();
    Ok(objects)
}

/// `lua-src` does not say where its sources are, but the compiler's dependency file does, in the syntax of `make`.
fn source_of(object: &Path) -> Result<PathBuf, String> {
    let file = object.with_extension("d");
    let failed = |why: &str| format!("cannot patch Lua: the compiler's {} {why}", file.display());
    let rule = fs::read_to_string(&file).map_err(|error| failed(&format!("cannot be read: {error}")))?;
    let rule = rule.replace("\\ ", "\0").replace("\\#", "#").replace("$$", "$");
    let source = rule.split_ascii_whitespace().find(|word| word.ends_with(".c"));
    Ok(source.ok_or_else(|| failed("names no source"))?.replace('\0', " ").into())
}
