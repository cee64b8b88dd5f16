//! Shortens an explanation, so that the report of a failure fits on one screen.

use std::cmp::Reverse;
use std::ops::Range;

use super::explanation::{Explanation, Sentence, Subject, Weight};
use crate::report::wrap::wrap_text;
use crate::run::{CheckResult, Outcome};

/// The marks of omissions and the rest of a report take about 25 further lines.
const MAX_LINES: usize = 20;
/// Above this height, even the steps that may belong to the cause give way.
const MAX_LINES_OF_CAUSE: usize = 26;
/// A longer message of the check takes its further lines from the explanation, up to half of it.
const USUAL_LINES_OF_CLAIM: usize = 6;
/// A shorter text would not repay the line that says so.
const MIN_SAVED_LINES: usize = 4;
const OMISSION: &str = "…";

impl Explanation<'_> {
    /// Omits the background, long quotations, the minor items of the longest lists, and then the longest
    /// sentences. The operations and the likeliest cause stay. `width` is that of the terminal.
    pub(super) fn fit_to_screen(&mut self, width: usize, outcome: &Outcome) {
        let measure = |sentence: &Sentence| count_lines(&sentence.text, sentence.depth, width);
        let mut heights = Vec::from_iter(self.sentences.iter().map(measure));

        let claim = outcome.violation().and_then(|check| check.detail.as_ref());
        let claim = claim.filter(|_| self.recording.has_servers);
        let claim = claim.map_or(0, |text| count_lines(text, 0, width));
        let taken = claim.saturating_sub(USUAL_LINES_OF_CLAIM);
        let [max_lines, max_lines_of_cause] =
            [MAX_LINES, MAX_LINES_OF_CAUSE].map(|lines| lines - taken.min(lines / 2));

        let whole: usize = heights.iter().sum();
        if whole <= max_lines {
            return;
        }
        for (height, sentence) in heights.iter_mut().zip(&self.sentences) {
            *height *= usize::from(sentence.weight != Weight::Background);
        }

        // A quotation of one line is worth more than the last items of a list.
        let mut briefs = Vec::new();
        for (index, sentence) in self.sentences.iter().enumerate() {
            if let Some(brief) = sentence.brief.as_ref().filter(|_| heights[index] > 1) {
                heights[index] = count_lines(brief, sentence.depth, width);
                briefs.push(index);
            }
        }

        // The steps of a server are its damages, and those of a final state were each chosen as a cause.
        let is_of_final_state = |check: &CheckResult| check.at.is_none();
        let keeps_steps =
            self.recording.has_servers || outcome.violation().is_some_and(is_of_final_state);

        while heights.iter().sum::<usize>() > max_lines
            && let Some(omitted) = self.choose_omission(&heights, keeps_steps)
        {
            heights[omitted].fill(0);
        }
        while heights.iter().sum::<usize>() > max_lines_of_cause
            && let Some(omitted) = self.choose_longest_sentence(&heights)
        {
            heights[omitted].fill(0);
        }
        if whole - heights.iter().sum::<usize>() < MIN_SAVED_LINES {
            return;
        }

        for index in briefs {
            let sentence = &mut self.sentences[index];
            sentence.text = sentence.brief.take().unwrap_or_default();
        }

        // A list without its heading needs no mark.
        let mut has_mark = false;
        for (sentence, height) in std::mem::take(&mut self.sentences).into_iter().zip(heights) {
            if sentence.depth == 0 {
                has_mark = height == 0;
            }
            if height > 0 {
                self.sentences.push(sentence);
            } else if sentence.depth == 1
                && sentence.weight != Weight::Background
                && !std::mem::replace(&mut has_mark, true)
            {
                self.add(1, OMISSION.to_owned(), None);
            }
        }
        self.add(0, "--verbose has all steps.".to_owned(), None);
    }

    /// Returns an item with its details, or only these. A height of 0 marks an earlier omission.
    fn choose_omission(&self, heights: &[usize], keeps_steps: bool) -> Option<Range<usize>> {
        let items = self.split_at_depth(1, 0..self.sentences.len());
        let details = items
            .iter()
            .filter(|item| matches!(self.sentences[item.start].subject, Some(Subject::Step(_))))
            .map(|item| item.start + 1..item.end)
            .rfind(|details| heights[details.clone()].iter().any(|height| *height > 0));
        if details.is_some() && !keeps_steps {
            return details;
        }

        let choose_in_list = |list: Range<usize>| {
            let mut items = self.split_at_depth(1, list.clone());
            items.retain(|item| heights[item.start] > 0);

            let is_ranked =
                |item: &&Range<usize>| self.sentences[item.start].weight == Weight::Ranked;
            let least = items.iter().skip(1).rfind(is_ranked).cloned();

            // In other lists, the last item is the nearest to the failure.
            items.pop();
            let mut items = items.into_iter();
            let omitted = least
                .or_else(|| items.find(|item| self.is_optional(item.start, &list, keeps_steps)))?;
            Some((heights[list].iter().sum::<usize>(), omitted))
        };

        let lists = self.split_at_depth(0, 0..self.sentences.len());
        let choices = lists.into_iter().filter_map(choose_in_list);
        choices
            .max_by_key(|(height, _)| *height)
            .map(|(_, item)| item)
    }

    /// Returns a detail, or an item with its details. The last item of a list goes last, with its heading.
    fn choose_longest_sentence(&self, heights: &[usize]) -> Option<Range<usize>> {
        let mut choices = Vec::new();

        for list in self.split_at_depth(0, 0..self.sentences.len()) {
            let mut items = self.split_at_depth(1, list.clone());
            items.retain(|item| heights[item.start] > 0);
            let details = self.split_at_depth(2, list.clone());

            let last = items.pop();
            let parts = details.into_iter().chain(items.iter().cloned());
            choices.extend(parts.map(|part| (true, part.start, part)));

            let is_fault = |item: &Range<usize>| {
                matches!(self.sentences[item.start].subject, Some(Subject::Fault(_)))
            };
            if let Some(last) = last.filter(|last| !is_fault(last)) {
                let is_alone = items.is_empty() && self.sentences[list.start].number.is_none();
                choices.push((false, last.start, if is_alone { list } else { last }));
            }
        }

        choices.retain(|(_, index, range)| {
            let Sentence {
                number,
                weight,
                subject,
                ..
            } = &self.sentences[*index];
            let is_blamed =
                matches!(subject, Some(Subject::Fault(fault)) if self.blamed_fault == Some(*fault));
            let must_stay = number.is_some() || *weight == Weight::Essential || is_blamed;
            heights[*index] > 0 && !must_stay && !self.has_focus(range.clone())
        });

        let rank =
            |(is_early, index, _): &(bool, usize, _)| (*is_early, heights[*index], Reverse(*index));
        choices
            .into_iter()
            .max_by_key(rank)
            .map(|(.., range)| range)
    }

    /// Returns each sentence of `depth` within `range`, together with its details.
    fn split_at_depth(&self, depth: usize, range: Range<usize>) -> Vec<Range<usize>> {
        let find_end = |start: usize| {
            let mut later = start + 1..range.end;
            (later.find(|index| self.sentences[*index].depth <= depth)).unwrap_or(range.end)
        };
        let starts = (range.clone()).filter(|index| self.sentences[*index].depth == depth);
        starts.map(|start| start..find_end(start)).collect()
    }

    pub(super) fn has_focus(&self, range: Range<usize>) -> bool {
        let is_focus = |sentence: &Sentence| match (sentence.subject, self.focus) {
            (Some(Subject::Step(step)), Some((_, focus))) => step == focus,
            _ => false,
        };
        self.sentences[range].iter().any(is_focus)
    }

    /// In the `list` that has the cause, all steps of its node belong to it.
    fn is_optional(&self, index: usize, list: &Range<usize>, keeps_steps: bool) -> bool {
        let steps = &self.recording.steps;
        let cause = self.focus.map(|(_, step)| step);
        let cause = cause.filter(|_| self.has_focus(list.clone()));

        let sentence = &self.sentences[index];
        match sentence.subject {
            _ if sentence.number.is_some() || sentence.weight == Weight::Essential => false,
            Some(Subject::Step(_)) if keeps_steps => false,
            Some(Subject::Step(step)) => cause.is_none_or(|at| steps[at].lane != steps[step].lane),
            Some(Subject::Fault(fault)) => self.blamed_fault != Some(fault),
            Some(Subject::Message(_)) => true,
            Some(Subject::Operation(_)) | None => false,
        }
    }
}

fn count_lines(text: &str, depth: usize, width: usize) -> usize {
    let line = format!("{}{text}", "  ".repeat(depth + 1));
    usize::from(!text.is_empty()) * wrap_text(&line, width).lines().count()
}
