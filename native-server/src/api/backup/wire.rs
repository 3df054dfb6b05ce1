//! The URLs of the queries that `kvorum backup` sends to members. The queries and the bytes of their answers are those
//! of [`kvorum_core::backup`].

use kvorum_core::backup::{Cursor, JournalQuery, PageQuery, Query};
use kvorum_core::base::{KeyspaceId, PartitionId, Reader, Writer, from_hex, to_hex};
use kvorum_core::data::JournalId;
use kvorum_core::message::StepId;
use serde::Deserialize;

/// Returns the path and the parameters that ask for a query.
pub fn path_of(query: &Query) -> String {
    match query {
        Query::Survey => "/backup/survey".into(),
        Query::Page(PageQuery { store, partition, hints_for, from: Cursor(from), journals }) => {
            let hints = hints_for.map_or_else(String::new, |target| format!("&hints_for={target}"));
            format!("/backup/page?store={store}&partition={partition}&from={from}&journals={journals}{hints}")
        }
        Query::Journal(JournalQuery { store, journal, from, cursor }) => {
            let mut step = Vec::new();
            from.encode(&mut Writer(&mut step));
            let (partition, keyspace, from) = (journal.partition.0, journal.keyspace.0, to_hex(&step));
            let cursor =
                cursor.as_ref().map_or_else(String::new, |cursor| format!("&cursor={}", to_hex(cursor)));
            format!(
                "/backup/journal?store={store}&partition={partition}&keyspace={keyspace}&from={from}{cursor}"
            )
        }
    }
}

/// The parameters of `/backup/journal`: a [`JournalQuery`] with its step and its cursor in hexadecimal digits.
#[derive(Debug, Deserialize)]
pub struct JournalParameters {
    store: u64,
    partition: u16,
    keyspace: u8,
    from: String,
    cursor: Option<String>,
}

impl JournalParameters {
    /// Returns the query, or `None` if the step or the cursor is not valid.
    pub fn decode(&self) -> Option<JournalQuery> {
        let from = StepId::decode(&mut Reader::new(&from_hex(self.from.as_bytes())?)).ok()?;
        let cursor = match &self.cursor {
            Some(cursor) => Some(from_hex(cursor.as_bytes())?.into()),
            None => None,
        };
        let journal =
            JournalId { partition: PartitionId(self.partition), keyspace: KeyspaceId(self.keyspace) };
        Some(JournalQuery { store: self.store, journal, from, cursor })
    }
}
