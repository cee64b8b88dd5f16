//! Formats the results of a comparison as text, SVG charts and an HTML page.

use super::measures::ALL_MEASURES;
use super::statistics::describe_speedup;
use super::{
    Comparison, ContestantResults, LATENCY_STATISTICS, LoadTestResult, MEASURES, MeasureId,
};
use crate::base::{SortIndirectly, pluralize};
use crate::history::shorten_text;
use crate::monitor::ProtocolEvents;
use crate::report::accounts::prefix_lower_bound;
use crate::report::charts::{
    Curve, OutageBar, draw_latency_by_throughput, draw_latency_distribution,
    draw_latency_over_time, draw_outage_bars, format_html_page, format_html_section,
    format_html_table,
};
use crate::report::figures::{NOT_REPORTED, repeats_account};
use crate::report::palette::{HEADING, escape_for_terminal, style_text};
use crate::report::{Table, format_counter_name};

#[doc(hidden)]
pub fn format_comparison_tables(comparison: &Comparison) -> String {
    use MeasureId::*;
    let Comparison {
        contestants,
        seeds,
        duration,
        warmup,
        ..
    } = comparison;
    let name = style_text(HEADING, escape_for_terminal(&comparison.scenario));
    let counts = format!(
        "{}, {}",
        pluralize(contestants.len() as u64, "contestant", "contestants"),
        pluralize(seeds.len() as u64, "seed", "seeds")
    );
    let mut text = format!("{name}: {counts}, {duration} each without the first {warmup}\n");
    text.extend(
        comparison
            .description
            .iter()
            .map(|description| escape_for_terminal(description) + "\n"),
    );

    let mut losses = vec![LostWrites, DirtyReads];
    if comparison.has_values(TwoWriters as usize) {
        losses.insert(0, TwoWriters);
    }
    if comparison.has_values(StaleReads as usize) {
        losses.extend([StaleReads, Staleness]);
    }

    text += &format_measures(comparison, "lost and stale data", &losses);
    text += &format_measures(
        comparison,
        "outages",
        &[WriteOutage, WriteOutageKeys, ReadOutage, ReadOutageKeys],
    );

    let mut service = vec![Unanswered, Throughput, Recovery];
    if comparison.has_values(Aborted as usize) {
        service.insert(1, Aborted);
    }
    text += &format_measures(comparison, "service", &service);

    text += &format_contestant_table(
        comparison,
        "latency in ms",
        LATENCY_STATISTICS,
        |contestant| {
            contestant
                .latencies
                .calculate_statistics_in_ms()
                .map(format_milliseconds)
        },
    );
    text += &format_latency_group_table(comparison);
    text += &format_measures(comparison, "work", &[Messages, Bytes, Syncs, LeaderTerms]);
    text += &format_further_measures(comparison);
    text += &format_protocol_counters(comparison);

    let skipped = describe_skipped_faults(comparison);
    if !skipped.is_empty() {
        text += &format!("\n{}\n", skipped.join("\n"));
    }
    text
}

fn format_contestant_table<'a, R: IntoIterator<Item = String>>(
    comparison: &Comparison,
    title: &str,
    columns: impl IntoIterator<Item = &'a str>,
    cells: impl Fn(&ContestantResults) -> R,
) -> String {
    let mut table = Table::default();
    table.add_heading(title, columns);
    for one in &comparison.contestants {
        table.add_row(&format!("  {}", one.name), cells(one));
    }
    format!("\n{table}")
}

fn format_latency_group_table(comparison: &Comparison) -> String {
    let mut groups: Vec<&str> = Vec::new();
    for contestant in &comparison.contestants {
        for (group, _) in contestant.list_latency_distributions().skip(1) {
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
    }

    let names = groups
        .iter()
        .map(|group| group.trim_start_matches("region:"));
    format_contestant_table(comparison, "mean in ms", names, |contestant| {
        let latencies = |group| {
            contestant
                .list_latency_distributions()
                .find(|(name, _)| name == group)
        };

        let mean = |group| latencies(group).and_then(|(_, own)| own.calculate_mean_in_ms());
        groups
            .iter()
            .map(|group| format_milliseconds(mean(group)))
            .collect::<Vec<_>>()
    })
}

fn format_milliseconds(ms: Option<f64>) -> String {
    ms.map_or_else(|| "-".to_owned(), |ms| format!("{ms:.3}"))
}

fn format_measures(comparison: &Comparison, title: &str, ids: &[MeasureId]) -> String {
    format_contestant_table(
        comparison,
        title,
        ids.iter().map(|id| MEASURES[*id as usize].title),
        |one| {
            ids.iter()
                .map(|id| format_mean(one, *id))
                .collect::<Vec<_>>()
        },
    )
}

/// Has a column for each compared figure that [`MEASURES`] lacks.
fn format_further_measures(comparison: &Comparison) -> String {
    let mut further: Vec<_> = comparison.list_measures_with_values().collect();
    further.retain(|(index, _)| *index >= MEASURES.len());
    if further.is_empty() {
        return String::new();
    }

    let titles = further.iter().map(|(_, measure)| measure.title);
    format_contestant_table(comparison, "further figures", titles, |contestant| {
        let mut cells = Vec::new();
        for (index, _) in &further {
            cells.push(match contestant.mean(*index) {
                Some((mean, _)) => format_value(contestant, *index, mean),
                None => NOT_REPORTED.to_owned(),
            });
        }
        cells
    })
}

fn format_mean(contestant: &ContestantResults, id: MeasureId) -> String {
    let Some((mean, _)) = contestant.mean(id as usize) else {
        let is_optional = matches!(
            id,
            MeasureId::LostWrites | MeasureId::DirtyReads | MeasureId::LeaderTerms
        );
        let has_messages = contestant.mean(MeasureId::Messages as usize).is_some();
        let is_unreported = is_optional || (id == MeasureId::Bytes && has_messages);
        return if is_unreported { NOT_REPORTED } else { "-" }.to_owned();
    };

    format_value(contestant, id as usize, mean)
}

fn format_value(contestant: &ContestantResults, measure: usize, mean: f64) -> String {
    let decimals = if mean.abs() >= 100.0 { 1 } else { 3 };
    let text = match ALL_MEASURES[measure].quantity.unit {
        "/op" | "" => format!("{mean:.decimals$}"),
        "%" => format!("{mean:.2} %"),
        unit => format!("{mean:.decimals$}{unit}"),
    };

    prefix_lower_bound(is_lower_bound(contestant, measure), text)
}

fn is_lower_bound(contestant: &ContestantResults, measure: usize) -> bool {
    let figure = ALL_MEASURES[measure].figure;
    figure.is_some_and(|figure| contestant.figures.is_lower_bound(figure))
}

/// The table has a row for each counter, because protocols have more counters than a line has room
/// for.
fn format_protocol_counters(comparison: &Comparison) -> String {
    let contestants = &comparison.contestants;
    let mut rows: Vec<(&str, Vec<Option<f64>>)> = Vec::new();
    for (event, names) in ProtocolEvents::NAMES.into_iter().enumerate() {
        let means = contestants
            .iter()
            .map(|one| one.calculate_event_mean(event));
        rows.push((names[0], means.collect()));
    }

    for name in comparison.list_protocol_counters() {
        if repeats_account(name) {
            continue;
        }

        let calculate_mean = |contestant: &ContestantResults| {
            let mut counters = contestant.figures.list_counters();
            let (_, histogram) = counters.find(|(own, _)| *own == name)?;
            histogram.calculate_mean()
        };
        rows.push((name, contestants.iter().map(calculate_mean).collect()));
    }

    rows.retain(|(_, means)| means.iter().any(|mean| *mean > Some(0.0)));
    if rows.is_empty() {
        return String::new();
    }

    let mut text = String::new();
    for first in (0..contestants.len()).step_by(MAX_CONTESTANT_COLUMNS) {
        let columns = first..contestants.len().min(first + MAX_CONTESTANT_COLUMNS);
        let names = contestants[columns.clone()].iter();

        let mut table = Table::default();
        table.add_heading("protocol counters", names.map(|one| one.name.as_str()));

        for (name, means) in &rows {
            let cells = means[columns.clone()]
                .iter()
                .map(|mean| mean.map_or_else(|| "-".to_owned(), |mean| format!("{mean:.2}")));
            table.add_row(&format!("  {}", format_counter_name(name)), cells);
        }

        text += &format!("\n{table}");
    }

    text
}

/// With more contestants, the table of counters continues below.
const MAX_CONTESTANT_COLUMNS: usize = 8;

/// Returns the lines that come before the ranking: lost writes, unanswered operations and outages.
pub(crate) fn describe_losses_and_outages(comparison: &Comparison) -> Vec<String> {
    let mut lines = Vec::new();
    for contestant in &comparison.contestants {
        let mut facts = Vec::new();
        if let Some(losses) = contestant.figures.describe_losses() {
            facts.push(format!(
                "{losses}; {}",
                contestant.levels_of_losses.describe()
            ));
        }

        if contestant
            .mean(MeasureId::Unanswered as usize)
            .is_some_and(|(mean, _)| mean > 0.0)
        {
            facts.push(format!(
                "{} of the operations unanswered",
                format_mean(contestant, MeasureId::Unanswered)
            ));
        }

        facts.extend(contestant.figures.describe_longest_outages());
        facts.extend(contestant.figures.describe_ongoing_outages());

        let name = shorten_text(&contestant.name);
        lines.extend(facts.into_iter().map(|fact| format!("{name}: {fact}")));
    }

    lines
}

/// Returns the sentences that follow the number of runs in the closing line, each with a space
/// before it.
pub(crate) fn summarize_losses_and_outages(comparison: &Comparison) -> String {
    let mut text = String::new();
    let mut unavailable = Vec::new();
    for contestant in &comparison.contestants {
        let name = shorten_text(&contestant.name);
        if contestant.figures.describe_losses().is_some() {
            let levels = contestant.levels_of_losses.describe();
            text += &format!(" {name} lost acknowledged writes; {levels}.");
        }
        if contestant.figures.describe_ongoing_outages().is_some() {
            unavailable.push(name);
        }
    }

    if !unavailable.is_empty() {
        text += &format!(
            " An outage lasted to the end of a run of {}.",
            unavailable.join(", ")
        );
    }

    text
}

/// A contestant with fewer faults may have better results.
fn describe_skipped_faults(comparison: &Comparison) -> Vec<String> {
    let runs = comparison.seeds.len();
    let line = |contestant: &ContestantResults| {
        let name = shorten_text(&contestant.name);
        let count = contestant.runs_with_skipped_faults;
        format!(
            "{name}: {count} of {} skipped a fault that had no matching target",
            pluralize(runs, "run", "runs")
        )
    };

    comparison
        .contestants
        .iter()
        .filter(|one| one.runs_with_skipped_faults > 0)
        .map(line)
        .collect()
}

#[doc(hidden)]
pub fn format_latency_under_load(load: &[LoadTestResult]) -> Table {
    let mut sorted: Vec<&LoadTestResult> = load.iter().collect();
    sorted.sort_indirectly_by_key(|served| {
        load.iter()
            .position(|first| first.contestant == served.contestant)
    });

    let mut table = Table::default();
    table.add_heading("load", ["offered", "served", "mean ms", "p50 ms", "p99 ms"]);

    for served in sorted {
        let rates = [served.offered_per_s, served.served_per_s].map(|rate| format!("{rate:.1}/s"));
        let latencies = [served.mean_ms, served.p50_ms, served.p99_ms].map(|ms| format!("{ms:.3}"));
        table.add_row(
            &format!("  {}", served.contestant),
            rates.into_iter().chain(latencies),
        );
    }

    table
}

#[doc(hidden)]
pub fn describe_contestant_differences(
    comparison: &Comparison,
) -> Vec<(&'static str, Vec<String>)> {
    const COMPARED_MEASURES: [(MeasureId, &str); 3] = [
        (MeasureId::Mean, "mean latency"),
        (MeasureId::P99, "99th percentile of the latency"),
        (MeasureId::Throughput, "throughput"),
    ];

    let rankings = COMPARED_MEASURES
        .iter()
        .map(|&(id, title)| (title, rank_contestants(comparison, id)));
    rankings
        .filter(|(_, sentences)| !sentences.is_empty())
        .collect()
}

/// Compares the best contestant with the others. A value that consists of stalls and timeouts is
/// not ranked.
fn rank_contestants(comparison: &Comparison, id: MeasureId) -> Vec<String> {
    let measure = id as usize;
    let better = MEASURES[measure].better;
    let name = |index: usize| shorten_text(&comparison.contestants[index].name);

    let mut ranked = Vec::new();
    let mut unranked = Vec::new();
    for (index, contestant) in comparison.contestants.iter().enumerate() {
        if let Some(share) = contestant.stalled.find_excessive_share(id) {
            let percent = 100.0 * share;
            unranked.push(format!(
                "{} is not ranked: stalls and timeouts make up {percent:.0} % of its value",
                name(index)
            ));
        } else if let Some((mean, _)) = contestant.mean(measure) {
            ranked.push((index, better.find_worse_sign() * mean));
        }
    }

    let Some(&(best, _)) = ranked.iter().min_by(|a, b| a.1.total_cmp(&b.1)) else {
        return unranked;
    };

    let winner = &comparison.contestants[best];
    let mut sentences = Vec::new();
    for &(other, _) in ranked.iter().filter(|(other, _)| *other != best) {
        let Some((contrast, _)) = comparison.contrast(best, other, measure) else {
            continue;
        };
        let mut sentence = describe_speedup(&name(best), &name(other), &contrast, better);
        if contrast.is_detected() && winner.figures.describe_losses().is_some() {
            let lost = format_mean(winner, MeasureId::LostWrites);
            sentence += &format!(", but lost {lost} acknowledged writes a run");
        }
        sentences.push(sentence);
    }

    sentences.extend(unranked);
    sentences
}

#[doc(hidden)]
pub struct ComparisonChart {
    pub file: &'static str,
    heading: &'static str,
    words: &'static str,
    pub svg: String,
}

#[doc(hidden)]
pub const BY_THROUGHPUT: &str = "latency-by-throughput.svg";

#[doc(hidden)]
pub fn draw_comparison_charts(
    comparison: &Comparison,
    load: &[LoadTestResult],
) -> Vec<ComparisonChart> {
    let curves = |points: &dyn Fn(&ContestantResults) -> Vec<(f64, f64)>| -> Vec<Curve> {
        let contestants = comparison.contestants.iter();
        contestants
            .map(|one| Curve {
                name: one.name.clone(),
                points: points(one),
            })
            .collect()
    };

    let mut outages = Vec::new();
    for contestant in &comparison.contestants {
        let measure = MeasureId::Outage as usize;
        let Some((mean_ms, interval)) = contestant.mean(measure) else {
            continue;
        };

        let mut name = contestant.name.clone();
        if is_lower_bound(contestant, measure) {
            name += " (at least)";
        }

        outages.push(OutageBar {
            name,
            value: mean_ms / 1e3,
            low: interval.map_or(mean_ms, |interval| interval.low) / 1e3,
            high: interval.map_or(mean_ms, |interval| interval.high) / 1e3,
        });
    }

    let over_time = curves(&|contestant| comparison.list_latencies_over_time(contestant));
    let mut pictures = vec![
        ComparisonChart {
            file: "latency.svg",
            heading: "Latency",
            words: "Share of operations that took no longer than the given latency, over all \
                 seeds. A curve further to the left is faster. The upper end of a curve shows \
                 the tail latency.",
            svg: draw_latency_distribution(&curves(&|one| one.latencies.list_latency_cdf_points())),
        },
        ComparisonChart {
            file: "latency-over-time.svg",
            heading: "Latency over time",
            words: "Mean latency of the operations by their start time, over all seeds. A band \
                 marks a fault that was active in most runs.",
            svg: draw_latency_over_time(&over_time, &comparison.find_frequent_fault_periods()),
        },
        ComparisonChart {
            file: "outages.svg",
            heading: "Outages",
            words: "Longest time in which the reads or the writes of a shard, or of the whole \
                 cluster, failed, timed out or stalled: the mean over all seeds, with its 95 % \
                 confidence interval.",
            svg: draw_outage_bars(&outages),
        },
    ];

    if !load.is_empty() {
        let by_throughput = curves(&|contestant| {
            let own = load
                .iter()
                .filter(|served| served.contestant == contestant.name);
            own.map(|served| (served.served_per_s, served.mean_ms))
                .collect()
        });
        pictures.push(ComparisonChart {
            file: BY_THROUGHPUT,
            heading: "Latency under load",
            words: "Latency under increasing load. Clients start operations at a fixed rate, \
                 even if earlier operations are unanswered. A contestant is saturated where its \
                 curve turns upwards.",
            svg: draw_latency_by_throughput(&by_throughput),
        });
    }

    pictures
}

#[doc(hidden)]
pub fn create_html_page(comparison: &Comparison, pictures: &[ComparisonChart]) -> String {
    let Comparison {
        description,
        seeds,
        duration,
        warmup,
        ..
    } = comparison;
    let description = description.as_deref().unwrap_or_default();
    let count = seeds.len();
    let lead = format!(
        "{description}\n\
         \n\
         {}. Each run lasts {duration}, and its first {warmup} are ignored. With the \
         same seed, all contestants get the same operations, delays, losses and faults, so \
         results are compared seed by seed.",
        pluralize(count, "seed", "seeds")
    );

    let mut sections = String::new();
    let losses_and_outages = describe_losses_and_outages(comparison);
    if !losses_and_outages.is_empty() {
        let words = losses_and_outages.join(".\n\n") + ".";
        sections += &format_html_section("Losses, unanswered operations and outages", &words, "");
    }

    let mut paragraphs = Vec::new();
    for (title, lines) in describe_contestant_differences(comparison) {
        let mut title = title.to_owned();
        title[..1].make_ascii_uppercase();
        paragraphs.push(format!("{title}: {}.", lines.join("; ")));
    }
    for line in describe_skipped_faults(comparison) {
        paragraphs.push(line + ".");
    }
    let latencies = format_html_table(&create_latency_table_rows(comparison));
    sections += &format_html_section("Latency comparison", &paragraphs.join("\n\n"), &latencies);

    for chart in pictures {
        let figure = format!("<figure>\n{}</figure>\n", chart.svg);
        sections += &format_html_section(chart.heading, chart.words, &figure);
    }

    let words = "Means over all seeds, with their 95 % confidence intervals.";
    let measures = format_html_table(&create_measure_table_rows(comparison));
    sections += &format_html_section("Mean measurements of a run", words, &measures);
    format_html_page(&comparison.scenario, &lead, &sections)
}

fn create_latency_table_rows(comparison: &Comparison) -> Vec<Vec<String>> {
    let mut heading = vec!["latency in ms".to_owned()];
    heading.extend(LATENCY_STATISTICS.map(str::to_owned));

    let mut rows = vec![heading];
    for contestant in &comparison.contestants {
        let mut row = vec![contestant.name.clone()];
        for figure in contestant.latencies.calculate_statistics_in_ms() {
            row.push(match figure {
                Some(ms) => format!("{ms:.3}"),
                None => "–".to_owned(),
            });
        }
        rows.push(row);
    }

    rows
}

fn create_measure_table_rows(comparison: &Comparison) -> Vec<Vec<String>> {
    let mut heading = vec![String::new()];
    for contestant in &comparison.contestants {
        heading.push(contestant.name.clone());
    }

    let mut rows = vec![heading];
    for (index, measure) in comparison.list_measures_with_values() {
        let mut title = measure.title.to_owned();
        if !measure.unit.is_empty() {
            title += &format!(" ({})", measure.unit);
        }

        let mut row = vec![title];
        for contestant in &comparison.contestants {
            row.push(format_mean_with_margin(contestant, index));
        }
        rows.push(row);
    }

    rows
}

fn format_mean_with_margin(contestant: &ContestantResults, measure: usize) -> String {
    let Some((mean, interval)) = contestant.mean(measure) else {
        return "–".to_owned();
    };

    let mut text = format!("{mean:.3}");
    if let Some(interval) = interval {
        text += &format!(" ± {:.3}", interval.half_width());
    }

    prefix_lower_bound(is_lower_bound(contestant, measure), text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;
    use crate::compare::Observation;
    use crate::registry;
    use crate::scenario::{Source, read};

    /// ABD has no leader, so a fault that isolates the leader is skipped.
    #[test]
    fn report_lists_protocols_with_skipped_faults() {
        const SETTINGS: &str = "nodes = 3\n\
             duration = \"2s\"\n\
             [clients]\n\
             cas = 0\n\
             [[faults]]\n\
             kind = \"partition\"\n\
             isolate = \"leader\"\n\
             every = \"500ms\"\n\
             for = \"200ms\"\n";

        let scenarios = ["raft", "abd"].map(|protocol| {
            let text = format!("protocol = \"{protocol}\"\n{SETTINGS}");
            let source = Source {
                path: "test.toml",
                name: "test".to_owned(),
                text: text.as_bytes(),
            };

            (
                protocol.to_owned(),
                read(source, &registry::specs()).unwrap(),
            )
        });
        let contestants = scenarios
            .each_ref()
            .map(|(name, scenario)| (name.clone(), scenario));
        let mut comparison = Comparison::new("test", &contestants);

        for seed in 0..3 {
            comparison.take(&contestants.each_ref().map(|(_, scenario)| {
                let outcome = registry::run(scenario, Seed(seed), &mut ());
                let operations = outcome.history.operations().unwrap();
                Observation::new(scenario, outcome, &operations, None)
            }));
        }

        let line = "abd: 3 of 3 runs skipped a fault that had no matching target";
        let text = format_comparison_tables(&comparison);
        assert!(
            text.ends_with(&format!("\n\n{line}\n")) && !text.contains("raft: "),
            "{text}"
        );
        assert!(create_html_page(&comparison, &[]).contains(&format!("<p>{line}.</p>")));
    }
}
