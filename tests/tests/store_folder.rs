//! The npm package and the native engine on the same folder, one after the other and at the same time.

use kvorum_core::base::checksum;
use kvorum_core::lsm::{Batch, BlockCache, Db, Lookup, Options};
use kvorum_core::storage::{FileStorage, FolderLock, LockError};
use std::assert_matches;
use std::path::Path;
use std::process::Command;

/// Runs a program with a `store` that is open on the folder, and returns what it prints.
fn node(folder: &Path, body: &str) -> String {
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../wasm/npm");
    let code = format!(
        "import {{ Store }} from 'kvorum';
         const text = (bytes) => new TextDecoder().decode(bytes);
         try {{
           const store = await Store.open({{ name: process.argv[1], storage: 'file', memtableBytes: 8192 }});
           {body}
           await store.close();
         }} catch (error) {{ console.log(error.code, error.message); }}"
    );
    let output = Command::new("node")
        .args(["--input-type=module", "-e", &code])
        .arg(folder)
        .current_dir(package)
        .output()
        .expect("Node runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("it prints text").trim().to_owned()
}

fn get(db: &mut Db, disk: &FileStorage, cache: &mut BlockCache, key: &str) -> Option<Vec<u8>> {
    match db.get(key.as_bytes()) {
        Lookup::Found(value) => Some(value.to_vec()),
        Lookup::Absent => None,
        Lookup::OnDisk(read) => {
            read.run(disk, cache).result.expect("tables are whole").map(|value| value.to_vec())
        }
    }
}

#[test]
fn a_folder_goes_from_javascript_to_the_native_engine_and_back() {
    let folder = tempfile::tempdir().unwrap();
    let said =
        node(folder.path(), "for (let n = 0; n < 3000; n += 1) await store.put(`key ${n}`, `value ${n}`);");
    assert_eq!(said, "");

    let lock = FolderLock::hold(folder.path()).unwrap();
    let (mut disk, mut cache) = (FileStorage::open(folder.path()).unwrap(), BlockCache::new(1 << 20));
    let (mut db, recovery) = Db::open(&mut disk, &mut cache, Options::default()).unwrap();
    assert_eq!(recovery.bytes_cut, 0, "it was closed in order");
    assert!(db.stats().tables.iter().sum::<u32>() > 0, "some of it lies in tables");
    db.verify(&disk).unwrap();
    for number in 0..3000 {
        let value = get(&mut db, &disk, &mut cache, &format!("key {number}"));
        // `v` says that the value does not expire: see `wasm/src/record.rs`.
        assert_eq!(value, Some(format!("vvalue {number}").into_bytes()));
    }
    let mut batch = Batch::new();
    batch.put(b"key 7", b"vnative", false);
    batch.delete(b"key 8");
    db.write(&batch).unwrap();
    let done = db.log_write(true).unwrap().run(&mut disk);
    db.on_log(done);
    db.freeze();
    while let Some(job) = db.job() {
        db.on_job(job.run(&mut disk, &mut cache));
    }
    assert!(db.close(&mut disk, &mut cache));

    let refused = node(folder.path(), "");
    assert!(refused.starts_with("STORAGE_BUSY another process"), "while it is held: {refused}");
    drop(lock);
    let read = "console.log(text(await store.get('key 7')), await store.has('key 8'), text(await store.get('key 9')));";
    assert_eq!(node(folder.path(), read), "native false value 9");
}

#[test]
fn a_folder_that_javascript_has_open_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let script =
        "process.stdout.write('open'); await new Promise((done) => process.stdin.once('data', done));";
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../wasm/npm");
    let code = format!(
        "import {{ Store }} from 'kvorum'; await Store.open({{ name: process.argv[1], storage: 'file' }}); {script}"
    );
    let mut child = Command::new("node")
        .args(["--input-type=module", "-e", &code])
        .arg(folder.path())
        .current_dir(package)
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("Node runs");
    let mut said = [0; 4];
    std::io::Read::read_exact(child.stdout.as_mut().expect("it has a stdout"), &mut said).unwrap();
    let refused = FolderLock::hold(folder.path());
    assert_matches!(refused, Err(LockError::Held(process)) if process == child.id().to_string());
    child.kill().unwrap();
    child.wait().unwrap();
    FolderLock::hold(folder.path()).expect("the kernel has freed it");
}

#[test]
fn a_folder_of_a_newer_format_is_refused_and_left_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    node(folder.path(), "await store.put('k', 'v');");
    let current = folder.path().join("CURRENT");
    let old = std::fs::read(&current).unwrap();
    let mut newer = old.clone();
    newer[8] += 1; // The format: see `core/src/base/format.rs`.
    let sum = checksum(&newer[..24]);
    newer[24..].copy_from_slice(&sum.to_le_bytes());
    std::fs::write(&current, &newer).unwrap();
    let refused = node(folder.path(), "");
    assert!(
        refused.starts_with("FORMAT_TOO_NEW") && refused.contains("open it with a newer kvorum"),
        "{refused}"
    );
    assert_eq!(std::fs::read(&current).unwrap(), newer);
    std::fs::write(&current, &old).unwrap();
    assert_eq!(node(folder.path(), "console.log(text(await store.get('k')));"), "v");
}
