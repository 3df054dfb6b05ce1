//! Format 0 of the manifest's edits, and of what they say about tables.
//!
//! ```text
//!  edit   ├ tag u8 ┼ fields ┼ tag ┼ fields ┼ … ┤        to the end of its record; numbers are varints
//!    1 flushed    2 first segment    3 next file number    4 next run    5 sealed: segment ┼ bytes
//!    6 removed: level u8 ┼ run ┼ table    7 added: level u8 ┼ run ┼ table's facts    8 made: segment ┼ bytes
//!  table  ├ number ┼ file bytes ┼ entries ┼ deletes ┼ dead ┼ from ┼ to ┼ removed ranges ┼ top index ┤
//! ```
//!
//! Formats 1 and 2 have them as well; of the engine, 1 changes the records of the log only (`frame`). The rest of format 0 is drawn
//! where it is read in place: `record`, `batch`, `table`, `block`, `filter`, `ranges`. A
//! format that changes one of them gets a reader of its own beside it.

use super::{
    ranges::Ranges,
    table::{Handle, Table},
    version::{Added, Edit, Removed},
};
use crate::base::{DecodeError, Reader, Writer};
use alloc::sync::Arc;
use bytes::Bytes;

// Tags of an edit's fields.
const FLUSHED: u8 = 1;
const LOG_FIRST: u8 = 2;
const NUMBER_NEXT: u8 = 3;
const RUN_NEXT: u8 = 4;
const SEALED: u8 = 5;
const REMOVED: u8 = 6;
const ADDED: u8 = 7;
const MADE: u8 = 8;

pub(super) fn encode_edit(edit: &Edit, writer: &mut Writer<'_>) {
    let numbers = [
        (FLUSHED, edit.flushed),
        (LOG_FIRST, edit.log_first),
        (NUMBER_NEXT, edit.number_next),
        (RUN_NEXT, edit.run_next),
    ];
    for (tag, number) in numbers {
        if let Some(number) = number {
            writer.u8(tag);
            writer.varint(number);
        }
    }
    for (tag, segments) in [(SEALED, &edit.sealed), (MADE, &edit.made)] {
        for (segment, bytes) in segments {
            writer.u8(tag);
            writer.varint(*segment);
            writer.varint(*bytes);
        }
    }
    for removed in &edit.removed {
        writer.u8(REMOVED);
        writer.u8(removed.level);
        writer.varint(removed.run);
        writer.varint(removed.table);
    }
    for added in &edit.added {
        writer.u8(ADDED);
        writer.u8(added.level);
        writer.varint(added.run);
        encode_table(&added.table, writer);
    }
}

pub(super) fn decode_edit(reader: &mut Reader<'_>) -> Result<Edit, DecodeError> {
    let mut edit = Edit::default();
    while reader.remaining() > 0 {
        match reader.u8()? {
            FLUSHED => edit.flushed = Some(reader.varint()?),
            LOG_FIRST => edit.log_first = Some(reader.varint()?),
            NUMBER_NEXT => edit.number_next = Some(reader.varint()?),
            RUN_NEXT => edit.run_next = Some(reader.varint()?),
            SEALED => edit.sealed.push((reader.varint()?, reader.varint()?)),
            MADE => edit.made.push((reader.varint()?, reader.varint()?)),
            REMOVED => edit.removed.push(Removed {
                level: reader.u8()?,
                run: reader.varint()?,
                table: reader.varint()?,
            }),
            ADDED => edit.added.push(Added {
                level: reader.u8()?,
                run: reader.varint()?,
                table: Arc::new(decode_table(reader)?),
            }),
            _ => return Err(reader.error("a known field of an edit")),
        }
    }
    Ok(edit)
}

pub(super) fn encode_table(table: &Table, writer: &mut Writer<'_>) {
    writer.varint(table.number);
    writer.varint(table.file_bytes);
    writer.varint(table.entries);
    writer.varint(table.deletes);
    writer.varint(table.dead);
    writer.bytes(&table.from);
    writer.bytes(&table.to);
    table.ranges.encode(writer);
    table.top.encode(writer);
}

pub(super) fn decode_table(reader: &mut Reader<'_>) -> Result<Table, DecodeError> {
    let table = Table {
        number: reader.varint()?,
        file_bytes: reader.varint()?,
        entries: reader.varint()?,
        deletes: reader.varint()?,
        dead: reader.varint()?,
        from: Bytes::copy_from_slice(reader.bytes()?),
        to: Bytes::copy_from_slice(reader.bytes()?),
        ranges: Ranges::decode(reader)?,
        top: Handle::decode(reader)?,
        kept: Default::default(),
    };
    if table.from >= table.to {
        return Err(reader.error("a table's first key before its end"));
    }
    Ok(table)
}
