//! Places and areas on a sphere, and the grid that turns a place into a score.
//!
//! The grid of level n cuts longitudes and latitudes into 2^n parts each. A score interleaves the bits of a place's column and row at level
//! 26, so each cell of any level is one range of scores. The constants, the rounding and the order of the cells are those of Redis, because
//! answers show them. `libm` gives the same bits on every target.

use super::super::score::Score;
use alloc::vec::Vec;
use core::ops::Range;
use libm::{asin, cos, sin, sqrt};

const RADIUS_METERS: f64 = 6_372_797.560_856;
const HALF_EQUATOR_METERS: f64 = 20_037_726.37;
const LEVEL_MAX: u32 = 26;
/// Longitudes, and the latitudes of the Web Mercator map.
const AXES: [Axis; 2] = [Axis(180.0), Axis(85.051_128_78)];
/// A cell and its neighbours, as steps to the east and to the north.
const AROUND: [[i64; 2]; 9] = [[0, 0], [0, 1], [0, -1], [1, 0], [-1, 0], [1, 1], [-1, 1], [1, -1], [-1, -1]];

/// So many degrees to both sides of zero.
#[derive(Clone, Copy)]
struct Axis(f64);

/// A column or a row of a grid.
#[derive(Clone, Copy)]
struct Band {
    axis: Axis,
    level: u32,
    index: u64,
}

impl Axis {
    fn band(self, degrees: f64, level: u32) -> Band {
        Band {
            axis: self,
            level,
            index: ((degrees + self.0) / (2.0 * self.0) * f64::from(1 << level)) as u64,
        }
    }
}

impl Band {
    fn degrees(self) -> Range<f64> {
        let edge = |index: u64| index as f64 / f64::from(1 << self.level) * (2.0 * self.axis.0) - self.axis.0;
        edge(self.index)..edge(self.index + 1)
    }
    /// The grid wraps around. The very end of an axis has a band behind the last one.
    fn moved(self, by: i64) -> Band {
        if by == 0 {
            self
        } else {
            Band { index: self.index.wrapping_add_signed(by) % (1 << self.level), ..self }
        }
    }
}

fn interleaved([column, row]: [Band; 2]) -> u64 {
    (0..=LEVEL_MAX).rfold(0, |bits, at| bits << 2 | (column.index >> at & 1) << 1 | row.index >> at & 1)
}

fn score_of(bits: u64) -> Score {
    Score::of(bits as f64).expect("an integer is a number")
}

/// A longitude and a latitude, in degrees.
#[derive(Debug, Clone, Copy, Default)]
pub struct Place(pub [f64; 2]);

impl Place {
    pub fn is_on_map(self) -> bool {
        self.0.iter().zip(AXES).all(|(degrees, axis)| degrees.abs() <= axis.0)
    }
    /// The middle of a score's cell. Any score is a place on the map.
    pub fn of(score: Score) -> Place {
        let bits = score.number() as u64;
        Place([(AXES[0], bits >> 1), (AXES[1], bits)].map(|(axis, bits)| {
            let index = (0..32).rfold(0, |index, at| index << 1 | bits >> (2 * at) & 1);
            let Range { start, end } = Band { axis, level: LEVEL_MAX, index }.degrees();
            ((start + end) / 2.0).min(axis.0)
        }))
    }
    fn cell(self, level: u32) -> [Band; 2] {
        [0, 1].map(|at| AXES[at].band(self.0[at], level))
    }
    pub fn score(self) -> Score {
        score_of(interleaved(self.cell(LEVEL_MAX)))
    }
    /// The standard geohash, whose latitudes reach the poles. Redis writes ten digits and a zero.
    pub fn geohash(self) -> [u8; 11] {
        let bits = interleaved([AXES[0].band(self.0[0], LEVEL_MAX), Axis(90.0).band(self.0[1], LEVEL_MAX)]);
        let digits = bits >> 2 << 5;
        core::array::from_fn(|at| {
            b"0123456789bcdefghjkmnpqrstuvwxyz"[(digits >> (50 - 5 * at) & 31) as usize]
        })
    }
    /// By the haversine formula.
    pub fn meters_to(self, other: Place) -> f64 {
        let [from, to] = [self, other].map(|place| place.0.map(f64::to_radians));
        if from[0] == to[0] {
            return RADIUS_METERS * (to[1] - from[1]).abs();
        }
        let [east, north] = [0, 1].map(|at| sin((to[at] - from[at]) / 2.0));
        let haversine = north * north + cos(from[1]) * cos(to[1]) * east * east;
        2.0 * RADIUS_METERS * asin(sqrt(haversine.min(1.0)))
    }
}

/// A circle or a box.
#[derive(Debug, Clone, Copy, Default)]
pub struct Area {
    pub centre: Place,
    /// Half its width and half its height. They may be infinite.
    pub reach_meters: [f64; 2],
    pub is_box: bool,
}

impl Area {
    /// The distance of a place from the centre, if it lies inside.
    pub fn meters_to(&self, place: Place) -> Option<f64> {
        let (centre, [east, north]) = (self.centre, self.reach_meters);
        if !self.is_box {
            return Some(centre.meters_to(place)).filter(|meters| *meters <= east);
        }
        let corner = Place([centre.0[0], place.0[1]]);
        (corner.meters_to(centre) <= north && place.meters_to(corner) <= east)
            .then(|| centre.meters_to(place))
    }
    /// The longitudes and the latitudes that it touches. It has most longitudes on the side of the nearer pole.
    fn bounds(&self) -> [Range<f64>; 2] {
        let ([longitude, latitude], [east, north]) = (self.centre.0, self.reach_meters);
        let north = (north / RADIUS_METERS).to_degrees();
        let east = (east / RADIUS_METERS / cos((latitude.abs() + north).to_radians())).to_degrees();
        [longitude - east..longitude + east, latitude - north..latitude + north]
    }
    /// A level at which the centre's cell and its neighbours cover it.
    fn level(&self, bounds: &[Range<f64>; 2]) -> u32 {
        let [east, north] = self.reach_meters;
        let radius = if self.is_box { sqrt(east * east + north * north) } else { east };
        let doublings =
            (0..30).take_while(|count| radius * f64::from(1 << count) < HALF_EQUATOR_METERS).count();
        // Cells get narrower toward the poles.
        let polar = [66.0, 80.0].iter().filter(|latitude| self.centre.0[1].abs() > **latitude).count();
        let level = (doublings.saturating_sub(1 + polar) as u32).clamp(1, LEVEL_MAX);
        let sticks_out = self.centre.cell(level).iter().zip(bounds).any(|(band, bounds)| {
            bounds.start < band.moved(-1).degrees().start || bounds.end > band.moved(1).degrees().end
        });
        (level - u32::from(sticks_out)).max(1)
    }
    /// The least and the greatest score of each of the cells that cover it, which are at most nine.
    pub fn cells(&self) -> Vec<[Score; 2]> {
        let (bounds, mut cells) = (self.bounds(), Vec::new());
        let level = self.level(&bounds);
        let middle = self.centre.cell(level);
        let is_beside = |at: usize, step: i64| {
            let Range { start, end } = middle[at].degrees();
            level > 1 && ((step < 0 && start < bounds[at].start) || (step > 0 && end > bounds[at].end))
        };
        for [east, north] in AROUND {
            let bits = interleaved([middle[0].moved(east), middle[1].moved(north)]);
            let [least, behind] = [bits, bits + 1].map(|bits| score_of(bits << (2 * (LEVEL_MAX - level))));
            let cell = [least, Score(behind.0 - 1)];
            if !(is_beside(0, east) || is_beside(1, north) || cells.contains(&cell)) {
                cells.push(cell);
            }
        }
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    #[test]
    fn exactly_one_cell_has_each_place_of_an_area() {
        let (mut random, mut inside_count) = (Random::new(1), 0);
        let mut within = |limit: f64| (random.below(2_000_000) as f64 / 1e6 - 1.0) * limit;
        for round in 0..5_000 {
            let (centre, meters) =
                (Place(AXES.map(|axis| within(axis.0))), within(f64::from(4 << (round % 23))).abs());
            let is_box = round % 2 == 0;
            let area = Area {
                centre,
                reach_meters: [meters, if is_box { within(meters).abs() } else { meters }],
                is_box,
            };
            let cells = area.cells();
            for _ in 0..40 {
                let longitude = (centre.0[0] + within((meters / 2e4).min(180.0)) + 540.0) % 360.0 - 180.0;
                let place = Place([longitude, centre.0[1] + within(meters / 1e5)]);
                let score = place.score();
                if place.is_on_map() && area.meters_to(Place::of(score)).is_some() {
                    let having =
                        cells.iter().filter(|[least, greatest]| (least..=greatest).contains(&&score));
                    assert_eq!(having.count(), 1, "{place:?} in {area:?}");
                    inside_count += 1;
                }
            }
        }
        assert!(inside_count > 20_000);
    }
}
