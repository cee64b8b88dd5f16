//! Stores the texts of a recording.
//!
//! A message to several nodes, and the entry that it carries, have the same text at each of them. Sharing
//! it saves most allocations.

use std::sync::Arc;

use super::debug_text::shorten_debug_text;
use crate::base::Digest;

/// Equal texts are close together, and a small table stays in the processor's cache.
const SLOTS: usize = 1 << 11;

pub(super) type Text = Arc<str>;

pub(super) struct TextPool {
    /// A text replaces the earlier one in its slot.
    recent: Vec<Text>,
}

impl Default for TextPool {
    fn default() -> Self {
        TextPool {
            recent: vec![Text::default(); SLOTS],
        }
    }
}

impl TextPool {
    pub(super) fn share(&mut self, text: &str) -> Text {
        let slot = &mut self.recent[Digest::of(text) as usize % SLOTS];
        if **slot != *text {
            *slot = Text::from(text);
        }
        Text::clone(slot)
    }

    /// Shares the result of [`shorten_debug_text`].
    pub(super) fn shorten(&mut self, text: &str) -> Text {
        self.share(&shorten_debug_text(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_texts_share_their_memory_and_others_keep_their_content() {
        let mut pool = TextPool::default();
        assert!(Arc::ptr_eq(&pool.share("Vote"), &pool.share("Vote")));

        let texts = Vec::from_iter((0..4 * SLOTS).map(|number| number.to_string()));
        let shared = Vec::from_iter(texts.iter().map(|text| pool.share(text)));
        assert!(shared.iter().map(|text| &**text).eq(&texts));
    }
}
