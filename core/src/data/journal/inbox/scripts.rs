//! Scripts travel by their names. A leader keeps the texts that it has been sent, and declines a request that
//! names another one.

use crate::base::BTreeMap;
use crate::message::JournalRequest as Request;
use crate::value::{Command, Script, Transaction};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// A text of up to this length is always sent: that costs less than a miss now and then.
const SHORT_BYTES: usize = 256;
/// With more bytes of texts a shard forgets them all.
const KEPT_BYTES_MAX: usize = 8 << 20;

/// The scripts that a request carries, each once: `all`, or the short ones. One that only reads has its text
/// with it.
pub fn texts_of(transactions: &[Transaction], all: bool) -> Vec<(Bytes, Bytes)> {
    let mut texts = BTreeMap::new();
    for script in transactions.iter().flat_map(Transaction::scripts).filter(|script| script.travels_by_name())
    {
        if (all || script.text.len() <= SHORT_BYTES) && !texts.contains_key(&script.name) {
            texts.insert(script.name.clone(), script.text.clone());
        }
    }
    texts.into_iter().collect()
}

/// Texts by name.
#[derive(Debug, Clone, Default)]
pub struct Scripts {
    kept: BTreeMap<Bytes, Bytes>,
    kept_bytes: usize,
}

impl Scripts {
    /// Gives each script of a request its text. `false` if one is not known.
    pub fn resolve(&mut self, request: &mut Request) -> bool {
        let lacks_text =
            |script: &Script| script.text.is_empty() && !script.name.is_empty() && script.travels_by_name();
        if !request.transactions.iter().flat_map(Transaction::scripts).any(lacks_text) {
            return true;
        }
        let sent: BTreeMap<Bytes, Bytes> = core::mem::take(&mut request.scripts).into_iter().collect();
        for command in Arc::make_mut(&mut request.transactions).iter_mut().flat_map(|it| &mut it.commands) {
            if let Command::Script(script) = command
                && script.travels_by_name()
            {
                let Some(text) = sent.get(&script.name).or_else(|| self.kept.get(&script.name)) else {
                    return false;
                };
                script.text = text.clone();
            }
        }
        for (name, text) in sent.iter().filter(|(_, text)| text.len() > SHORT_BYTES) {
            if self.kept_bytes > KEPT_BYTES_MAX {
                *self = Scripts::default();
            }
            // Copies, for these are parts of a whole message.
            let replaced = self.kept.insert(Bytes::copy_from_slice(name), Bytes::copy_from_slice(text));
            self.kept_bytes += replaced.map_or(text.len(), |_| 0);
        }
        true
    }
}
