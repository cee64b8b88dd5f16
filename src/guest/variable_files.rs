//! Reads files of variables such as `.env`, and fills in variables such as `${TAG:-latest}`.
//!
//! Source: the Compose Specification.

use std::cell::Cell;

use crate::base::keys::quote_input;

const MAX_NESTING: usize = 100;
const MAX_EXPANDED_BYTES: usize = 32 << 20;

/// Counts what a project has copied. A few lines can double a variable or an anchor forty times.
#[derive(Default)]
pub(crate) struct ExpansionBudget(Cell<usize>);

impl ExpansionBudget {
    pub(crate) fn spend(&self, bytes: usize) -> Result<(), String> {
        self.0.update(|spent| spent.saturating_add(bytes));
        if self.0.get() <= MAX_EXPANDED_BYTES {
            return Ok(());
        }

        let limit = MAX_EXPANDED_BYTES >> 20;
        Err(format!(
            "expected at most {limit} MiB with all uses of variables, anchors and files"
        ))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum FileFormat {
    /// Values can have quotes, comments and variables.
    Usual,
    /// A value is the rest of its line.
    Raw,
    /// The file is one value, and has no definitions.
    Whole,
}

pub(crate) struct Definition {
    pub(crate) line: usize,
    pub(crate) name: String,
    /// A name without a template takes the value of the shell.
    pub(crate) template: Option<String>,
}

/// The error has the number of its line.
pub(crate) fn list_definitions(
    text: &str,
    format: FileFormat,
) -> Result<Vec<Definition>, (usize, String)> {
    let text = text.replace("\r\n", "\n");
    let mut definitions = Vec::new();
    let mut rest = text.trim_start();
    let (mut line, mut counted) = (1, 0);

    while !rest.is_empty() {
        let start = text.len() - rest.len();
        line += text[counted..start].matches('\n').count();
        counted = start;

        let (assignment, next) = match format {
            FileFormat::Usual => split_definition(rest).map_err(|why| (line, why))?,
            FileFormat::Raw => split_raw_definition(rest),
            FileFormat::Whole => break,
        };
        rest = next.trim_start();

        definitions.extend(assignment.map(|(name, template)| Definition {
            line,
            name: name.to_owned(),
            template,
        }));
    }
    Ok(definitions)
}

/// A name and its template.
type Assignment<'a> = (&'a str, Option<String>);

fn split_raw_definition(text: &str) -> (Option<Assignment<'_>>, &str) {
    let (line, later_lines) = text.split_once('\n').unwrap_or((text, ""));
    let parts = line.split_once('=').filter(|_| !line.starts_with('#'));

    let assignment = parts.map(|(name, value)| (name, Some(value.replace('$', "$$"))));
    (assignment, later_lines)
}

/// Also returns the rest of the text. A comment has no definition.
fn split_definition(text: &str) -> Result<(Option<Assignment<'_>>, &str), String> {
    let (line, later_lines) = text.split_once('\n').unwrap_or((text, ""));
    if line.starts_with('#') {
        return Ok((None, later_lines));
    }

    let end = line.find(['=', ':']).unwrap_or(line.len());
    let name = line[..end]
        .strip_prefix("export ")
        .unwrap_or(&line[..end])
        .trim();
    if name.is_empty()
        || !name
            .chars()
            .all(|c| c.is_alphanumeric() || "_.-[]".contains(c))
    {
        // The line can be a part of a password.
        return Err("expected `NAME=VALUE`".to_owned());
    }
    if end == line.len() {
        return Ok((Some((name, None)), later_lines));
    }

    let start = text[end + 1..].trim_start_matches([' ', '\t']);
    let (template, rest) = match start.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            read_quoted(&start[1..], quote).ok_or("the quote is not closed")?
        }
        _ => {
            let value = line[end + 1..].trim_start();
            let value = value.split_once(" #").map_or(value, |(value, _)| value);
            (value.trim_end().to_owned(), later_lines)
        }
    };
    Ok((Some((name, Some(template))), rest))
}

/// Returns a template, in which `$$` stands for a dollar, and the text behind the closing quote.
fn read_quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut template = String::new();
    let mut letters = text.chars();

    loop {
        match (letters.next()?, quote) {
            (letter, _) if letter == quote => return Some((template, letters.as_str())),
            ('$', '\'') => template += "$$",
            ('\\', _) if letters.as_str().starts_with(quote) => template.extend(letters.next()),
            ('\\', '"') => match letters.next()? {
                'n' => template.push('\n'),
                'r' => template.push('\r'),
                't' => template.push('\t'),
                '$' => template += "$$",
                '\\' => template.push('\\'),
                other => template.extend(['\\', other]),
            },
            (letter, _) => template.push(letter),
        }
    }
}

/// Also returns the names that are empty because `find` lacks them.
pub(crate) fn expand_variables(
    template: &str,
    find: &mut dyn FnMut(&str) -> Option<String>,
    budget: &ExpansionBudget,
) -> Result<(String, Vec<String>), String> {
    let mut expansion = Expansion {
        find,
        budget,
        unset: Vec::new(),
    };
    let text = expansion.expand(template, 0)?;
    Ok((text, expansion.unset))
}

struct Expansion<'a> {
    find: &'a mut dyn FnMut(&str) -> Option<String>,
    budget: &'a ExpansionBudget,
    unset: Vec<String>,
}

impl Expansion<'_> {
    fn expand(&mut self, template: &str, depth: usize) -> Result<String, String> {
        let mut result = String::new();
        let mut rest = template;

        while let Some((before, after)) = rest.split_once('$') {
            result += before;

            let (name, behind_name) = split_name(after);
            if let Some(behind) = after.strip_prefix('$') {
                result += "$";
                rest = behind;
            } else if let Some(inner) = after.strip_prefix('{') {
                let end = find_closing_brace(inner).filter(|_| depth < MAX_NESTING);
                let end = end.ok_or_else(|| reject(after))?;

                result += &self.substitute(&inner[..end], depth)?;
                rest = &inner[end + 1..];
            } else if name.is_empty() {
                result += "$";
                rest = after;
            } else {
                result += &self.look_up(name)?;
                rest = behind_name;
            }
        }
        Ok(result + rest)
    }

    /// `inner` is the text between the braces.
    fn substitute(&mut self, inner: &str, depth: usize) -> Result<String, String> {
        let (name, rest) = split_name(inner);
        let (rejects_empty, rest) = rest
            .strip_prefix(':')
            .map_or((false, rest), |rest| (true, rest));
        if !name.is_empty() && rest.is_empty() && !rejects_empty {
            return self.look_up(name);
        }

        let value = self.read(name)?;
        let value = value.filter(|value| !rejects_empty || !value.is_empty());

        match (rest.split_at_checked(1), value) {
            _ if name.is_empty() => Err(reject(&format!("{{{inner}}}"))),
            (Some(("-" | "?", _)), Some(value)) => Ok(value),
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => {
                self.expand(other, depth + 1)
            }
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", advice)), None) => {
                let advice = if advice.is_empty() {
                    "set it, or add it to `.env`"
                } else {
                    advice
                };
                Err(format!("the variable `{name}` has no value: {advice}"))
            }
            _ => Err(reject(&format!("{{{inner}}}"))),
        }
    }

    fn look_up(&mut self, name: &str) -> Result<String, String> {
        Ok(self.read(name)?.unwrap_or_else(|| {
            self.unset.push(name.to_owned());
            String::new()
        }))
    }

    fn read(&mut self, name: &str) -> Result<Option<String>, String> {
        let value = (self.find)(name);
        self.budget.spend(value.as_ref().map_or(0, String::len))?;
        Ok(value)
    }
}

fn reject(behind_dollar: &str) -> String {
    let found = quote_input(&format!("${behind_dollar}"));
    format!("expected `${{NAME}}`, `${{NAME:-DEFAULT}}` or `$$`, found {found}")
}

fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');

    match text.starts_with(|c: char| c.is_ascii_digit()) {
        true => ("", text),
        false => text.split_at(end.unwrap_or(text.len())),
    }
}

fn find_closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;

    for (position, letter) in text.char_indices() {
        match letter {
            '{' => depth += 1,
            '}' if depth == 0 => return Some(position),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}
