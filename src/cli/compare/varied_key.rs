//! Parses and validates the option `--vary KEY=A,B,C`.

use crate::base::pluralize;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct VariedKey {
    pub(super) key: String,
    /// Each value has the syntax of `--set`.
    pub(super) values: Vec<String>,
}

const EXAMPLE: &str = "expected KEY=A,B,C, such as network.loss=0,0.01,0.05";

impl VariedKey {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (key, list) = text.split_once('=').ok_or(EXAMPLE)?;
        let key = key.trim();
        if key.is_empty() {
            return Err(format!("the key is missing: {EXAMPLE}"));
        }
        if key == "seed" {
            return Err("a comparison ignores `seed`: choose the seeds with --seeds".to_owned());
        }

        let values = split_values(list)?;
        if let Some(index) = values.iter().position(String::is_empty) {
            return Err(format!("value {} is empty: {EXAMPLE}", index + 1));
        }
        if values.len() < 2 {
            return Err(
                "found one value: separate two or more with commas, or use --set".to_owned(),
            );
        }

        Ok(VariedKey {
            key: key.to_owned(),
            values,
        })
    }
}

/// Splits at the commas outside of brackets, braces and quotes.
fn split_values(list: &str) -> Result<Vec<String>, String> {
    let mut values = Vec::new();
    let mut value = String::new();
    let mut closers: Vec<char> = Vec::new();
    let mut is_escaped = false;

    for letter in list.chars() {
        // `--set` takes a word such as `it's` as it is.
        let is_toml = !closers.is_empty() || value.trim().is_empty();

        match (closers.last(), letter) {
            _ if is_escaped => is_escaped = false,
            (Some('"'), '\\') => is_escaped = true,
            (Some(closer), _) if *closer == letter => {
                closers.pop();
            }
            (Some('"' | '\''), _) => {}
            (_, '"' | '\'') if is_toml => closers.push(letter),
            (_, '[') if is_toml => closers.push(']'),
            (_, '{') if is_toml => closers.push('}'),
            (None, ',') => {
                values.push(value.trim().to_owned());
                value.clear();
                continue;
            }
            _ => {}
        }

        value.push(letter);
    }

    if let Some(closer) = closers.last() {
        let number = values.len() + 1;
        return Err(format!("value {number} lacks a closing `{closer}`"));
    }

    values.push(value.trim().to_owned());
    Ok(values)
}

/// Returns the settings of each point, in the syntax of `--set`. Several keys change in step.
pub(super) fn list_settings_of_points(
    varied: &[VariedKey],
    set: &[String],
) -> Result<Vec<Vec<String>>, String> {
    reject_conflicts(varied, set)?;

    let mut points: Vec<Vec<String>> = Vec::new();
    for index in 0..varied[0].values.len() {
        let format_setting = |one: &VariedKey| format!("{}={}", one.key, one.values[index]);
        let settings: Vec<String> = varied.iter().map(format_setting).collect();

        if points.contains(&settings) {
            let settings = settings.join(" ");
            return Err(format!("--vary has `{settings}` twice: remove one"));
        }
        points.push(settings);
    }

    Ok(points)
}

fn reject_conflicts(varied: &[VariedKey], set: &[String]) -> Result<(), String> {
    let first = &varied[0];

    for (index, VariedKey { key, values }) in varied.iter().enumerate() {
        let mut set_keys = set.iter().filter_map(|setting| setting.split_once('='));
        if set_keys.any(|(other, _)| other.trim() == key) {
            return Err(format!("both --set and --vary have `{key}`: remove one"));
        }

        if varied[..index].iter().any(|other| other.key == *key) {
            return Err(format!(
                "`{key}` is varied twice: list all its values in one --vary"
            ));
        }

        if values.len() != first.values.len() {
            return Err(format!(
                "`{}` has {}, but `{key}` has {}: several --vary options change their keys in \
                 step, so they need equally many values",
                first.key,
                pluralize(first.values.len(), "value", "values"),
                values.len()
            ));
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_in_brackets_and_quotes_do_not_split() {
        let cases: [&[&str]; 5] = [
            &["1ms", "2m 30s"],
            &["[[0, 1], [2]]", "[]"],
            &[r#"{ uniform = ["1ms", "2ms"] }"#, "3ms"],
            &[r#""a,\"],b""#, r"'c,\'", r#"["}", ","]"#],
            &["it's", "a[", "b"],
        ];

        for values in cases {
            assert_eq!(split_values(&values.join(" , ")).unwrap(), values);
        }
    }
}
