//! `kvorum compact`: has one node compact all its tables, and waits for that.

use super::client::Client;
use super::exit::say;
use super::follow::LOOK_EVERY;
use super::options::AdminOptions;
use crate::api::reports::Compaction;
use indicatif::HumanBytes;

pub fn run(options: &AdminOptions) -> u8 {
    say(compact(&Client::new(options)), false)
}

fn compact(client: &Client) -> Result<String, String> {
    let before: Compaction = client.post("/compaction", b"")?.read()?;
    loop {
        std::thread::sleep(LOOK_EVERY);
        let Compaction { node, run, running, table_bytes, failure } = client.get("/compaction")?.read()?;
        if run != before.run {
            return Err(format!("{node} was restarted, which ended the compaction: run the command again"));
        }
        if let Some(why) = failure {
            return Err(format!("{node} cannot compact its tables: {why}"));
        }
        if !running {
            let (now, before) = (HumanBytes(table_bytes), HumanBytes(before.table_bytes));
            return Ok(format!("{node} is compacted: its tables take {now}, and took {before}"));
        }
    }
}
