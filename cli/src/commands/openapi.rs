//! `cmsl openapi`: prints the OpenAPI document of a program's HTTP gateway.

use super::print;
use crate::args::{MessageFormat, Openapi};
use crate::failure::Failure;
use crate::front;
use crate::project::Project;

pub fn openapi(arguments: &Openapi) -> Result<(), Failure> {
    let project = Project::open(&arguments.file)?;
    let (program, loaded) = front::check(&project, None, MessageFormat::Human)?;
    front::report(
        &loaded,
        &cmsl_codegen::emit::generator_warnings(&program),
        MessageFormat::Human,
    )?;
    let document = cmsl_codegen::emit::openapi(&program, &project.name);
    print(&document.ok_or_else(|| project.lacks_gateway())?)
}
