//! Generates the functions, enumerations, constants and variables declared outside classes.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::body::BodyEmitter;
use super::code::cx_of;
use super::literal::{documentation, number, string};
use super::print::marker;
use super::ty::is_copy;
use crate::ir::{EnumId, FunctionId, GlobalId, Literal, ModuleId, Type};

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

impl Emitter<'_> {
    pub(super) fn enumeration(&self, id: EnumId) -> TokenStream {
        let (item, name) = (self.program.enumeration(id), self.names.enumeration(id));
        let docs = documentation(&item.documentation);
        let mut declared = TokenStream::new();
        let variants = &self.names.variants[id.index()];
        let mut implied = Some(0);
        for ((variant, name), position) in item.variants.iter().zip(variants).zip(0..) {
            let docs = documentation(&variant.documentation);
            let default = (position == 0).then(|| quote!(#[default]));
            let number = number(variant.value);
            // Rust's derived `Ord` compares discriminants, which matches the order in CMSL.
            let value = (implied != Some(variant.value)).then(|| quote!(= #number));
            implied = variant.value.checked_add(1);
            declared.extend(quote!(#docs #default #name #value,));
        }
        let derives = self.derives.attribute();
        quote! {
            #docs
            #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
            #derives
            pub enum #name { #declared }
        }
    }

    /// Generates the implementation of `Enumeration`.
    pub(super) fn enumerators(&self, id: EnumId) -> TokenStream {
        let path = self.enum_path(id, ModuleId::at(0));
        let variants = &self.names.variants[id.index()];
        let declared = || self.program.enumeration(id).variants.iter();
        let names = declared().map(|variant| string(&variant.name));
        let numbers = declared().map(|variant| number(variant.value));
        quote! {
            impl Enumeration for #path {
                const ALL: &'static [Self] = &[#(Self::#variants),*];

                fn name(self) -> &'static str {
                    match self { #(Self::#variants => #names,)* }
                }

                fn number(self) -> i64 {
                    match self { #(Self::#variants => #numbers,)* }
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

    pub(super) fn constant(&self, id: GlobalId) -> TokenStream {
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
                pub(crate) fn initialise(#cx: &mut Context) -> Outcome<()> {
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

    pub(super) fn function(&self, id: FunctionId) -> TokenStream {
        let function = self.program.function(id);
        let mut body = BodyEmitter::new(self, function.module, &function.body, function.result);
        let docs = documentation(&function.documentation);
        let name = self.names.function(id);
        let result = body.ty(function.result);
        let code = match function.is_atomic {
            true => body.atomic_function(function),
            false => super::contract::function_code(&mut body, function),
        };
        let parameters = match function.is_atomic {
            true => body.parameters_read_by(&code),
            false => body.parameters(),
        };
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
            Type::Optional(_) => quote!(None),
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
