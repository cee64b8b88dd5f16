//! Generated pages, the JSON Schema, and the conventions of the source code.

#[path = "../support/mod.rs"]
mod support;

mod faults;
mod files;
mod links;
mod reference;
mod schema;
mod schema_exceptions;
mod tables;
mod tidy;
mod tutorial;

use support::golden;
#[path = "../../src/guest/wire/mod.rs"]
mod wire;
