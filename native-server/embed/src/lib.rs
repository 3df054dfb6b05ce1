//! Builds the web page into the server's binary.
//!
//! This is a macro for `main.rs` and not a build script, because cargo compiles the whole package again whenever its
//! build script runs. The compiler records the files that the macro includes, so a changed or removed page only links
//! the binary again. It cannot record a page that is missing: `make web` touches `main.rs` for that case.

use proc_macro::TokenStream;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The files in `web/dist` as a `&[(&str, &[u8])]` of paths and bytes, sorted by path. Empty if there is no page.
#[proc_macro]
pub fn page(_: TokenStream) -> TokenStream {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../web/dist");
    let code = match files_of_page(&folder) {
        Ok(files) => {
            let entries = files.iter().map(|(name, file)| format!("({name:?}, include_bytes!({file:?})),"));
            format!("&[{}]", entries.collect::<String>())
        }
        Err(error) => format!("compile_error!({:?})", format!("cannot read {}: {error}", folder.display())),
    };
    code.parse().expect("debug output of strings and paths is a string literal")
}

/// Each file's path in a URL, and where it lies. A folder without `index.html` is no page.
fn files_of_page(folder: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let mut files = Vec::new();
    if folder.join("index.html").is_file() {
        collect(&folder.canonicalize()?, "", &mut files)?;
    }
    // By name as text, not as a path: that is how they are looked up.
    files.sort();
    Ok(files)
}

fn collect(folder: &Path, prefix: &str, files: &mut Vec<(String, PathBuf)>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (name, path) = (format!("{prefix}{}", entry.file_name().display()), entry.path());
        if path.is_dir() {
            collect(&path, &format!("{name}/"), files)?;
        } else {
            files.push((name, path));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_are_in_the_order_they_are_looked_up_in() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let folder = folder.path();
        fs::create_dir(folder.join("assets"))?;
        for name in ["assets/a.js", "assets-list.txt"] {
            fs::write(folder.join(name), "")?;
        }
        assert_eq!(files_of_page(folder)?, []);
        fs::write(folder.join("index.html"), "")?;
        let names: Vec<String> = files_of_page(folder)?.into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["assets-list.txt", "assets/a.js", "index.html"]);
        Ok(())
    }
}
