//! Rust types, and the paths of items relative to a module.

use cmsl_parser::FileId;
use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::imports::file_marker;
use super::name::ident;
use crate::ir::{ClassId, ClassKind, EnumId, ModuleId, Type};

impl Emitter<'_> {
    /// Returns the path prefix with which code in module `here` refers to an item that `file` has in
    /// module `item`.
    pub(super) fn prefix(&self, item: ModuleId, file: FileId, here: ModuleId) -> TokenStream {
        if item == here {
            file_marker(file)
        } else {
            self.module_path(item)
        }
    }

    /// Returns the path prefix with which any code can refer to the items of a module.
    pub(super) fn module_path(&self, module: ModuleId) -> TokenStream {
        let (root, path) = (self.root(), self.nesting(module));
        quote!(#root #path)
    }

    /// Returns the path prefix, from the root, of the items that `file` has in a module.
    pub(super) fn file_path(&self, file: FileId, module: ModuleId) -> TokenStream {
        let names = self.layout.module(file).iter().map(|name| ident(name));
        let path = self.nesting(module);
        quote!(#(#names::)* #path)
    }

    fn nesting(&self, module: ModuleId) -> TokenStream {
        let mut path = Vec::new();
        let mut next = Some(module);
        while let Some(id) = next.filter(|id| id.index() != 0) {
            path.push(&self.names.modules[id.index()]);
            next = self.program.module(id).parent;
        }
        path.reverse();
        quote!(#(#path::)*)
    }

    /// Returns the path prefix of the program's root module.
    pub(super) fn root(&self) -> TokenStream {
        match &self.module {
            Some(module) => quote!(crate::#module::),
            None => quote!(crate::),
        }
    }

    /// Returns the path of the struct for a class.
    pub(super) fn class_path(&self, id: ClassId, here: ModuleId) -> TokenStream {
        let class = self.program.class(id);
        let name = self.names.class(id);
        match class.kind {
            ClassKind::Predefined(_) => quote!(#name),
            ClassKind::External => quote!(crate::externs::#name),
            ClassKind::Ordinary | ClassKind::Server => {
                let prefix = self.prefix(class.module, class.span.file, here);
                quote!(#prefix #name)
            }
        }
    }

    /// Returns the path of a class in the tables, which name items as the root module does.
    pub(super) fn table_path(&self, id: ClassId) -> TokenStream {
        self.class_path(id, ModuleId::at(0))
    }

    /// Returns a type for use in the tables.
    pub(super) fn table_ty(&self, ty: Type) -> TokenStream {
        self.ty(ty, ModuleId::at(0))
    }

    /// Returns the path of an enumeration.
    pub(super) fn enum_path(&self, id: EnumId, here: ModuleId) -> TokenStream {
        let item = self.program.enumeration(id);
        let prefix = self.prefix(item.module, item.span.file, here);
        let name = self.names.enumeration(id);
        quote!(#prefix #name)
    }

    /// Returns the Rust type that represents `ty`.
    pub(super) fn ty(&self, ty: Type, here: ModuleId) -> TokenStream {
        let inner = |id| self.ty(self.program.types.at(id), here);
        match ty {
            Type::Void | Type::Poison | Type::Null => quote!(()),
            Type::Boolean => quote!(bool),
            Type::Char => quote!(char),
            Type::Octet => quote!(u8),
            Type::Short => quote!(i16),
            Type::Int => quote!(i32),
            Type::Long => quote!(i64),
            Type::UnsignedShort => quote!(u16),
            Type::UnsignedInt => quote!(u32),
            Type::UnsignedLong => quote!(u64),
            Type::Wide => quote!(i128),
            Type::Float => quote!(f32),
            Type::Double => quote!(f64),
            Type::String => quote!(Text),
            // With the full paths, programs can have their own classes of these names.
            Type::Bytes => quote!(cmsl_runtime::value::Bytes),
            Type::Blob => quote!(cmsl_runtime::value::Blob),
            Type::Decimal => quote!(cmsl_runtime::value::Decimal),
            Type::Timer => quote!(cmsl_runtime::value::Timer),
            Type::Date => quote!(Date),
            Type::Time => quote!(Time),
            Type::Timestamp => quote!(Timestamp),
            Type::Interval => quote!(Interval),
            Type::Host => quote!(Host),
            Type::Error => quote!(Error),
            Type::Enum(id) => self.enum_path(id, here),
            Type::Class(id) => {
                let path = self.class_path(id, here);
                match self.program.class(id).kind {
                    ClassKind::External => quote!(Extern<#path>),
                    _ => quote!(Ref<#path>),
                }
            }
            Type::Keyed(id) => {
                let path = self.class_path(id, here);
                quote!(cmsl_runtime::object::Keyed<#path>)
            }
            Type::Set(id) => {
                let item = inner(id);
                quote!(Set<#item>)
            }
            Type::Bag(id) => {
                let item = inner(id);
                quote!(Bag<#item>)
            }
            Type::List(id) => {
                let item = inner(id);
                quote!(List<#item>)
            }
            Type::Map(key, value) => {
                let (key, value) = (inner(key), inner(value));
                quote!(Map<#key, #value>)
            }
            Type::Array(id) => {
                let item = inner(id);
                quote!(Array<#item>)
            }
            Type::Optional(id) => {
                let content = inner(id);
                quote!(Option<#content>)
            }
            Type::Tuple(id) => {
                let elements = self
                    .program
                    .types
                    .tuple(id)
                    .iter()
                    .map(|it| self.ty(*it, here));
                quote!((#(#elements),*))
            }
            Type::Future(id) => {
                let item = inner(id);
                quote!(Future<#item>)
            }
        }
    }
}

/// Whether the Rust type is `Copy`. Optionals and tuples are always cloned, whatever they contain.
pub(super) fn is_copy(ty: Type) -> bool {
    ty.is_number()
        || matches!(
            ty,
            Type::Void
                | Type::Boolean
                | Type::Char
                | Type::Blob
                | Type::Keyed(_)
                | Type::Decimal
                | Type::Timer
                | Type::Date
                | Type::Time
                | Type::Timestamp
                | Type::Interval
                | Type::Enum(_)
        )
}
