//! Finds the jumps of Go that can go straight to their target.
//!
//! WebAssembly has no `goto`. So Go compiles a function to a loop around a table of blocks, and a jump
//! sets a local and repeats the loop (`src/cmd/internal/obj/wasm/wasmobj.go`):
//!
//! ```text
//! loop
//!   block block (br_table (local.get 0)) end
//!     … (local.set 0 (i32.const 1)) (br 1) …    has the effect of (br 0)
//!   end
//! end
//! ```
//!
//! The table is an indirect jump, at which all locals meet. A jump ahead does not need it. The rule
//! holds for any module with this pattern.

use wasmparser::{BlockType, BrTable, Operator};

/// Follows the instructions of one function. A *level* counts the blocks around a block.
#[derive(Default)]
pub(super) struct JumpFinder {
    open_blocks: u32,
    latest: Pattern,
    dispatch: Option<Dispatch>,
}

/// What the latest instructions were.
#[derive(Clone, Copy, Default)]
enum Pattern {
    #[default]
    Other,
    /// A loop at this level, and then only blocks. None of them has operands.
    Head(u32),
    /// A head, and then a read of the local.
    Selector {
        level: u32,
        local: u32,
    },
    Constant(u32),
    Assignment {
        local: u32,
        value: u32,
    },
}

/// A loop that begins with a table.
struct Dispatch {
    level: u32,
    local: u32,
    /// The level of the block for each value of the local.
    targets: Vec<u32>,
    /// The blocks of the table below this level have not ended yet.
    open_blocks: u32,
}

impl JumpFinder {
    /// Call this function for each instruction in order. For a `br` that would only pass the table,
    /// it returns the operand of the `br` that skips it.
    pub(super) fn follow(&mut self, operator: &Operator<'_>) -> Option<u32> {
        let previous = std::mem::take(&mut self.latest);

        match (operator, previous) {
            (Operator::Loop { blockty }, _) => {
                if *blockty == BlockType::Empty {
                    self.latest = Pattern::Head(self.open_blocks);
                }
                self.open_blocks += 1;
            }
            (Operator::Block { blockty }, _) => {
                if let (BlockType::Empty, Pattern::Head(_)) = (blockty, previous) {
                    self.latest = previous;
                }
                self.open_blocks += 1;
            }
            (Operator::If { .. }, _) => self.open_blocks += 1,
            (Operator::End, _) => self.end_block(),

            (&Operator::LocalGet { local_index: local }, Pattern::Head(level)) => {
                self.latest = Pattern::Selector { level, local };
            }
            (Operator::BrTable { targets }, Pattern::Selector { level, local }) => {
                self.dispatch = self.read_table(targets).map(|targets| Dispatch {
                    level,
                    local,
                    targets,
                    open_blocks: self.open_blocks,
                });
            }

            (Operator::I32Const { value }, _) => {
                self.latest = Pattern::Constant(value.cast_unsigned());
            }
            (&Operator::LocalSet { local_index: local }, Pattern::Constant(value)) => {
                self.latest = Pattern::Assignment { local, value };
            }
            (Operator::Br { relative_depth }, Pattern::Assignment { local, value }) => {
                return self.find_shortcut(*relative_depth, local, value);
            }
            _ => {}
        }

        None
    }

    fn end_block(&mut self) {
        self.open_blocks = self.open_blocks.saturating_sub(1);

        if let Some(dispatch) = &mut self.dispatch {
            dispatch.open_blocks = dispatch.open_blocks.min(self.open_blocks);
        }
    }

    fn read_table(&self, table: &BrTable<'_>) -> Option<Vec<u32>> {
        let depths = table.targets();
        depths.map(|depth| self.invert(depth.ok()?)).collect()
    }

    fn find_shortcut(&self, depth: u32, local: u32, value: u32) -> Option<u32> {
        let dispatch = self.dispatch.as_ref()?;
        let target = *dispatch.targets.get(value as usize)?;

        let repeats_loop = self.invert(depth)? == dispatch.level && local == dispatch.local;
        let is_ahead = (dispatch.level + 1..dispatch.open_blocks).contains(&target);
        self.invert(target).filter(|_| repeats_loop && is_ahead)
    }

    /// Converts the operand of a `br` to the level of its block, and back.
    fn invert(&self, number: u32) -> Option<u32> {
        self.open_blocks.checked_sub(number)?.checked_sub(1)
    }
}
