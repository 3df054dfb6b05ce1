//! Geospatial indexes: sorted sets whose scores are places. `earth` has the geometry, and `search` the commands on areas.

mod earth;
mod search;

use super::definition::Effect::{Adds, Reads};
use super::definition::{Definition, Wants};
use super::key_spec::{OVERWRITE, READ, UPDATE};
use super::response::Item;
use super::run::{Args, Done, Fail, NOT_A_FLOAT, Run, SYNTAX};
use super::score::Score;
use super::sorted_set::{self, SortedSet};
use alloc::{format, vec::Vec};
use earth::Place;
use search::{Form, search};

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("geoadd", -5, &[UPDATE], Adds, add).wants(Wants::Names(3)),
    Definition::new("geopos", -2, &[READ], Reads, |run| tell(run, Item::NullArray, push_place))
        .wants(Wants::Names(1)),
    Definition::new("geohash", -2, &[READ], Reads, |run| {
        tell(run, Item::Null, |run, place| run.out.bulk(&place.geohash()))
    })
    .wants(Wants::Names(1)),
    Definition::new("geodist", -4, &[READ], Reads, distance).wants(Wants::Names(1)),
    Definition::new("geosearch", -7, &[READ], Reads, |run| search(run, Form::Search, false)),
    Definition::new("geosearchstore", -8, &[OVERWRITE, READ.at(2)], Adds, |run| {
        search(run, Form::Search, true)
    }),
    Definition::new(
        "georadius",
        -6,
        &[READ, OVERWRITE.behind("STORE", 6), OVERWRITE.behind("STOREDIST", 6)],
        Adds,
        |run| search(run, Form::AroundPlace, true),
    )
    .may_store(6),
    Definition::new(
        "georadiusbymember",
        -5,
        &[READ, OVERWRITE.behind("STORE", 5), OVERWRITE.behind("STOREDIST", 5)],
        Adds,
        |run| search(run, Form::AroundMember, true),
    )
    .may_store(5),
    Definition::new("georadius_ro", -6, &[READ], Reads, |run| search(run, Form::AroundPlace, false)),
    Definition::new("georadiusbymember_ro", -5, &[READ], Reads, |run| search(run, Form::AroundMember, false)),
];

fn number_in(args: Args<'_>, at: usize, wrong: Fail) -> Done<f64> {
    Score::parse(args.get(at)).map(Score::number).ok_or(wrong)
}

/// Reads a longitude and a latitude.
fn place_in(args: Args<'_>, at: usize) -> Done<Place> {
    let (longitude, latitude) = (number_in(args, at, NOT_A_FLOAT)?, number_in(args, at + 1, NOT_A_FLOAT)?);
    Some(Place([longitude, latitude])).filter(|place| place.is_on_map()).ok_or_else(|| {
        Fail::Error(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}").into())
    })
}

/// The meters of a unit.
fn unit_in(args: Args<'_>, at: usize) -> Done<f64> {
    let known = [("m", 1.0), ("km", 1_000.0), ("ft", 0.3048), ("mi", 1_609.34)];
    let found = known.into_iter().find(|(name, _)| args.is(at, name));
    Ok(found.ok_or(Fail::error("ERR unsupported unit provided. please use M, KM, FT, MI"))?.1)
}

/// The place of the member in that argument.
fn place_of(run: &mut Run<'_, '_>, set: &SortedSet<'_>, at: usize) -> Done<Option<Place>> {
    Ok(set.score_of(run.draft, run.args.get(at))?.map(Place::of))
}

fn push_place(run: &mut Run<'_, '_>, place: Place) -> Done {
    run.draft.charge(10)?;
    run.out.push(Item::Array(2))?;
    place.0.iter().try_for_each(|degrees| {
        run.out.push(Item::Decimal(
            format!("{degrees:.17}").trim_end_matches('0').trim_end_matches('.').as_bytes(),
        ))
    })
}

fn push_distance(run: &mut Run<'_, '_>, distance: f64) -> Done {
    let scaled = libm::rint(distance * 10_000.0) as u64;
    run.out.bulk(format!("{}.{:04}", scaled / 10_000, scaled % 10_000).as_bytes())
}

fn add(run: &mut Run<'_, '_>) -> Done {
    let (args, mut first, mut flags) = (run.args, 1, [false; 3]);
    while let Some(flag) = ["nx", "xx", "ch"].iter().position(|word| args.is(first, word)) {
        (flags[flag], first) = (true, first + 1);
    }
    let ([only_new, only_known, counts_changed], rest) = (flags, args.from(first).len());
    if rest == 0 || !rest.is_multiple_of(3) || (only_new && only_known) {
        return Err(SYNTAX);
    }
    let pair = |at| Ok((place_in(args, at)?.score(), args.get(at + 2)));
    let pairs = (first..args.len()).step_by(3).map(pair).collect::<Done<Vec<_>>>()?;
    sorted_set::add_pairs(run, &pairs, [only_new, only_known, false, false, counts_changed, false])
}

/// `GEOPOS` and `GEOHASH`.
fn tell(run: &mut Run<'_, '_>, missing: Item<'_>, push: fn(&mut Run<'_, '_>, Place) -> Done) -> Done {
    let set = SortedSet::open(run, 0)?;
    run.out.begin(Item::Array, run.args.len() as u64 - 1)?;
    (1..run.args.len()).try_for_each(|at| match place_of(run, &set, at)? {
        Some(place) => push(run, place),
        None => run.out.push(missing),
    })
}

fn distance(run: &mut Run<'_, '_>) -> Done {
    let unit_meters = match run.args.len() {
        3 => 1.0,
        4 => unit_in(run.args, 3)?,
        _ => return Err(SYNTAX),
    };
    let set = SortedSet::open(run, 0)?;
    match place_of(run, &set, 1)?.zip(place_of(run, &set, 2)?) {
        Some((from, to)) => push_distance(run, from.meters_to(to) / unit_meters),
        None => run.out.push(Item::Null),
    }
}
