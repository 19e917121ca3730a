//! The program that the tests of the gateway call.

cmsl_runtime::include!("zoo");
