#!/usr/bin/env python3
"""Prints the licences of Kvorum and of the libraries in its static binary. Most of them require that for a binary copy."""
import json
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


def cargo(*args):
    return subprocess.run(["cargo", *args, "--locked"], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def texts_in(folder):
    files = (file for file in sorted(folder.iterdir()) if re.match("licen[sc]e|copying|notice", file.name, re.I))
    return [file.read_text() for file in files if file.is_file()]


def parts():
    """Yields the name and the licence texts of each part."""
    yield "Kvorum (MIT OR Apache-2.0)", texts_in(ROOT)
    yield "musl", [Path("/usr/share/doc/musl/copyright").read_text()]
    yield "Svelte", texts_in(ROOT / "web/node_modules/svelte")
    # Build dependencies count too: one of them brings the sources of Lua.
    tree = cargo("tree", "-p", "kvorum-server", "-p", "kvorum-wasm", "--target", "all", "--edges", "no-dev,no-proc-macro", "--prefix", "none")
    used = set(re.findall(r"^(\S+) v(\S+)", tree, re.M))
    for crate in json.loads(cargo("metadata", "--format-version", "1"))["packages"]:
        if crate["source"] and (crate["name"], crate["version"]) in used:
            folder = Path(crate["manifest_path"]).parent
            # libmimalloc-sys has its licence beside the C sources that it brings.
            texts = texts_in(folder) or [text for inner in sorted(folder.iterdir()) if inner.is_dir() for text in texts_in(inner)]
            yield f"{crate['name']} {crate['version']}", texts or [crate["license"]]


def main():
    names_by_text = {}
    for name, texts in parts():
        for text in texts:
            names_by_text.setdefault(text.strip(), []).append(name)
    for text, names in names_by_text.items():
        print(f"===== {', '.join(names)}\n\n{text}\n")


if __name__ == "__main__":
    main()
