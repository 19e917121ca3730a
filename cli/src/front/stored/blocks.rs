//! Checks that the atomic blocks of the deployed program can still call an edited class.

use cmsl_codegen::check::stored::BLOCKS_UNFIT;
use cmsl_codegen::ir::{ClassId, Program};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::Class;

pub(super) fn unfit(program: &Program, id: ClassId, deployed: &Class) -> Option<Diagnostic> {
    let place = program
        .class(id)
        .use_of_servers
        .filter(|_| deployed.is_in_blocks)?;
    let what = format!(
        "atomic blocks of the deployed program call `{}`, which now uses other servers",
        program.class_name(id)
    );
    let help = "those blocks would raise `bad_cast`: move this code into another class";
    Some(Diagnostic::new(BLOCKS_UNFIT, place, what).help(help))
}
