//! `GEOSEARCH`, `GEORADIUS` and their kin. A search reads the cells that cover its area, and measures each member of those.

use super::super::ranking::{Candidate, Ranking};
use super::super::response::Item;
use super::super::run::{Args, Done, Fail, Run, SYNTAX};
use super::super::score::Score;
use super::super::sorted_set::SortedSet;
use super::earth::{Area, Place};
use super::{number_in, place_in, place_of, push_distance, push_place, unit_in};
use crate::value::Draft;
use alloc::{format, vec::Vec};

/// What it costs to measure or to print a member, in units of the budget.
const MEMBER_UNITS: u64 = 2;

/// How a command names its area.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    AroundPlace,
    AroundMember,
    /// By options.
    Search,
}

#[derive(Default)]
struct Query {
    area: Area,
    unit_meters: f64,
    /// `None` for the order of the cells.
    descends: Option<bool>,
    count: Option<u64>,
    /// The first members that are found will do.
    takes_any: bool,
    with_distance: bool,
    with_score: bool,
    with_place: bool,
    /// The argument that is the key for the result.
    target: Option<usize>,
    stores_distance: bool,
}

impl Query {
    /// Reads a member or a place. Returns the index of the next argument.
    fn read_centre(
        &mut self,
        run: &mut Run<'_, '_>,
        set: &SortedSet<'_>,
        at: usize,
        is_member: bool,
    ) -> Done<usize> {
        if !is_member {
            self.area.centre = place_in(run.args, at)?;
            return Ok(at + 2);
        }
        if set.map.exists() {
            self.area.centre =
                place_of(run, set, at)?.ok_or(Fail::error("ERR could not decode requested zset member"))?;
        }
        Ok(at + 1)
    }
    /// Reads a radius, or a width and a height, and the unit. Returns the index of the next argument.
    fn read_size(&mut self, args: Args<'_>, at: usize, is_box: bool) -> Done<usize> {
        let number = |at, wrong| number_in(args, at, Fail::error(wrong));
        let (reach, unit_at, negative) = if is_box {
            let sides = [number(at, "ERR need numeric width")?, number(at + 1, "ERR need numeric height")?];
            (sides.map(|side| side / 2.0), at + 2, "ERR height or width cannot be negative")
        } else {
            ([number(at, "ERR need numeric radius")?; 2], at + 1, "ERR radius cannot be negative")
        };
        if reach.iter().any(|reach| *reach < 0.0) {
            return Err(Fail::error(negative));
        }
        self.unit_meters = unit_in(args, unit_at)?;
        (self.area.reach_meters, self.area.is_box) = (reach.map(|reach| reach * self.unit_meters), is_box);
        Ok(unit_at + 1)
    }
    fn parse(run: &mut Run<'_, '_>, set: &SortedSet<'_>, form: Form, may_store: bool) -> Done<Query> {
        let (args, is_search) = (run.args, form == Form::Search);
        let mut query = Query { target: (is_search && may_store).then_some(0), ..Query::default() };
        let mut at = match form {
            Form::Search => 1 + usize::from(may_store),
            // Redis does not check the radius then.
            Form::AroundMember if !set.map.exists() => 4,
            _ => {
                let at = query.read_centre(run, set, 1, form == Form::AroundMember)?;
                query.read_size(args, at, false)?
            }
        };
        let (mut is_member, mut is_box) = (None, None);
        while at < args.len() {
            let (option, value_count) = (at, args.len() - at - 1);
            let is = |word, needed| args.is(option, word) && needed <= value_count;
            // An option may be repeated, but not be mixed with its alternative.
            let chooses = |choice: &mut Option<bool>, first: bool, second: bool| {
                is_search && (first || second) && *choice.get_or_insert(second) == second
            };
            at += 1;
            match () {
                () if is("withdist", 0) => query.with_distance = true,
                () if is("withhash", 0) => query.with_score = true,
                () if is("withcoord", 0) => query.with_place = true,
                () if is("any", 0) => query.takes_any = true,
                () if is("asc", 0) || is("desc", 0) => query.descends = Some(is("desc", 0)),
                () if is("count", 1) => {
                    args.integer(at)?;
                    (query.count, at) =
                        (Some(args.at_least(at, 1, Fail::error("ERR COUNT must be > 0"))?), at + 1);
                }
                () if may_store && is_search && is("storedist", 0) => query.stores_distance = true,
                () if may_store && !is_search && (is("store", 1) || is("storedist", 1)) => {
                    (query.target, query.stores_distance, at) = (Some(at), is("storedist", 1), at + 1)
                }
                () if chooses(&mut is_member, is("fromlonlat", 2), is("frommember", 1)) => {
                    at = query.read_centre(run, set, at, is_member == Some(true))?
                }
                () if chooses(&mut is_box, is("byradius", 2), is("bybox", 3)) => {
                    at = query.read_size(args, at, is_box == Some(true))?
                }
                () => return Err(SYNTAX),
            }
        }
        let lacks = |what| {
            format!("ERR exactly one of {what} can be specified for {}", args.name.to_ascii_uppercase())
        };
        let wrong = match () {
            () if query.target.is_some() && query.detail_count() > 0 => {
                let what = if is_search { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
                format!("ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
            }
            () if is_search && is_member.is_none() => lacks("FROMMEMBER or FROMLONLAT"),
            () if is_search && is_box.is_none() => lacks("BYRADIUS and BYBOX"),
            () if query.takes_any && query.count.is_none() => {
                "ERR the ANY argument requires COUNT argument".into()
            }
            () => return Ok(query),
        };
        Err(Fail::Error(wrong.into()))
    }
    fn detail_count(&self) -> u32 {
        u32::from(self.with_distance) + u32::from(self.with_score) + u32::from(self.with_place)
    }
    /// The members that it asks for. Their weights are their distances.
    fn find(&self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done<Vec<Candidate>> {
        let count = self.count.unwrap_or(u64::MAX);
        let descends = self.descends.or((self.count.is_some() && !self.takes_any).then_some(false));
        let (mut found, mut wanted) =
            (Ranking::new(count, descends), if self.takes_any { count } else { u64::MAX });
        for [least, greatest] in self.area.cells() {
            let mut members = set.walk(draft, set.span_between(least, greatest), false, u64::MAX)?;
            while wanted > 0
                && let Some((score, element)) = members.next(set, draft)?
            {
                draft.charge(MEMBER_UNITS)?;
                let meters = self.area.meters_to(Place::of(score));
                if let Some(weight) = meters.and_then(|meters| Score::of(meters / self.unit_meters)) {
                    found.push(draft, Candidate { weight, text: None, element, score })?;
                    wanted -= 1;
                }
            }
        }
        found.finish(draft)
    }
}

pub fn search(run: &mut Run<'_, '_>, form: Form, may_store: bool) -> Done {
    let set = SortedSet::open(run, usize::from(form == Form::Search && may_store))?;
    let query = Query::parse(run, &set, form, may_store)?;
    let found = query.find(&set, run.draft)?;
    if let Some(target) = query.target {
        let member = |it: Candidate| (if query.stores_distance { it.weight } else { it.score }, it.element);
        return SortedSet::store(run, target, found.into_iter().map(member).collect());
    }
    run.out.begin(Item::Array, found.len() as u64)?;
    for Candidate { weight, element, score, .. } in found {
        run.draft.charge(MEMBER_UNITS)?;
        if query.detail_count() > 0 {
            run.out.push(Item::Array(1 + query.detail_count()))?;
        }
        run.out.bulk(&element)?;
        if query.with_distance {
            push_distance(run, weight.number())?;
        }
        if query.with_score {
            run.out.count(score.number() as u64)?;
        }
        if query.with_place {
            push_place(run, Place::of(score))?;
        }
    }
    Ok(())
}
