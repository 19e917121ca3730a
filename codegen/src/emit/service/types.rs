//! Generates the types in the API through which Rust code calls servers: the Rust equivalent of
//! each CMSL type, and the structs that hold copies of objects.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::quote;

use super::{Derives, Service};
use crate::emit::external::{composite, elsewhere};
use crate::emit::literal::documentation;
use crate::ir::{ClassId, ClassKind, FieldId, Type};

/// The type that selects serde's own form.
const SAME: &str = "generated::api::Same";

impl Service<'_> {
    /// Returns the owned Rust type, which is used for results and for the elements of collections.
    pub(super) fn owned(&self, ty: Type) -> TokenStream {
        let inner = |id| self.owned(self.program.types.at(id));
        match ty {
            Type::Timestamp => quote!(std::time::SystemTime),
            Type::Interval | Type::Time => quote!(std::time::Duration),
            Type::Blob => quote!(embed::Blob),
            Type::Enum(id) => {
                let name = &self.enums[id.index()];
                quote!(#name)
            }
            Type::Class(id) => {
                let name = &self.classes[id.index()];
                quote!(#name)
            }
            Type::Keyed(id) => {
                let name = &self.classes[id.index()];
                quote!(embed::Keyed<#name>)
            }
            Type::Optional(_) | Type::Tuple(_) => composite(self.program, ty, |it| self.owned(it)),
            Type::Array(_) => self.emitter.data_type(ty),
            _ => crate::emit::external::collection(ty, inner)
                .unwrap_or_else(|| self.emitter.data_type(ty)),
        }
    }

    /// Adds the classes whose objects the client of a server class sends or receives.
    pub(super) fn passed_by(&self, class: ClassId, passed: &mut BTreeSet<ClassId>) {
        let methods = self.methods(class);
        let methods = methods.iter().map(|&id| self.program.method(id));
        let constructors = self.constructors(class).into_iter();
        let bodies = constructors.map(|id| &self.program.constructor(id).body);
        let bodies = bodies.chain(methods.clone().map(|method| &method.body));
        let parameters = bodies.flat_map(|body| body.locals.iter().take(body.parameters));
        let mut open: Vec<Type> = parameters.map(|local| local.ty).collect();
        open.extend(methods.map(|method| method.result));
        open.extend(self.variants(class).iter().map(|(id, _)| Type::Class(*id)));
        self.add_passed(open, passed);
    }

    /// Adds the classes of the objects that values of these types can contain.
    pub(super) fn add_passed(&self, mut open: Vec<Type>, passed: &mut BTreeSet<ClassId>) {
        while let Some(ty) = open.pop() {
            open.extend(self.emitter.copied_parts(ty));
            if let Type::Class(id) = ty
                && self.program.class(id).kind == ClassKind::Ordinary
                && passed.insert(id)
            {
                open.extend(self.fields(id).iter().map(|&id| self.program.field(id).ty));
            }
        }
    }

    /// Returns the attributes that the struct of a class contains. The struct is plain data, so
    /// references to servers are omitted.
    fn fields(&self, class: ClassId) -> Vec<FieldId> {
        let mut fields = self.emitter.all_fields(class);
        fields.retain(|&id| !self.emitter.holds_server(self.program.field(id).ty));
        fields
    }

    /// Returns the type that selects the serialised form of an attribute, unless serde's own is used.
    fn api_form(&self, ty: Type) -> Option<String> {
        let inner = |id| self.api_form(self.program.types.at(id));
        let leaf = match ty {
            _ if self.emitter.derives != Derives::SerdeForApi => return None,
            Type::List(id) | Type::Bag(id) | Type::Set(id) => format!("Each<{}>", inner(id)?),
            Type::Map(key, value) => match (inner(key), inner(value)) {
                (None, None) => return None,
                (key, value) => {
                    let [key, value] = [key, value].map(|it| it.unwrap_or(SAME.to_owned()));
                    format!("Entries<{key}, {value}>")
                }
            },
            Type::Optional(id) => return Some(format!("Option<{}>", inner(id)?)),
            Type::Tuple(id) => {
                let forms = Vec::from_iter(
                    self.program
                        .types
                        .tuple(id)
                        .iter()
                        .map(|it| self.api_form(*it)),
                );
                let is_needed = forms.iter().any(Option::is_some);
                let forms = Vec::from_iter(forms.iter().map(|it| it.as_deref().unwrap_or(SAME)));
                return is_needed.then(|| format!("({})", forms.join(", ")));
            }
            Type::Timestamp => "Timestamp".to_owned(),
            Type::Date => "Date".to_owned(),
            Type::Time => "Time".to_owned(),
            Type::Interval => "Interval".to_owned(),
            Type::Bytes => "Base64".to_owned(),
            _ => return None,
        };
        Some(format!("generated::api::{leaf}"))
    }

    pub(super) fn structure(&self, id: ClassId) -> TokenStream {
        let (name, class) = (&self.classes[id.index()], self.program.class(id));
        let docs = if class.documentation.is_empty() {
            documentation([format!("A copy of an object of class `{}`.", class.name)])
        } else {
            documentation(&class.documentation)
        };
        let (mut declared, mut zeros) = (TokenStream::new(), Vec::new());
        for (id, name) in self.emitter.with_struct_names(self.fields(id)) {
            let field = self.program.field(id);
            let (docs, ty) = (documentation(&field.documentation), self.owned(field.ty));
            let form = self.api_form(field.ty).map(|form| {
                let path = format!("generated::api::As::<{form}>");
                quote!(#[serde(with = #path)])
            });
            let docs = quote!(#docs #form);
            declared.extend(match field.ty {
                Type::Class(_) => quote!(#docs pub #name: Option<Box<#ty>>,),
                _ => quote!(#docs pub #name: #ty,),
            });
            let zero = self.zero(field.ty);
            zeros.push(quote!(#name: #zero));
        }
        let (derives, copied) = (self.emitter.derives.attribute(), self.copied(id));
        quote! {
            #docs
            #[derive(Clone, Debug, PartialEq)]
            #derives
            pub struct #name { #declared }

            impl Default for #name {
                fn default() -> Self {
                    Self { #(#zeros),* }
                }
            }

            #copied
        }
    }

    /// Returns the default value of a field.
    fn zero(&self, ty: Type) -> TokenStream {
        match ty {
            Type::Timestamp => quote!(std::time::UNIX_EPOCH),
            Type::Tuple(id) => {
                let elements = self.program.types.tuple(id).iter().map(|it| self.zero(*it));
                quote!((#(#elements),*))
            }
            _ => quote!(Default::default()),
        }
    }

    /// Generates the conversions between an object and its struct.
    fn copied(&self, class: ClassId) -> TokenStream {
        let (mut read, mut written) = (Vec::new(), TokenStream::new());
        for (id, name) in self.emitter.with_struct_names(self.fields(class)) {
            let (attribute, owner) = (
                &self.emitter.names.fields[id.index()],
                self.program.field(id).class,
            );
            let bases = self.program.ancestry(class).take_while(|&id| id != owner);
            let bases: TokenStream = bases.map(|_| quote!(base.)).collect();
            read.push(quote!(#name: from.copy(&object.#bases #attribute)?));
            let owner = self.emitter.class_path(owner, elsewhere());
            let constant = &self.emitter.names.field_constants[id.index()];
            written.extend(quote! {
                let value = generated::ToValue::to_value(&self.#name, cx)?;
                object.set(#owner::#constant, value, cx)?;
            });
        }
        let name = &self.classes[class.index()];
        let path = self.emitter.class_path(class, elsewhere());
        quote! {
            impl generated::Copied for #name {
                type Class = #path;

                fn copy(object: &Ref<Self::Class>, from: &mut generated::Copying<'_>) -> Outcome<Self> {
                    let object = std::clone::Clone::clone(object.read(from.cx)?);
                    Ok(Self { #(#read),* })
                }

                fn make(&self, cx: &mut Context) -> Outcome<Ref<Self::Class>> {
                    let object: Ref<Self::Class> = cx.create(Default::default());
                    #written
                    Ok(object)
                }
            }
        }
    }
}
