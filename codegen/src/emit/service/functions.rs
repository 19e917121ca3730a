//! Generates the functions through which Rust code calls atomic functions.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Service;
use super::client::Parameters;
use crate::emit::external::elsewhere;
use crate::emit::literal::documentation;
use crate::ir::{CallTarget, FunctionId, Program};

/// Returns the atomic functions of a program.
pub(super) fn atomic_functions(program: &Program) -> impl Iterator<Item = FunctionId> {
    let all = (0..program.functions.len()).map(FunctionId::at);
    all.filter(|&id| program.function(id).is_atomic && !program.function(id).is_forward)
}

impl Service<'_> {
    /// Whether the parameter and result types all have a Rust equivalent.
    pub(super) fn can_call(&self, id: FunctionId) -> bool {
        let function = self.program.function(id);
        self.is_passed(function.result) && self.takes_plain(&function.body)
    }

    /// Generates the function `name`, and its error enum `errors`.
    pub(super) fn function(&self, id: FunctionId, name: &Ident, errors: &Ident) -> TokenStream {
        let function = self.program.function(id);
        let Parameters {
            generics,
            declared,
            write,
            shown,
        } = self.parameters(&function.body);
        let example = ["&cluster".to_owned()].into_iter().chain(shown);
        let text = format!(
            "{}\n\nAn atomic function: it takes effect once or not at all.\n\n# Example\n```ignore\n\
             {name}({}).request_id(key).await?;\n```",
            function.documentation.join("\n"),
            Vec::from_iter(example).join(", "),
        );
        let about = documentation(text.trim_start().lines());
        let (value, result) = (
            self.emitter.ty(function.result, elsewhere()),
            self.result(function.result),
        );
        let description = self.emitter.atomic_description(id);
        let variants = self.variants_of(self.raises.of_target(CallTarget::Function(id)).collect());
        let error_enum = self.errors_with(errors, &format!("The error of [`{name}`]."), &variants);
        quote! {
            #about
            pub fn #name #generics(cluster: &embed::Cluster #(, #declared)*) -> Call<#result, #errors> {
                generated::call_function::<#value, _, _>(cluster, #description, #write)
            }

            #error_enum
        }
    }
}
