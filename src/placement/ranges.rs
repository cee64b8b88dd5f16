//! A table that assigns ranges of neighbouring keys to servers.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Server;
use crate::base::SortIndirectly;

/// The ranges are sorted and not empty, and cover all keys. Each range has the id of its server.
#[derive(Clone, Default, Debug)]
pub(super) struct RangeTable(Vec<(Range<u64>, u32)>);

impl RangeTable {
    /// Keys after the last range belong to the server of the last range.
    pub(super) fn find_server(&self, key: u64) -> u32 {
        self.0[self.0.partition_point(|(range, _)| range.start <= key) - 1].1
    }

    /// Gives each server its share of the keys. A server loses only the keys above its share, so no
    /// placement with these shares moves fewer keys.
    pub(super) fn rebalance(&self, keys: u64, servers: &[Server]) -> RangeTable {
        let mut missing = self.calculate_shares(keys, servers);
        let mut kept = Vec::new();
        let mut free = Vec::new();
        if self.0.is_empty() {
            free.push(0..keys);
        }

        for (range, server) in &self.0 {
            let end = match missing.get_mut(server) {
                Some(missing) => take_keys(range, missing),
                None => range.start,
            };
            kept.push((range.start..end, *server));
            free.push(end..range.end);
        }

        let mut receivers = missing.into_iter();
        let mut server = 0;
        let mut missing = 0;
        for mut range in free {
            while !range.is_empty() {
                if missing == 0 {
                    (server, missing) = receivers.next().expect("the shares add up to all keys");
                }
                let end = take_keys(&range, &mut missing);
                kept.push((range.start..end, server));
                range.start = end;
            }
        }

        RangeTable::from_pieces(kept)
    }

    /// Sorts the pieces, drops the empty ones, and joins neighbours of the same server.
    fn from_pieces(mut pieces: Vec<(Range<u64>, u32)>) -> Self {
        pieces.retain(|(range, _)| !range.is_empty());
        pieces.sort_indirectly_by_key(|(range, _)| range.start);

        let mut ranges: Vec<(Range<u64>, u32)> = Vec::new();
        for (piece, server) in pieces {
            match ranges.last_mut() {
                Some((last, last_server)) if *last_server == server => last.end = piece.end,
                _ => ranges.push((piece, server)),
            }
        }

        RangeTable(ranges)
    }

    /// Shares are rounded down. The remaining keys go to servers that already have more keys than
    /// their share.
    fn calculate_shares(&self, keys: u64, servers: &[Server]) -> BTreeMap<u32, u64> {
        let mut stored: BTreeMap<u32, u64> = BTreeMap::new();
        for (range, id) in &self.0 {
            *stored.entry(*id).or_default() += range.end - range.start;
        }

        let total: u128 = servers.iter().map(|server| u128::from(server.weight)).sum();
        let weigh = |server: &Server| u128::from(keys) * u128::from(server.weight);
        let mut shares: BTreeMap<u32, u64> = servers
            .iter()
            .map(|server| (server.id, (weigh(server) / total) as u64))
            .collect();
        let mut rounded: Vec<u32> = servers
            .iter()
            .filter(|server| weigh(server) % total > 0)
            .map(|server| server.id)
            .collect();

        rounded
            .sort_indirectly_by_key(|id| stored.get(id).is_none_or(|stored| *stored <= shares[id]));
        rounded.truncate((keys - shares.values().sum::<u64>()) as usize);

        for id in rounded {
            *shares.entry(id).or_default() += 1;
        }
        shares
    }
}

/// Takes up to `missing` keys from the start of `range`, and returns the first remaining key.
fn take_keys(range: &Range<u64>, missing: &mut u64) -> u64 {
    let count = (range.end - range.start).min(*missing);
    *missing -= count;
    range.start + count
}
