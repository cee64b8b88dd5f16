//! Decodes `[topology]`: the places of nodes and clients, and the latencies between regions.

mod matrix;

use std::collections::BTreeSet;
use std::sync::Arc;

use matrix::{convert_to_one_way, parse_latency_matrix};

use super::Diagnostic;
use super::decode::{DecodedTable, Decoder, Value};
use super::diagnostics::{point_to_related_key, quote_input, suggest_valid_names};
use crate::base::keys::{Key, KeyKind, Settings, Target};
use crate::network::topology::{
    LatencySource, Place, PlaceLevel, ROUTE_SECTION, Route, SECTION, Topology, TopologyConfig,
    TopologyError, read_latency_jitter, read_route_endpoints,
};

#[derive(Default)]
pub(super) struct DecodedTopology {
    pub(super) table: DecodedTable,
    pub(super) routes: Vec<DecodedTable>,
    /// Maps each role to the places of its nodes.
    pub(super) roles: DecodedTable,
}

impl<'p> Decoder<'p> {
    pub(super) fn decode_topology(&mut self) -> DecodedTopology {
        if !self.root.contains_key(SECTION.name) {
            return DecodedTopology::default();
        }

        let nested = if self.roles.is_empty() {
            &["route"][..]
        } else {
            &["route", "roles"]
        };
        let table = self.decode_section(&SECTION, nested);
        let routes = self.decode_repeated_section(&ROUTE_SECTION);
        let roles = self.decode_places_by_role();
        let is_valid =
            table.is_valid && roles.is_valid && routes.iter().all(|route| route.is_valid);

        let placement = DecodedTopology {
            table,
            routes,
            roles,
        };

        if is_valid && let Some(plan) = self.decode_places_and_latencies(&placement) {
            match plan.build_topology() {
                Ok(topology) => self.topology = Some(Arc::new(topology)),
                Err(gap) => self.report_topology_error(gap, &plan, &placement.table),
            }
        }

        placement
    }

    /// The keys of `[topology.roles]` are the names of the protocol's roles.
    fn decode_places_by_role(&mut self) -> DecodedTable {
        let topology = self
            .root
            .get(SECTION.name)
            .and_then(|topology| topology.get_ref().as_table());
        let roles = topology.and_then(|topology| topology.get_key_value("roles"));

        let Some((key, value)) = roles.filter(|_| !self.roles.is_empty()) else {
            return DecodedTable {
                is_valid: true,
                ..DecodedTable::default()
            };
        };

        let Some(table) = value.get_ref().as_table() else {
            let label = "expected one table `[topology.roles]`";
            self.add_error(key.span(), "`topology.roles` is a section", label);
            return DecodedTable::default();
        };

        let names: Vec<&str> = self.roles.iter().map(|(name, _)| *name).collect();
        let keys: Vec<Key> = names
            .iter()
            .map(|name| Key::new(name, KeyKind::Places, ""))
            .collect();
        let decoded = self.decode_table(&keys, table, &[]);
        self.report_unknown_keys(&decoded, &names, "[topology.roles]");

        decoded
    }

    /// Nodes whose role is not in `roles` get their places from `others`. The result is empty if a
    /// node has no place.
    fn assign_node_locations(&self, others: Vec<Place>, roles: &Settings) -> Vec<Place> {
        if roles.iter().next().is_none() {
            return others;
        }

        let mut places = Vec::new();
        for (role, nodes) in &self.roles {
            let names = roles.texts(role);
            let own =
                names.map(|names| names.iter().filter_map(|name| Place::parse(name)).collect());
            let own: &Vec<Place> = own.as_ref().unwrap_or(&others);
            places.extend(own.iter().cycle().take(nodes.len()).cloned());
        }

        if places.len() == self.nodes as usize {
            places
        } else {
            Vec::new()
        }
    }

    fn decode_places_and_latencies(
        &mut self,
        placement: &DecodedTopology,
    ) -> Option<TopologyConfig> {
        let settings = &placement.table.settings;
        let read_places = |key| -> Vec<Place> {
            let names = settings.texts(key).unwrap_or_default();
            names.iter().filter_map(|name| Place::parse(name)).collect()
        };
        let of_nodes = read_places("nodes");
        let of_clients = read_places("clients");
        let of_nodes = self.assign_node_locations(of_nodes, &placement.roles.settings);

        if of_nodes.is_empty() {
            let label = "expected the places of the nodes, such as `nodes = [\"eu-west-1/a\", \
                 \"us-east-1/a\"]`";
            let at = placement.table.header.clone();
            self.missing.push(Diagnostic::new(
                at,
                "`nodes` of `[topology]` is missing",
                label,
            ));
            return None;
        }

        if let Some(nodes) = self.top.settings.count("nodes")
            && let Some(extra) = self
                .list_places_with_source_spans("nodes")
                .get(nodes as usize)
        {
            let count = if nodes == 1 {
                "is one node".to_owned()
            } else {
                format!("are {nodes} nodes")
            };
            let label = format!("no node is left for this place: there {count}");
            let related = point_to_related_key("nodes", self.top.values.get("nodes"));
            self.add_error(extra.span(), "too many places", label)
                .related = related;
            return None;
        }

        let jitter = read_latency_jitter(settings)
            .map_err(|problem| self.report_conflict(&problem, &[&placement.table]));
        let distances = match self.root.get(SECTION.name)?.get_ref().get("matrix") {
            Some(value) => self.read_matrix_latencies(value, placement)?,
            None => self.read_route_latencies(placement)?,
        };
        let within = ["same_region", "same_zone", "same_rack"].map(|key| settings.duration(key));

        Some(TopologyConfig {
            nodes: of_nodes,
            clients: of_clients,
            distances,
            within,
            jitter: jitter.ok()?,
        })
    }

    fn list_places_with_source_spans(&self, key: &str) -> &'p [Value<'p>] {
        let places = self
            .root
            .get(SECTION.name)
            .and_then(|table| table.get_ref().get(key));
        places
            .and_then(|places| places.get_ref().as_array())
            .map_or(&[], |places| &places[..])
    }

    fn read_matrix_latencies(
        &mut self,
        value: &Value,
        placement: &DecodedTopology,
    ) -> Option<LatencySource> {
        let matrix_at = value.span();
        if let Some(route) = placement.routes.first() {
            let title = "routes cannot be combined with `matrix`";
            let problem = self.add_error(
                route.header.clone(),
                title,
                "expected either a matrix or routes",
            );
            problem.related = point_to_related_key("matrix", Some(&matrix_at));
            return None;
        }

        let file = self.read_referenced_file(value, value.get_ref().as_str()?)?;
        let settings = &placement.table.settings;
        let column_at = placement.table.values.get("column").unwrap_or(&matrix_at);
        let matrix = parse_latency_matrix(&file, settings.text("column").as_deref(), column_at);
        let matrix = match matrix {
            Ok(matrix) => matrix,
            Err(problems) => {
                self.report_file_errors(value, problems);
                return None;
            }
        };

        let regions: BTreeSet<&str> = matrix
            .keys()
            .flat_map(|(from, to)| [&from[..], &to[..]])
            .collect();
        let regions: Vec<&str> = regions.into_iter().collect();
        let before = self.problems.len();
        let places = ["nodes", "clients"].map(|key| self.list_places_with_source_spans(key));

        for element in places.into_iter().flatten() {
            let place = element.get_ref().as_str().and_then(Place::parse);
            if let Some(place) = place.filter(|place| !regions.contains(&place.region())) {
                let title = format!("unknown region {}", quote_input(place.region()));
                let problem =
                    self.add_error(element.span(), title, "the matrix has no such region");
                problem.related = point_to_related_key("matrix", Some(&matrix_at));
                problem.help = suggest_similar_place_name(place.region(), &regions);
            }
        }

        if self.problems.len() > before {
            return None;
        }

        let has_round_trips = settings
            .text("matrix_is")
            .is_none_or(|content| content == "rtt");
        let latencies = convert_to_one_way(&matrix, has_round_trips);

        Some(LatencySource::Matrix(latencies))
    }

    fn read_route_latencies(&mut self, placement: &DecodedTopology) -> Option<LatencySource> {
        let count_errors = |decoder: &Self| decoder.problems.len() + decoder.missing.len();
        let before = count_errors(self);
        for key in ["column", "matrix_is"] {
            if let Some(span) = placement.table.keys.get(key) {
                self.add_error(
                    span.clone(),
                    format!("`{key}` needs `matrix`"),
                    "there is no `matrix`",
                );
            }
        }

        let mut routes = Vec::new();
        for table in &placement.routes {
            let endpoints = read_route_endpoints(&table.settings);
            match (endpoints, table.settings.duration("latency")) {
                (Err(problem), _) => self.report_conflict(&problem, &[table]),
                (Ok(_), None) => {
                    let label = "expected the one-way latency of this route";
                    self.missing.push(Diagnostic::new(
                        table.header.clone(),
                        "`latency` is missing",
                        label,
                    ));
                }
                (Ok(between), Some(there)) => {
                    let back = table.settings.duration("back").unwrap_or(there);
                    routes.push(Route {
                        between,
                        there,
                        back,
                    });
                }
            }
        }

        (count_errors(self) == before).then_some(LatencySource::Routes(routes))
    }

    fn report_topology_error(
        &mut self,
        gap: TopologyError,
        plan: &TopologyConfig,
        table: &DecodedTable,
    ) {
        match (gap, &plan.distances) {
            (TopologyError::TooManyPlaces, _) => {
                let label = format!(
                    "expected {} places at most, found more",
                    Topology::MAX_PLACES
                );
                self.add_error(table.value_span("nodes"), "too many places", label);
            }
            (TopologyError::NoRoute(from, to), LatencySource::Matrix(matrix)) => {
                let (from, to) = (from.region(), to.region());
                let help = if from == to {
                    "or set the latency between zones with `same_region`"
                } else if matrix.contains_key(&(to.to_owned(), from.to_owned())) {
                    "one-way latencies need both directions of each pair, or one direction of each"
                } else {
                    "add it to the file, or choose another region"
                };

                let label = format!("expected the latency from `{from}` to `{to}`");
                let span = table.value_span("matrix");
                self.add_error(span, "the matrix is incomplete", label).help =
                    Some(help.to_owned());
            }
            (TopologyError::NoRoute(from, to), LatencySource::Routes(_)) => {
                let title = format!("no route connects `{from}` to `{to}`");
                let label =
                    "expected a `matrix`, or `[[topology.route]]` tables that connect the places";
                self.add_error(table.value_span("nodes"), title, label);
            }
        }
    }

    /// In the target `zone:eu-west-1/a`, the `noun` is `zone` and the `name` is `eu-west-1/a`.
    pub(super) fn decode_target_by_place(
        &mut self,
        value: &Value,
        noun: &str,
        name: &str,
    ) -> Option<Target> {
        let Some(level) = PlaceLevel::ALL
            .into_iter()
            .find(|level| level.name() == noun)
        else {
            let role = if self.roles.is_empty() {
                &[][..]
            } else {
                &["role"]
            };
            let names = [&Target::PLACES[..], role].concat();
            let label = "expected a place such as zone:eu-west-1/a";
            self.problems.push(Diagnostic::unknown_name(
                value.span(),
                "kind of place",
                noun,
                &names,
                label,
            ));
            return None;
        };

        let title = format!("unknown {noun} {}", quote_input(name));
        let Some(topology) = self.topology.clone() else {
            // If the section `[topology]` exists, the decoder has already reported its errors.
            if !self.root.contains_key(SECTION.name) {
                self.add_error(value.span(), title, "places need a `[topology]` section");
            }
            return None;
        };

        let place = Place::parse(name).filter(|place| place.place_level() == level);
        let nodes = place.as_ref().map_or(vec![], |place| {
            topology.list_nodes_at_place(place, self.nodes)
        });
        if let (Some(place), false) = (&place, nodes.is_empty()) {
            return Some(Target::Place {
                sort: level.name(),
                name: place.to_string(),
                nodes,
            });
        }

        let mut seen = BTreeSet::new();
        let places = topology
            .list_places()
            .iter()
            .filter_map(|place| level.find_enclosing_place(place));
        let places = places
            .filter(|place| topology.has_nodes_at_place(place))
            .map(|place| place.to_string());
        let known: Vec<String> = places.filter(|name| seen.insert(name.clone())).collect();
        let known: Vec<&str> = known.iter().map(String::as_str).collect();

        let label = match (&place, known.as_slice()) {
            (None, _) => format!(
                "the format is {noun}:{}",
                level.describe_place_name_format()
            ),
            (_, []) => format!("no node in `[topology]` has a {noun}"),
            _ => "no node is in this place".to_owned(),
        };

        self.add_error(value.span(), title, label).help = suggest_similar_place_name(name, &known);
        None
    }

    pub(super) fn decode_places(&mut self, value: &Value<'_>) -> Option<Vec<String>> {
        let expected = "places, such as [\"eu-west-1/a\", \"us-east-1/b\"]";
        let Some(list) = value.get_ref().as_array() else {
            return self.report_wrong_type(value, expected);
        };
        if list.is_empty() {
            return self
                .report_invalid_value(value, format!("expected {expected}, found an empty list"));
        }

        let expected = "a place: `region`, `region/zone` or `region/zone/rack`";
        let names = list
            .iter()
            .map(|element| match self.decode_text(element, expected)? {
                name if Place::parse(name).is_some() => Some(name.to_owned()),
                name if name.contains(Place::is_forbidden_character) => {
                    let expected = "a place without spaces, quotes, colons and commas";
                    self.report_unexpected_value(element, expected)
                }
                _ => self.report_unexpected_value(element, expected),
            });

        names.collect()
    }
}

fn suggest_similar_place_name(name: &str, known: &[&str]) -> Option<String> {
    let masked = mask_accented_letters(name);
    let mut others = known.iter().filter(|other| other.len() != name.len());
    let same = others.find(|other| mask_accented_letters(other) == masked);
    let Some(other) = same else {
        return suggest_valid_names(name, known);
    };

    let cause = "one of the names has accents as separate characters";
    Some(format!(
        "`{other}` looks the same, but {cause}: copy the name"
    ))
}

/// Replaces each accented letter with `?`, even if a program saved `é` as `e` and the accent
/// U+0301.
fn mask_accented_letters(name: &str) -> String {
    let mut masked = String::new();
    for c in name.chars() {
        // Accents, some Korean letters and Japanese sound marks combine with the previous
        // character.
        if matches!(c, '\u{300}'..='\u{36f}' | '\u{1160}'..='\u{11ff}' | '\u{3099}' | '\u{309a}') {
            masked.pop();
        }
        masked.push(if c.is_ascii() { c } else { '?' });
    }

    masked
}
