//! Computes the scales and ticks of chart axes, and formats the numbers in charts.

use indicatif::HumanCount;

#[derive(Clone, Debug)]
pub(super) struct Scale {
    transform: fn(f64) -> f64,
    ends: (f64, f64),
    pub(super) ticks: Vec<(f64, String)>,
}

impl Scale {
    pub(super) fn create_linear_scale(values: impl Iterator<Item = f64>) -> Self {
        let (min, max) = find_minimum_and_maximum(values).unwrap_or((0.0, 1.0));
        let low = min.min(0.0);
        let high = if max > low {
            max + (max - low) * 0.02
        } else {
            low + 1.0
        };

        Scale {
            transform: |value| value,
            ends: (low, high),
            ticks: create_linear_ticks(low, high),
        }
    }

    pub(super) fn create_logarithmic_scale(values: impl Iterator<Item = f64>) -> Self {
        let range = find_minimum_and_maximum(values.filter(|value| *value > 0.0));
        let Some((min, max)) = range else {
            return Scale::create_linear_scale(std::iter::empty());
        };

        // The axis covers at least a factor of two, so that small differences do not look large.
        let margin = (2.0 * min / max).max(1.0).sqrt() * 1.05;
        let low = min / margin;
        let high = max * margin;
        let ends = (libm::log10(low), libm::log10(high));
        Scale {
            transform: libm::log10,
            ends,
            ticks: create_logarithmic_ticks(low, high),
        }
    }

    pub(super) fn choose_logarithmic_or_linear_scale(
        values: impl Iterator<Item = f64> + Clone,
    ) -> Self {
        let range = find_minimum_and_maximum(values.clone().filter(|value| *value > 0.0));
        let is_wide = range.is_some_and(|(min, max)| max > 20.0 * min);
        if is_wide {
            Scale::create_logarithmic_scale(values)
        } else {
            Scale::create_linear_scale(values)
        }
    }

    /// The shares 0, 0.9, 0.99 and 0.999 are equally spaced on the axis.
    pub(super) fn create_percentile_scale(shares: impl Iterator<Item = f64>) -> Self {
        let max = shares.filter(|share| *share < 1.0).fold(0.0, f64::max);
        let high = count_leading_nines(max).clamp(3.0, 6.0) + 0.35;
        let marked = [0.0, 0.5, 0.9, 0.99, 0.999, 0.999_9, 0.999_99, 0.999_999];
        let labels = [
            "0 %",
            "50 %",
            "90 %",
            "99 %",
            "99.9 %",
            "99.99 %",
            "99.999 %",
            "99.9999 %",
        ];
        let ticks = marked
            .into_iter()
            .zip(labels)
            .filter(|tick| count_leading_nines(tick.0) < high - 0.2);
        let ticks = ticks
            .chain([(1.0, "all")])
            .map(|(share, label)| (share, label.to_owned()))
            .collect();

        Scale {
            transform: count_leading_nines,
            ends: (0.0, high),
            ticks,
        }
    }

    /// Cuts off the part of the axis below `value`.
    pub(super) fn start_at(mut self, value: f64) -> Self {
        self.ends.0 = (self.transform)(value);
        self.ticks.retain(|(tick, _)| *tick >= value);
        self
    }

    pub(super) fn create_share_scale() -> Self {
        let create_tick = |percent: u8| (f64::from(percent) / 100.0, format!("{percent} %"));

        Scale {
            transform: |value| value,
            ends: (0.0, 1.0),
            ticks: [0, 25, 50, 75, 90].map(create_tick).to_vec(),
        }
    }

    /// The axis reaches beyond the outer ticks by `margin`, a share of the distance between them.
    pub(super) fn create_scale_of_ticks(
        mut ticks: Vec<(f64, String)>,
        is_logarithmic: bool,
        margin: f64,
    ) -> Self {
        ticks.sort_by(|a, b| a.0.total_cmp(&b.0));

        let transform: fn(f64) -> f64 = if is_logarithmic {
            libm::log10
        } else {
            |value| value
        };
        let places = ticks.iter().map(|(value, _)| transform(*value));
        let (low, high) = find_minimum_and_maximum(places).unwrap_or((0.0, 1.0));
        let margin = if high > low {
            margin * (high - low)
        } else {
            1.0
        };

        Scale {
            transform,
            ends: (low - margin, high + margin),
            ticks,
        }
    }

    pub(super) fn position(&self, value: f64) -> f64 {
        let (low, high) = self.ends;
        let position = ((self.transform)(value) - low) / (high - low);
        // The logarithm of a negative value is NaN.
        if position.is_nan() {
            0.0
        } else {
            position.clamp(0.0, 1.0)
        }
    }
}

fn count_leading_nines(share: f64) -> f64 {
    -libm::log10((1.0 - share).max(1e-9))
}

fn find_minimum_and_maximum(values: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    values
        .filter(|value| value.is_finite())
        .fold(None, |range, value| {
            let (min, max) = range.unwrap_or((value, value));
            Some((value.min(min), value.max(max)))
        })
}

fn create_linear_ticks(low: f64, high: f64) -> Vec<(f64, String)> {
    let rough = (high - low) / 6.0;
    let exponent = libm::floor(libm::log10(rough));
    let power = libm::pow(10.0, exponent);
    let step = [1.0, 2.0, 5.0]
        .into_iter()
        .map(|digit| digit * power)
        .find(|step| *step >= rough);
    let (step, exponent) = step.map_or((10.0 * power, exponent + 1.0), |step| (step, exponent));
    let decimals = (-exponent).max(0.0) as usize;
    let first = libm::ceil(low / step) as i64;
    let last = libm::floor(high / step) as i64;
    let values = (first..=last).map(|multiple| multiple as f64 * step);

    values
        .map(|value| (value, format_number_with_decimals(value, decimals)))
        .collect()
}

fn create_logarithmic_ticks(low: f64, high: f64) -> Vec<(f64, String)> {
    let first = libm::floor(libm::log10(low)) as i32;
    let last = libm::floor(libm::log10(high)) as i32;
    let exponents = (first..=last).step_by(1 + (last - first) as usize / 10);
    for digits in [&[1.0][..], &[1.0, 2.0, 5.0]] {
        let all = exponents
            .clone()
            .flat_map(|exponent| digits.iter().map(move |digit| (exponent, digit)));
        let ticks = all.map(|(exponent, digit)| {
            let value = digit * libm::pow(10.0, f64::from(exponent));
            (
                value,
                format_number_with_decimals(value, (-exponent).max(0) as usize),
            )
        });
        let ticks: Vec<_> = ticks
            .filter(|(value, _)| (low..=high).contains(value))
            .collect();

        if ticks.len() >= 4 {
            return ticks;
        }
    }

    create_linear_ticks(low, high)
}

fn format_number_with_decimals(value: f64, decimals: usize) -> String {
    if value.abs() >= 1e15 {
        return format!("{value:.0e}");
    }

    let text = format!("{:.decimals$}", value.abs());
    let (whole, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
    let sign = if value < 0.0 { "−" } else { "" };
    format!(
        "{sign}{}{rest}",
        HumanCount(whole.parse().unwrap_or_default())
    )
}

/// Rounds numbers below 100 to three significant digits, with at most three decimal places. Rounds
/// numbers from 100 on to whole numbers.
pub(super) fn format_rounded_number(value: f64) -> String {
    let decimals = match value.abs() {
        size if size == 0.0 || size >= 99.95 => 0,
        tens if tens >= 9.995 => 1,
        ones if ones >= 0.9995 => 2,
        _ => 3,
    };
    format_number_with_decimals(value, decimals)
}

pub(super) fn format_short_number(value: f64) -> String {
    let text = format_rounded_number(value);
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_tick_labels(scale: &Scale) -> Vec<&str> {
        scale
            .ticks
            .iter()
            .map(|(_, label)| label.as_str())
            .collect()
    }

    #[test]
    fn axis_ticks_are_round_numbers() {
        assert_eq!(
            list_tick_labels(&Scale::create_linear_scale([3.0, 61.0].into_iter())),
            ["0", "20", "40", "60"]
        );
        assert_eq!(
            list_tick_labels(&Scale::create_linear_scale([0.07].into_iter())),
            ["0.00", "0.02", "0.04", "0.06"]
        );

        let decades = Scale::create_logarithmic_scale([0.2, 30_000.0].into_iter());
        assert_eq!(
            list_tick_labels(&decades),
            ["1", "10", "100", "1,000", "10,000"]
        );
        assert_eq!(
            list_tick_labels(&Scale::create_logarithmic_scale([0.9, 21.0].into_iter())),
            ["1", "2", "5", "10", "20"]
        );
        assert_eq!(
            list_tick_labels(&Scale::create_logarithmic_scale([10.0, 11.0].into_iter())),
            ["8", "10", "12", "14"]
        );
    }

    #[test]
    fn positions_grow_with_values_and_stay_on_the_axis() {
        let values = [
            f64::NEG_INFINITY,
            -3.0,
            0.0,
            0.5,
            1.0,
            7.0,
            90.0,
            1e9,
            f64::INFINITY,
        ];

        for scale in [Scale::create_linear_scale, Scale::create_logarithmic_scale]
            .map(|scale| scale([0.7, 100.0].into_iter()))
        {
            let positions = values.map(|value| scale.position(value));
            assert!(
                positions.is_sorted() && positions[0] == 0.0 && positions[8] == 1.0,
                "{positions:?}"
            );
        }

        let log = Scale::create_logarithmic_scale([1.0, 100.0].into_iter());
        assert!((log.position(10.0) - 0.5).abs() < 1e-9);

        let tail = Scale::create_percentile_scale([0.5, 0.9995, 1.0].into_iter());
        assert!(
            (tail.position(0.999) - 3.0 * tail.position(0.9)).abs() < 1e-9
                && tail.position(1.0) == 1.0
        );
    }

    #[test]
    fn axis_scale_accepts_empty_and_infinite_values() {
        let cases: [&[f64]; 5] = [&[], &[f64::NAN], &[0.0], &[5.0], &[f64::INFINITY, -1.0]];
        for values in cases {
            for scale in [
                Scale::create_linear_scale,
                Scale::create_logarithmic_scale,
                Scale::create_percentile_scale,
            ]
            .map(|scale| scale(values.iter().copied()))
            {
                assert!(scale.ticks.len() >= 2, "{values:?}: {scale:?}");
                assert!(
                    (0.0..=1.0).contains(&scale.position(0.3)),
                    "{values:?}: {scale:?}"
                );
            }
        }
    }

    #[test]
    fn numbers_have_three_digits_and_grouped_thousands() {
        let cases = [
            (0.0, "0"),
            (1_234_567.0, "1,234,567"),
            (999.0, "999"),
            (99.96, "100"),
            (12.34, "12.3"),
            (1.5, "1.5"),
            (0.0421, "0.042"),
            (-1_500.0, "−1,500"),
        ];

        for (value, expected) in cases {
            assert_eq!(format_short_number(value), expected);
        }
        assert_eq!(format_number_with_decimals(1000.0, 2), "1,000.00");
    }
}
