//! Generates calls into the Rust code behind `extern` declarations, and the *plain structs* that
//! carry objects to and from that code. A plain struct holds a copy of an object's attributes in
//! ordinary Rust types, such as `String` and `Vec`.
//!
//! Objects are copied field by field, so two references to one object become two copies. Copying a
//! cycle of objects raises an exception when it reaches the runtime's limit on nesting depth.

use std::collections::BTreeSet;

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote};

use super::Emitter;
use super::body::BodyEmitter;
use super::code::{Code, Cx, Level, cx_of};
use super::literal::{documentation, string};
use super::name::{escaped_ident, ident};
use super::print::Printer;
use super::ty::is_copy;
use crate::ir::{
    CallTarget, ClassId, ClassKind, ConstructorId, Expr, FieldId, FunctionId, MethodId, ModuleId,
    Program, Type, TypeId,
};

/// Returns an id that belongs to no module of the program, so that paths generated from it start at
/// the root. It is used for code outside the program's modules, such as the plain structs.
pub(super) fn elsewhere() -> ModuleId {
    ModuleId::at(u32::MAX as usize)
}

impl BodyEmitter<'_> {
    pub(super) fn external_function(&mut self, id: FunctionId, arguments: &[Expr]) -> Code {
        let function = self.program().function(id);
        let name = overload(&function.name, function.overload);
        let (before, arguments) = self.external_arguments(CallTarget::Function(id), arguments);
        let call = embedded(quote!(crate::externs::#name), arguments);
        let value = self.external_result(function.result, call);
        let value = if self.emitter.repeats_methods() {
            let outcome = value.outcome();
            let cx = cx_of(&outcome);
            quote!(drawn(|#cx| #outcome, cx)?)
        } else {
            value.value()
        };
        finish(before, value)
    }

    pub(super) fn external_new(&mut self, id: ConstructorId, arguments: &[Expr]) -> Code {
        let constructor = self.program().constructor(id);
        let class = self.emitter.class_path(constructor.class, self.here);
        let name = overload("new", constructor.overload);
        let (before, arguments) = self.external_arguments(CallTarget::Constructor(id), arguments);
        let call = embedded(quote!(#class::#name), arguments);
        let object = quote!(ExternResult::<#class>::outcome(#call)?);
        finish(before, quote!(Extern::new(#object)))
    }

    pub(super) fn external_method(
        &mut self,
        object: &Expr,
        id: MethodId,
        arguments: &[Expr],
    ) -> Code {
        let method = self.program().method(id);
        let name = overload(&method.name, method.overload);
        let object = self.owned(object).value();
        let (before, arguments) = self.external_arguments(CallTarget::Method(id), arguments);
        let before = quote!(let external = #object; #before);
        let value = self.external_result(
            method.result,
            quote!(external.with(|external| external.#name(#arguments))?),
        );
        finish(before, value.value())
    }

    /// Returns `let` statements that evaluate and convert the arguments, and the argument list of
    /// the call.
    fn external_arguments(
        &mut self,
        target: CallTarget,
        arguments: &[Expr],
    ) -> (TokenStream, TokenStream) {
        let mut before = TokenStream::new();
        let takes_outside = self.program().takes_outside.contains(&target);
        let outside = takes_outside.then(|| quote!(&mut Outside::here()));
        let passed: Vec<TokenStream> = arguments
            .iter()
            .zip(1..)
            .map(|(argument, number)| {
                let name = &ident(&format!("argument_{number}"));
                let value = self.owned(argument).value();
                let data = self.emitter.to_data(argument.ty, value, quote!(0), 0);
                before.extend(quote!(let #name = #data;));
                match argument.ty {
                    Type::String
                    | Type::Bytes
                    | Type::List(_)
                    | Type::Set(_)
                    | Type::Bag(_)
                    | Type::Map(..)
                    | Type::Class(_) => quote!(&#name),
                    _ => quote!(#name),
                }
            })
            .collect();
        let passed = outside.into_iter().chain(passed);
        (before, quote!(#(#passed),*))
    }

    fn external_result(&mut self, ty: Type, call: TokenStream) -> Code {
        if let Type::Class(id) = ty
            && !self.emitter.is_external(id)
        {
            let data = self.emitter.data_type(ty);
            let object = quote!(match ExternResult::<Option<#data>>::outcome(#call)? {
                Some(data) => data.make(cx)?,
                None => Ref::null(),
            });
            return Code::new(object, Level::Block, Cx::Writes);
        }
        let data = self.emitter.data_type(ty);
        let outcome = quote!(ExternResult::<#data>::outcome(#call));
        if ty.is_number() || matches!(ty, Type::Void | Type::Boolean | Type::Char) {
            return Code::fallible(outcome, Cx::Writes);
        }
        if let (Type::Enum(id), None) = (ty, &self.emitter.module) {
            let path = self.emitter.enum_path(id, elsewhere());
            return Code::fallible(quote!(enumerator::<#path>(#outcome?)), Cx::Writes);
        }
        let value = self.emitter.of_data(ty, quote!(#outcome?));
        Code::new(value, Level::Block, Cx::Writes)
    }
}

/// Generates a call to `extern` code through the runtime's `embedded` wrapper, which converts a
/// panic into a CMSL exception.
fn embedded(function: TokenStream, arguments: TokenStream) -> TokenStream {
    if arguments.is_empty() {
        quote!(embedded(#function)?)
    } else {
        quote!(embedded(|| #function(#arguments))?)
    }
}

fn finish(before: TokenStream, value: TokenStream) -> Code {
    let code = if before.is_empty() {
        value
    } else {
        quote!({ #before #value })
    };
    Code::new(code, Level::Block, Cx::Writes)
}

/// Returns the standard collection that corresponds to a collection type. `inner` generates the
/// element types.
pub(crate) fn collection(ty: Type, inner: impl Fn(TypeId) -> TokenStream) -> Option<TokenStream> {
    Some(match ty {
        Type::List(id) | Type::Bag(id) | Type::Array(id) => {
            let item = inner(id);
            quote!(Vec<#item>)
        }
        Type::Set(id) => {
            let item = inner(id);
            quote!(std::collections::BTreeSet<#item>)
        }
        Type::Map(key, value) => {
            let (key, value) = (inner(key), inner(value));
            quote!(std::collections::BTreeMap<#key, #value>)
        }
        _ => return None,
    })
}

/// Returns the Rust type of an optional or a tuple. `inner` generates the types of its parts. An element that
/// refers to an object is boxed, and may be absent, like such an attribute.
pub(crate) fn composite(
    program: &Program,
    ty: Type,
    inner: impl Fn(Type) -> TokenStream,
) -> TokenStream {
    let parts = program
        .types
        .parts(ty)
        .into_iter()
        .map(|part| match (part, inner(part)) {
            (Type::Class(_), data) => quote!(Option<Box<#data>>),
            (_, data) => data,
        });
    match ty {
        Type::Optional(_) => quote!(Option<#(#parts)*>),
        _ => quote!((#(#parts),*)),
    }
}

fn overload(name: &str, number: u32) -> Ident {
    escaped_ident(&super::external_names::overload(name, number))
}

impl Emitter<'_> {
    /// Returns the Rust type that represents `ty` in plain structs and in the results of `extern`
    /// code.
    pub(super) fn data_type(&self, ty: Type) -> TokenStream {
        let inner = |id| self.data_type(self.program.types.at(id));
        match ty {
            Type::String => quote!(String),
            Type::Bytes => quote!(Vec<u8>),
            Type::Timestamp | Type::Interval | Type::Time => quote!(i64),
            Type::Date => quote!(i32),
            // In a crate that includes the program, Rust code can use the generated enums. The
            // `extern` code of a standalone program cannot, and uses an `i32` instead.
            Type::Enum(id) if self.module.is_some() => self.enum_path(id, elsewhere()),
            Type::Enum(_) => quote!(i32),
            Type::Class(id) if self.is_external(id) => self.class_path(id, elsewhere()),
            Type::Class(id) => {
                let (root, name) = (self.root(), self.names.plain(id));
                quote!(#root data::#name)
            }
            Type::Optional(_) | Type::Tuple(_) => {
                composite(self.program, ty, |it| self.data_type(it))
            }
            _ => collection(ty, inner).unwrap_or_else(|| self.ty(ty, elsewhere())),
        }
    }

    /// Generates the conversion of `value` to its plain Rust type. `depth` is the expression for
    /// the current nesting depth of objects, and `level` keeps the variable names of nested loops
    /// distinct.
    pub(super) fn to_data(
        &self,
        ty: Type,
        value: TokenStream,
        depth: TokenStream,
        level: u32,
    ) -> TokenStream {
        let item = &ident(&format!("item_{level}"));
        let inner = |id, item: TokenStream| {
            self.to_data(self.program.types.at(id), item, depth.clone(), level + 1)
        };
        let items = &ident(&format!("items_{level}"));
        match ty {
            Type::String => quote!(#value.to_string()),
            Type::Bytes => quote!(#value.to_vec()),
            Type::Timestamp | Type::Interval | Type::Time | Type::Date => quote!(#value.0),
            Type::Enum(_) if self.module.is_none() => quote!((#value) as i32),
            Type::List(id) => {
                let converted = inner(id, quote!(#item));
                quote!({
                    let mut #items = Vec::new();
                    for #item in #value {
                        #items.push(#converted);
                    }
                    #items
                })
            }
            Type::Bag(id) => {
                let converted = inner(id, quote!(#item));
                quote!({
                    let mut #items = Vec::new();
                    for #item in #value.elements() {
                        #items.push(#converted);
                    }
                    #items
                })
            }
            Type::Set(id) => {
                let converted = inner(id, quote!(#item));
                quote!({
                    let mut #items = std::collections::BTreeSet::new();
                    for #item in #value.elements() {
                        #items.insert(#converted);
                    }
                    #items
                })
            }
            Type::Map(key, item_type) => {
                let key_name = &ident(&format!("key_{level}"));
                let owned = |id, name: &Ident| match self.program.types.at(id) {
                    Type::String
                    | Type::Bytes
                    | Type::Timestamp
                    | Type::Interval
                    | Type::Time
                    | Type::Date => quote!(#name),
                    ty if is_copy(ty) => quote!(*#name),
                    _ => quote!(#name.clone()),
                };
                let converted = inner(item_type, owned(item_type, item));
                let key = inner(key, owned(key, key_name));
                quote!({
                    let mut #items = std::collections::BTreeMap::new();
                    for (#key_name, #item) in #value.iter() {
                        #items.insert(#key, #converted);
                    }
                    #items
                })
            }
            Type::Optional(_) | Type::Tuple(_) => self.map_parts(ty, value, |ty, name| {
                let data = self.to_data(ty, name.clone(), depth.clone(), level + 1);
                match ty {
                    Type::Class(_) => {
                        quote!(if #name.is_null() { None } else { Some(Box::new(#data)) })
                    }
                    _ => data,
                }
            }),
            Type::Class(id) => {
                let (root, name) = (self.root(), self.names.plain(id));
                quote!(#root data::#name::of(&#value, #depth, cx)?)
            }
            _ => value,
        }
    }

    /// Generates the conversion of `value` from its plain Rust type.
    pub(super) fn of_data(&self, ty: Type, value: TokenStream) -> TokenStream {
        let inner = |id, item: TokenStream| self.of_data(self.program.types.at(id), item);
        match ty {
            Type::String => quote!(Text::from(#value)),
            Type::Bytes => quote!(cmsl_runtime::value::Bytes::from(#value)),
            Type::Timestamp => quote!(Timestamp(#value)),
            Type::Interval => quote!(Interval(#value)),
            Type::Time => quote!(Time(#value)),
            Type::Date => quote!(Date(#value)),
            Type::Enum(id) if self.module.is_none() => {
                let path = self.enum_path(id, elsewhere());
                quote!(enumerator::<#path>(#value)?)
            }
            Type::List(id) => {
                let item = inner(id, quote!(item));
                quote!({
                    let mut items = List::new();
                    for item in #value {
                        items.append(#item);
                    }
                    items
                })
            }
            Type::Set(id) | Type::Bag(id) => {
                let item = inner(id, quote!(item));
                let new = match ty {
                    Type::Set(_) => quote!(Set::new()),
                    _ => quote!(Bag::new()),
                };
                quote!({
                    let mut items = #new;
                    for item in #value {
                        items.insert(#item);
                    }
                    items
                })
            }
            Type::Map(key, item) => {
                let (key, item) = (inner(key, quote!(key)), inner(item, quote!(item)));
                quote!({
                    let mut items = Map::new();
                    for (key, item) in #value {
                        items.set(#key, #item);
                    }
                    items
                })
            }
            Type::Optional(_) | Type::Tuple(_) => self.map_parts(ty, value, |ty, name| match ty {
                Type::Class(_) => quote!(match #name {
                    Some(data) => data.make(cx)?,
                    None => Ref::null(),
                }),
                _ => self.of_data(ty, name),
            }),
            Type::Class(id) if self.is_external(id) => quote!(Extern::new(#value)),
            Type::Class(_) => quote!(#value.make(cx)?),
            _ => value,
        }
    }

    /// Generates an optional or a tuple whose parts are those of `value`, each converted from its name.
    fn map_parts(
        &self,
        ty: Type,
        value: TokenStream,
        convert: impl Fn(Type, TokenStream) -> TokenStream,
    ) -> TokenStream {
        let parts = self.program.types.parts(ty);
        let names = Vec::from_iter((1..=parts.len()).map(|it| ident(&format!("part_{it}"))));
        let converted = parts
            .into_iter()
            .zip(&names)
            .map(|(ty, name)| convert(ty, quote!(#name)));
        let converted = Vec::from_iter(converted);
        if names
            .iter()
            .zip(&converted)
            .all(|(name, it)| *name == it.to_string())
        {
            return value;
        }
        // The value may borrow the context, which a `let` releases before the parts are converted.
        match ty {
            Type::Optional(_) => quote!({
                let part_1 = #value;
                match part_1 {
                    Some(part_1) => Some(#(#converted)*),
                    None => None,
                }
            }),
            _ => quote!({
                let (#(#names),*) = #value;
                (#(#converted),*)
            }),
        }
    }

    /// Whether any server class calls other servers. A new leader may have to replay a method of
    /// such a class, so the results of `extern` functions must be stored as recorded values.
    fn repeats_methods(&self) -> bool {
        let mut classes = self.program.classes.iter();
        classes.any(|class| class.kind == ClassKind::Server && class.calls_servers)
    }

    /// Returns the classes that are reachable from the signatures of `extern` declarations.
    pub(super) fn external_data(&self) -> BTreeSet<ClassId> {
        let mut wanted = BTreeSet::new();
        for function in &self.program.functions {
            if function.is_external {
                self.want(function.result, &mut wanted);
                for local in &function.body.locals {
                    self.want(local.ty, &mut wanted);
                }
            }
        }
        for class in &self.program.classes {
            if class.kind != ClassKind::External {
                continue;
            }
            for &id in &class.methods {
                let method = self.program.method(id);
                self.want(method.result, &mut wanted);
                for local in &method.body.locals {
                    self.want(local.ty, &mut wanted);
                }
            }
            for &id in &class.constructors {
                for local in &self.program.constructor(id).body.locals {
                    self.want(local.ty, &mut wanted);
                }
            }
        }
        wanted
    }

    /// Returns the module `data` of a crate, which holds the plain structs for `extern` code.
    pub(super) fn data_file(&self) -> Printer {
        let mut printer = Printer::new(
            "Plain copies of objects, for the Rust code behind `extern` declarations.",
        );
        let wanted = self.external_data();
        if !wanted.is_empty() {
            printer.items(quote!(
                use cmsl_runtime::prelude::*;
            ));
        }
        for id in wanted {
            printer.items(self.plain_struct(id));
        }
        printer
    }

    /// Returns the parts of a type, other than the key of a map.
    pub(super) fn copied_parts(&self, ty: Type) -> Vec<Type> {
        let types = &self.program.types;
        types
            .element(ty)
            .map_or_else(|| types.parts(ty), |it| vec![it])
    }

    pub(super) fn want(&self, ty: Type, wanted: &mut BTreeSet<ClassId>) {
        let mut next = vec![ty];
        while let Some(ty) = next.pop() {
            next.extend(self.copied_parts(ty));
            let Type::Class(id) = ty else { continue };
            if self.is_external(id) || !wanted.insert(id) {
                continue;
            }
            for field in self.all_fields(id) {
                self.want(self.program.field(field).ty, wanted);
            }
        }
    }

    /// Returns the attributes that the plain struct of a class contains, inherited ones first.
    pub(super) fn all_fields(&self, id: ClassId) -> Vec<FieldId> {
        let mut classes: Vec<ClassId> = self.program.ancestry(id).collect();
        classes.reverse();
        classes
            .iter()
            .flat_map(|&id| self.program.class(id).fields.iter().copied())
            .filter(|&field| self.is_plain(self.program.field(field).ty))
            .collect()
    }

    /// Pairs attributes with the names of their fields in a struct. An attribute that a subclass hides
    /// with one of the same name gets the prefix `base_`.
    pub(super) fn with_struct_names(&self, fields: Vec<FieldId>) -> Vec<(FieldId, Ident)> {
        let with_name = |id: FieldId| (id, self.names.fields[id.index()].clone());
        let mut named: Vec<_> = fields.into_iter().map(with_name).collect();
        for place in (0..named.len()).rev() {
            let mut name = named[place].1.clone();
            if named[place + 1..].iter().any(|it| it.1 == name) {
                while named.iter().any(|it| it.1 == name) {
                    name = format_ident!("base_{}", name);
                }
                named[place].1 = name;
            }
        }
        named
    }

    pub(super) fn is_plain(&self, ty: Type) -> bool {
        match ty {
            Type::Class(id) => {
                matches!(
                    self.program.class(id).kind,
                    ClassKind::Ordinary | ClassKind::Server
                )
            }
            Type::List(id) => self.is_plain(self.program.types.at(id)),
            Type::Optional(_) | Type::Tuple(_) => {
                (self.program.types.parts(ty).into_iter()).all(|it| self.is_plain(it))
            }
            Type::Set(key) | Type::Bag(key) => self.is_plain_key(key),
            Type::Map(key, value) => {
                self.is_plain_key(key) && self.is_plain(self.program.types.at(value))
            }
            Type::Array(_)
            | Type::Future(_)
            | Type::Host
            | Type::Error
            | Type::Blob
            | Type::Keyed(_)
            | Type::Timer => false,
            _ => true,
        }
    }

    /// Whether the plain Rust type can be a key of a `BTreeMap` or `BTreeSet`. Objects and hosts
    /// cannot, because they are compared by identity.
    pub(super) fn is_plain_key(&self, key: TypeId) -> bool {
        let key = self.program.types.at(key);
        let is_unordered = |ty| {
            matches!(
                ty,
                Type::Class(_)
                    | Type::List(_)
                    | Type::Set(_)
                    | Type::Bag(_)
                    | Type::Map(..)
                    | Type::Float
                    | Type::Double
            )
        };
        self.is_plain(key) && !self.program.types.any(key, &is_unordered)
    }

    pub(super) fn plain_struct(&self, id: ClassId) -> TokenStream {
        let name = self.names.plain(id);
        let class = self.class_path(id, elsewhere());
        let fields = self.with_struct_names(self.all_fields(id));
        let mut declared = TokenStream::new();
        for (field, name) in &fields {
            let ty = self.program.field(*field).ty;
            let data = self.data_type(ty);
            declared.extend(match ty {
                Type::Class(_) => quote!(pub #name: Option<Box<#data>>,),
                _ => quote!(pub #name: #data,),
            });
        }
        let read = fields
            .iter()
            .map(|(field, name)| self.field_read(id, *field, name));
        let written: TokenStream = fields
            .iter()
            .map(|(field, name)| self.field_written(*field, name))
            .collect();
        let source = &self.program.class(id).name;
        let docs = format!("A copy of an object of class `{source}`.");
        let docs = documentation([docs]);
        let source = string(source);
        quote! {
            #docs
            #[derive(Debug, Clone, Default, PartialEq)]
            pub struct #name { #declared }

            impl #name {
                pub(crate) fn of(object: &Ref<#class>, depth: u32, cx: &Context) -> Outcome<#name> {
                    within_depth(depth, #source)?;
                    Ok(#name { #(#read),* })
                }

                pub(crate) fn make(self, cx: &mut Context) -> Outcome<Ref<#class>> {
                    let this = cx.create(#class::default());
                    #written
                    Ok(this)
                }
            }
        }
    }

    /// Generates the initialiser of one field of a plain struct.
    fn field_read(&self, class: ClassId, field: FieldId, name: &Ident) -> TokenStream {
        let attribute = &self.names.fields[field.index()];
        let field = self.program.field(field);
        let bases = self
            .program
            .ancestry(class)
            .position(|ancestor| ancestor == field.class)
            .unwrap_or(0);
        let bases: TokenStream = (0..bases).map(|_| quote!(base.)).collect();
        let clone = (!is_copy(field.ty)).then(|| quote!(.clone()));
        let value = quote!(object.read(cx)?.#bases #attribute #clone);
        if !matches!(field.ty, Type::Class(_)) {
            let converted = self.to_data(field.ty, value, quote!(depth + 1), 0);
            return quote!(#name: #converted);
        }
        let copied = self.to_data(field.ty, quote!(related), quote!(depth + 1), 0);
        quote!(#name: {
            let related = #value;
            if related.is_null() {
                None
            } else {
                Some(Box::new(#copied))
            }
        })
    }

    /// Generates the statements that store one field of a plain struct in the new object.
    fn field_written(&self, field: FieldId, name: &Ident) -> TokenStream {
        let constant = &self.names.field_constants[field.index()];
        let field = self.program.field(field);
        let owner = self.class_path(field.class, elsewhere());
        let value = match field.ty {
            Type::Class(_) => quote!(match self.#name {
                Some(data) => data.make(cx)?,
                None => Ref::null(),
            }),
            ty => self.of_data(ty, quote!(self.#name)),
        };
        quote! {
            let value = #value;
            this.set(#owner::#constant, value, cx)?;
        }
    }
}
