//! Fuel measures the work of a program, and ends an endless loop at the same point in every run.
//!
//! One unit pays for a call, an iteration of a loop, a branch of an `if`, or 64 copied bytes.

use wasmi::{Config, CustomFuelCosts, OperatorCost};

/// The fuel that typical Go code uses in one second. An empty loop uses six times as much.
const FUEL_PER_SECOND: u64 = 20_000_000;

pub(super) const FUEL_PER_TURN: u64 = 10 * FUEL_PER_SECOND;
pub(super) const FUEL_PER_MILLISECOND: u64 = FUEL_PER_SECOND / 1_000;
pub(super) const BYTES_PER_FUEL: u32 = 64;

pub(super) fn enable(config: &mut Config) {
    config.consume_fuel(true);
    config.operator_cost(free_operators());

    // Only the first instance that calls a function translates it. If that cost fuel, a run would
    // depend on the earlier runs of the process.
    config.fuel_cost(CustomFuelCosts {
        bytes_copied_per_fuel: BYTES_PER_FUEL,
        fuel_per_bytes_translated: 0,
        fuel_per_bytes_validated: 0,
    });
}

/// wasmi charges all operators of a loop at each iteration, also those that do not run. Go compiles
/// a whole function to one loop, so a short loop in a long function would pay far too much.
fn free_operators() -> OperatorCost {
    macro_rules! free {
        ($($operator:ident)+) => {
            OperatorCost { $($operator: 0,)+ ..OperatorCost::default() }
        };
    }

    free! {
        if_ br br_if br_table call call_indirect select local_get local_set local_tee global_get
        global_set i32_load i64_load f32_load f64_load i32_load8_s i32_load8_u i32_load16_s
        i32_load16_u i64_load8_s i64_load8_u i64_load16_s i64_load16_u i64_load32_s i64_load32_u
        i32_store i64_store f32_store f64_store i32_store8 i32_store16 i64_store8 i64_store16
        i64_store32 memory_size memory_grow i32_const i64_const f32_const f64_const i32_eqz i32_eq
        i32_ne i32_lt_s i32_lt_u i32_gt_s i32_gt_u i32_le_s i32_le_u i32_ge_s i32_ge_u i64_eqz
        i64_eq i64_ne i64_lt_s i64_lt_u i64_gt_s i64_gt_u i64_le_s i64_le_u i64_ge_s i64_ge_u
        f32_eq f32_ne f32_lt f32_gt f32_le f32_ge f64_eq f64_ne f64_lt f64_gt f64_le f64_ge
        i32_clz i32_ctz i32_popcnt i32_add i32_sub i32_mul i32_div_s i32_div_u i32_rem_s i32_rem_u
        i32_and i32_or i32_xor i32_shl i32_shr_s i32_shr_u i32_rotl i32_rotr i64_clz i64_ctz
        i64_popcnt i64_add i64_sub i64_mul i64_div_s i64_div_u i64_rem_s i64_rem_u i64_and i64_or
        i64_xor i64_shl i64_shr_s i64_shr_u i64_rotl i64_rotr f32_abs f32_neg f32_ceil f32_floor
        f32_trunc f32_nearest f32_sqrt f32_add f32_sub f32_mul f32_div f32_min f32_max
        f32_copysign f64_abs f64_neg f64_ceil f64_floor f64_trunc f64_nearest f64_sqrt f64_add
        f64_sub f64_mul f64_div f64_min f64_max f64_copysign i32_wrap_i64 i32_trunc_f32_s
        i32_trunc_f32_u i32_trunc_f64_s i32_trunc_f64_u i64_extend_i32_s i64_extend_i32_u
        i64_trunc_f32_s i64_trunc_f32_u i64_trunc_f64_s i64_trunc_f64_u f32_convert_i32_s
        f32_convert_i32_u f32_convert_i64_s f32_convert_i64_u f32_demote_f64 f64_convert_i32_s
        f64_convert_i32_u f64_convert_i64_s f64_convert_i64_u f64_promote_f32 i32_reinterpret_f32
        i64_reinterpret_f64 f32_reinterpret_i32 f64_reinterpret_i64 i32_extend8_s i32_extend16_s
        i64_extend8_s i64_extend16_s i64_extend32_s i32_trunc_sat_f32_s i32_trunc_sat_f32_u
        i32_trunc_sat_f64_s i32_trunc_sat_f64_u i64_trunc_sat_f32_s i64_trunc_sat_f32_u
        i64_trunc_sat_f64_s i64_trunc_sat_f64_u typed_select memory_copy memory_fill
    }
}
