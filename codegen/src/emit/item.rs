//! Generates modules, and the functions, enumerations, constants and variables declared outside
//! classes.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::body::BodyEmitter;
use super::code::cx_of;
use super::literal::{documentation, number, string};
use super::print::{Printer, marker};
use super::ty::is_copy;
use crate::ir::{
    ClassId, ClassKind, EnumId, Enumeration, FunctionId, GlobalId, Literal, ModuleId, Program, Type,
};

/// The Rust form of a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConstantKind {
    /// A Rust constant.
    Value,
    /// A `&str` constant that is converted to `Text` at each use.
    Text,
    /// A function that computes the value.
    Computed,
}

/// The items of a module, grouped by kind and in source order.
#[derive(Default)]
pub(super) struct Contents {
    enums: Vec<EnumId>,
    constants: Vec<GlobalId>,
    classes: Vec<ClassId>,
    /// Whether the module has any class, including `extern` classes.
    any_class: bool,
    functions: Vec<FunctionId>,
    modules: Vec<ModuleId>,
}

impl Contents {
    /// Returns the contents of every module, indexed by `ModuleId`.
    pub(super) fn of(program: &Program) -> Vec<Contents> {
        let mut all: Vec<Contents> = program
            .modules
            .iter()
            .map(|_| Contents::default())
            .collect();
        for (index, item) in program.enums.iter().enumerate() {
            all[item.module.index()].enums.push(EnumId::at(index));
        }
        for (index, global) in program.globals.iter().enumerate() {
            if global.is_const {
                all[global.module.index()]
                    .constants
                    .push(GlobalId::at(index));
            }
        }
        for (index, class) in program.classes.iter().enumerate() {
            let contents = &mut all[class.module.index()];
            contents.any_class = true;
            if matches!(class.kind, ClassKind::Ordinary | ClassKind::Server) {
                contents.classes.push(ClassId::at(index));
            }
        }
        for (index, function) in program.functions.iter().enumerate() {
            if !function.is_external && !function.is_forward {
                all[function.module.index()]
                    .functions
                    .push(FunctionId::at(index));
            }
        }
        for (index, module) in program.modules.iter().enumerate() {
            if let Some(parent) = module.parent {
                all[parent.index()].modules.push(ModuleId::at(index));
            }
        }
        all
    }
}

impl Emitter<'_> {
    /// Prints the items of a module and of its submodules.
    pub(super) fn module(&self, id: ModuleId, printer: &mut Printer) {
        let contents = &self.contents[id.index()];
        for &id in &contents.enums {
            printer.items(self.enumeration(id, self.program.enumeration(id)));
        }
        for &id in &contents.constants {
            printer.items(self.constant(id));
        }
        for &id in &contents.classes {
            printer.items(self.class(id));
        }
        for &id in &contents.functions {
            printer.items(self.function(id));
        }
        for &id in &contents.modules {
            let name = &self.names.modules[id.index()];
            printer.begin_module(quote!(pub mod #name));
            if self.uses_the_prelude(id) {
                printer.items(quote!(
                    use cmsl_runtime::prelude::*;
                ));
            }
            if self.has_code(id) {
                let root = self.root();
                printer.items(quote!(use #root Context;));
            }
            self.module(id, printer);
            printer.end_module();
        }
    }

    /// Whether the generated module has any function.
    fn has_code(&self, id: ModuleId) -> bool {
        let contents = &self.contents[id.index()];
        let mut constants = contents.constants.iter();
        constants.any(|&id| self.constant_kind(id) == ConstantKind::Computed)
            || !contents.classes.is_empty()
            || !contents.functions.is_empty()
    }

    /// Whether a module needs to import the runtime's prelude. The import is unnecessary if, apart
    /// from submodules, the module contains only constants of Rust's own types or of enumerations.
    fn uses_the_prelude(&self, id: ModuleId) -> bool {
        let program = self.program;
        let is_plain = |index: usize| {
            let ty = program.globals[index].ty;
            let is_value = self.constant_kind(GlobalId::at(index)) != ConstantKind::Computed;
            let is_of_rust = ty.is_number()
                || matches!(
                    ty,
                    Type::Boolean | Type::Char | Type::String | Type::Enum(_)
                );
            is_value && is_of_rust
        };
        let contents = &self.contents[id.index()];
        let mut constants = contents.constants.iter();
        constants.any(|id| !is_plain(id.index()))
            || !contents.enums.is_empty()
            || contents.any_class
            || !contents.functions.is_empty()
    }

    fn enumeration(&self, id: EnumId, item: &Enumeration) -> TokenStream {
        let name = self.names.enumeration(id);
        let docs = documentation(&item.documentation);
        let mut declared = TokenStream::new();
        let mut names = TokenStream::new();
        let mut numbers = TokenStream::new();
        let variants = &self.names.variants[id.index()];
        for ((variant, name), position) in item.variants.iter().zip(variants).zip(0..) {
            let docs = documentation(&variant.documentation);
            let default = (position == 0).then(|| quote!(#[default]));
            let (source, number) = (string(&variant.name), number(variant.value));
            // Rust's derived `Ord` compares discriminants, which matches the order in CMSL.
            let value = (variant.value != position).then(|| quote!(= #number));
            declared.extend(quote!(#docs #default #name #value,));
            names.extend(quote!(Self::#name => #source,));
            numbers.extend(quote!(Self::#name => #number,));
        }
        let all = variants.iter().map(|variant| quote!(Self::#variant));
        let derives = self.derives.attribute();
        quote! {
            #docs
            #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
            #derives
            pub enum #name { #declared }

            impl Enumeration for #name {
                const ALL: &'static [Self] = &[#(#all),*];

                fn name(self) -> &'static str {
                    match self { #names }
                }

                fn number(self) -> i64 {
                    match self { #numbers }
                }
            }
        }
    }

    pub(super) fn constant_kind(&self, id: GlobalId) -> ConstantKind {
        match &self.program.global(id).value {
            Some(Literal::String(_)) => ConstantKind::Text,
            Some(Literal::Null | Literal::Ok) | None => ConstantKind::Computed,
            Some(_) => ConstantKind::Value,
        }
    }

    /// Returns the name of the function that computes a constant.
    pub(super) fn constant_function(&self, id: GlobalId) -> Ident {
        let name = self.names.global(id).to_string().to_ascii_lowercase();
        super::name::ident(&format!("constant_{name}"))
    }

    fn constant(&self, id: GlobalId) -> TokenStream {
        let global = self.program.global(id);
        let docs = documentation(&global.documentation);
        let name = self.names.global(id);
        let ty = self.ty(global.ty, global.module);
        let mut body = BodyEmitter::new(self, global.module, &global.body, global.ty);
        match (self.constant_kind(id), &global.value) {
            (ConstantKind::Text, Some(Literal::String(text))) => {
                let text = string(text);
                quote!(#docs pub const #name: &str = #text;)
            }
            (ConstantKind::Value, Some(value)) => {
                let value = body.literal(value, global.ty).value();
                quote!(#docs pub const #name: #ty = #value;)
            }
            _ => {
                let function = self.constant_function(id);
                let value = match &global.init {
                    Some(init) => body.result_of(Some(init)),
                    None => {
                        let zero = self.zero(global.ty);
                        quote!(Ok(#zero))
                    }
                };
                let cx = cx_of(&value);
                quote! {
                    #docs
                    pub fn #function(#cx: &mut Context) -> Outcome<#ty> { #value }
                }
            }
        }
    }

    /// Generates the struct of all global variables, and the function that initialises them.
    pub(super) fn globals(&self) -> TokenStream {
        let root = ModuleId::at(0);
        let variables: Vec<GlobalId> = (0..self.program.globals.len())
            .map(GlobalId::at)
            .filter(|&id| !self.program.global(id).is_const)
            .collect();
        if variables.is_empty() {
            return TokenStream::new();
        }
        let names: Vec<Ident> = variables
            .iter()
            .map(|&id| self.names.global_field(id))
            .collect();
        let (mut fields, mut constants, mut initialised) =
            (TokenStream::new(), TokenStream::new(), TokenStream::new());
        for ((&id, name), index) in variables.iter().zip(&names).zip(0_usize..) {
            let constant = self.names.global(id);
            let ty = self.ty(self.program.global(id).ty, root);
            fields.extend(quote!(pub #name: #ty,));
            let index = number(index);
            constants.extend(quote! {
                pub const #constant: Field<Globals, #ty> =
                    Field::new(#index, |this| &this.#name, |this| &mut this.#name);
            });
            initialised.extend(self.initialisation(id));
        }
        let cx = cx_of(&initialised);
        let table = self.in_table(None);
        let each: TokenStream = names
            .iter()
            .map(|name| quote!(each(&self.#name);))
            .collect();
        let each_mut: TokenStream = names
            .iter()
            .map(|name| quote!(each(&mut self.#name);))
            .collect();
        quote! {
            /// The global variables of the program.
            #[derive(Clone, Default)]
            pub struct Globals { #fields }

            impl Class for Globals {
                const INFO: ClassInfo = ClassInfo::of::<Globals>("")#table;

                fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) { #each }

                fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                    #each_mut
                }
            }

            impl Globals {
                #constants

                /// Initialises the variables in declaration order.
                fn initialise(#cx: &mut Context) -> Outcome<()> {
                    #initialised
                    Ok(())
                }
            }
        }
    }

    /// Generates the statement that initialises a global variable, unless it starts with the
    /// default value of its type.
    fn initialisation(&self, id: GlobalId) -> Option<TokenStream> {
        let global = self.program.global(id);
        let init = global.init.as_ref().map(|init| {
            BodyEmitter::new(self, ModuleId::at(0), &global.body, global.ty)
                .owned(init)
                .value()
        });
        let value = match (init, global.length.map(number)) {
            (Some(init), None) => init,
            (None, Some(length)) => quote!(Array::new(#length)?),
            (Some(init), Some(length)) => quote!(Array::new(#length)?.assigned(#init)?),
            (None, None) => return None,
        };
        let (place, constant) = (marker(global.span), self.names.global(id));
        Some(quote! {
            #place
            cx.globals::<Globals>()?.set(Globals::#constant, #value, cx)?;
        })
    }

    pub(super) fn has_globals(&self) -> bool {
        self.program.globals.iter().any(|global| !global.is_const)
    }

    fn function(&self, id: FunctionId) -> TokenStream {
        let function = self.program.function(id);
        let mut body = BodyEmitter::new(self, function.module, &function.body, function.result);
        let docs = documentation(&function.documentation);
        let name = self.names.function(id);
        let (parameters, result) = (body.parameters(), body.ty(function.result));
        let code = super::contract::function_code(&mut body, function);
        let cx = cx_of(&code);
        quote! {
            #docs
            pub fn #name(#parameters #cx: &mut Context) -> Outcome<#result> { #code }
        }
    }

    /// Generates the default value of a type.
    pub(super) fn zero(&self, ty: Type) -> TokenStream {
        match ty {
            Type::Boolean => quote!(false),
            Type::Char => quote!('\0'),
            Type::Float | Type::Double => quote!(0.0),
            Type::String => quote!(Text::default()),
            Type::List(_) => quote!(List::new()),
            Type::Set(_) => quote!(Set::new()),
            Type::Bag(_) => quote!(Bag::new()),
            Type::Map(..) => quote!(Map::new()),
            Type::Class(id) if self.is_external(id) => quote!(Extern::null()),
            Type::Class(_) => quote!(Ref::null()),
            Type::Error => quote!(Error::ok()),
            _ if ty.is_integer() => quote!(0),
            _ if is_copy(ty) => quote!(Default::default()),
            _ => quote!(Default::default()),
        }
    }

    /// Returns a CMSL name qualified with its modules.
    pub(super) fn source_name(&self, name: &str, module: ModuleId) -> String {
        self.program.qualified(name, module)
    }
}
