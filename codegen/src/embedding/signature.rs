//! Derives the Rust signature that an `extern` declaration requires, prints it, and compares it
//! with the actual one.

use proc_macro2::TokenStream;
use quote::{ToTokens as _, format_ident, quote};
use syn::{FnArg, GenericArgument, PathArguments, ReturnType};

use super::provided::Function;
use crate::emit::{collection, composite, external_names};
use crate::ir::{Body, ClassKind, Program, Type};

/// The Rust signature that a declaration requires.
pub(super) struct Signature {
    /// The name in Rust, with `r#` if it is a keyword.
    pub name: String,
    is_of_object: bool,
    /// Whether the printed signature has `outside: &mut Outside` before the declared parameters.
    pub names_outside: bool,
    parameters: Vec<(String, TokenStream)>,
    result: TokenStream,
}

impl Signature {
    pub(super) fn new(types: Types<'_>, name: String, body: &Body, result: Type) -> Signature {
        let parameters = body.parameter_ids().map(|id| {
            let local = &body.locals[id.index()];
            let name = external_names::parameter(&local.name);
            (name, types.parameter(local.ty))
        });
        Signature {
            name,
            is_of_object: false,
            names_outside: false,
            parameters: parameters.collect(),
            result: types.value(result),
        }
    }

    /// Turns this into the signature of a method, which takes `self`.
    pub(super) fn of_object(self) -> Signature {
        Signature {
            is_of_object: true,
            ..self
        }
    }

    /// Formats the signature as Rust source code.
    pub(super) fn text(&self) -> String {
        let name = ident(&self.name);
        let this = self.is_of_object.then(|| quote!(&mut self,));
        let outside = self.names_outside.then(|| quote!(outside: &mut Outside,));
        let parameters = self.parameters.iter().map(|(name, ty)| {
            let name = ident(name);
            quote!(#name: #ty)
        });
        let result = (!self.result.is_empty()).then(|| {
            let result = &self.result;
            quote!(-> #result)
        });
        text(&quote!(pub fn #name(#this #outside #(#parameters),*) #result))
    }

    /// Returns an error message if `found` definitely does not match this signature.
    pub(super) fn find_mismatch(&self, found: &Function) -> Option<String> {
        let (name, signature) = (&self.name, &found.signature);
        if !found.is_public {
            return Some(format!("`{name}` is not `pub`"));
        }
        if signature.asyncness.is_some() {
            return Some(format!(
                "`{name}` is `async`, but its future would never be awaited"
            ));
        }
        let receiver = signature.receiver();
        match (self.is_of_object, receiver) {
            (true, None) => return Some(format!("`{name}` does not take `&mut self` or `&self`")),
            (true, Some(receiver)) if matches!(receiver.kind, syn::ReceiverKind::Value) => {
                return Some(format!(
                    "`{name}` takes `self` by value, which would consume the object"
                ));
            }
            (false, Some(_)) => return Some(format!("`{name}` takes `self`")),
            _ => {}
        }
        let mut takes: Vec<&syn::Type> = typed(signature).collect();
        if takes_outside(found) {
            takes.remove(0);
        }
        if takes.iter().any(|ty| is_outside(ty)) {
            let first = if self.is_of_object {
                "the first parameter after `self`"
            } else {
                "the first parameter"
            };
            return Some(format!(
                "`{name}` can take `outside: &mut Outside` only as {first}"
            ));
        }
        let (wanted, there) = (self.parameters.len(), takes.len());
        if wanted != there {
            let plural = if there == 1 { "" } else { "s" };
            return Some(format!(
                "`{name}` takes {there} parameter{plural}, not {wanted}"
            ));
        }
        for ((parameter, wanted), there) in self.parameters.iter().zip(takes) {
            if let Some((wanted, there)) = differ(wanted, there) {
                return Some(format!(
                    "`{parameter}` of `{name}` is `{there}`, not `{wanted}`"
                ));
            }
        }
        let gives = match &signature.output {
            ReturnType::Default => syn::parse2(quote!(())).ok()?,
            ReturnType::Type(_, ty) => (**ty).clone(),
        };
        let gives = inside(&gives, &["Result", "Option"]);
        let wanted = if self.result.is_empty() {
            quote!(())
        } else {
            self.result.clone()
        };
        // An optional result may be returned with or without its `Option`.
        let content: syn::Type = syn::parse2(wanted.clone()).ok()?;
        let (_, there) = differ(&inside(&content, &["Option"]).to_token_stream(), gives)?;
        Some(format!(
            "`{name}` returns `{there}`, not `{}`",
            text(&wanted)
        ))
    }
}

fn typed(signature: &syn::Signature) -> impl Iterator<Item = &syn::Type> {
    signature.inputs.iter().filter_map(|input| match input {
        FnArg::Typed(input) => Some(&*input.ty),
        FnArg::Receiver(_) => None,
    })
}

/// Whether the first parameter after `self` is a reference to `Outside`, the runtime's handle for
/// time, randomness and I/O. The CMSL declaration does not list this optional parameter.
pub(super) fn takes_outside(function: &Function) -> bool {
    let first = typed(&function.signature).next();
    first.is_some_and(|ty| matches!(ty, syn::Type::Reference(_)) && is_outside(ty))
}

/// Whether `Outside` appears in any parameter position.
pub(super) fn names_outside(function: &Function) -> bool {
    typed(&function.signature).any(is_outside)
}

/// Whether the type is `Outside`, under any path and behind any references.
fn is_outside(ty: &syn::Type) -> bool {
    match ty {
        syn::Type::Reference(reference) => is_outside(&reference.elem),
        syn::Type::Path(path) => {
            let last = path.path.segments.last();
            last.is_some_and(|last| last.ident == "Outside")
        }
        _ => false,
    }
}

/// Returns both types as strings if they are definitely different.
fn differ(wanted: &TokenStream, there: &syn::Type) -> Option<(String, String)> {
    let (wanted_ty, shown) = (syn::parse2(wanted.clone()).ok()?, text(wanted));
    let (wanted, known) = (known(&wanted_ty)?, known(there)?);
    (wanted != known).then(|| (shown, text(&there.to_token_stream())))
}

/// Returns the canonical spelling of a standard library or `crate::data` type, or `None` if the
/// type could be an alias.
fn known(ty: &syn::Type) -> Option<String> {
    match ty {
        syn::Type::Tuple(tuple) => {
            let elements: Vec<String> = tuple.elems.iter().map(known).collect::<Option<_>>()?;
            Some(format!("({})", elements.join(", ")))
        }
        syn::Type::Slice(slice) => Some(format!("[{}]", known(&slice.elem)?)),
        syn::Type::Reference(reference) => {
            // `&String` is equivalent to `&str`, and `&Vec<T>` to `&[T]`.
            let inner = match known(&reference.elem)?.as_str() {
                "String" => "str".to_owned(),
                inner => match inner.strip_prefix("Vec<") {
                    Some(item) => format!("[{}]", item.strip_suffix('>')?),
                    None => inner.to_owned(),
                },
            };
            let mutable = reference.mutability.map_or("", |_| "mut ");
            Some(format!("&{mutable}{inner}"))
        }
        syn::Type::Path(path) => {
            let segments = &path.path.segments;
            let last = segments.last()?;
            let name = last.ident.to_string();
            match (&last.arguments, name.as_str()) {
                (
                    PathArguments::None,
                    "bool" | "char" | "u8" | "u16" | "u32" | "u64" | "u128" | "usize" | "i8"
                    | "i16" | "i32" | "i64" | "i128" | "isize" | "f32" | "f64" | "str" | "String",
                ) if segments.len() == 1 => Some(name),
                (PathArguments::None, _) if segments.iter().rev().nth(1)?.ident == "data" => {
                    Some(format!("data::{name}"))
                }
                (PathArguments::AngleBracketed(_), "Vec" | "Option") => {
                    Some(format!("{name}<{}>", known(argument(last)?)?))
                }
                _ => None,
            }
        }
        _ => None,
    }
}

/// Strips the wrapper types in `holders`, such as `Result<T, E>` and `Option<T>`, and returns `T`.
fn inside<'a>(ty: &'a syn::Type, holders: &[&str]) -> &'a syn::Type {
    if let syn::Type::Path(path) = ty
        && let Some(last) = path.path.segments.last()
        && holders.iter().any(|holder| last.ident == holder)
        && let Some(argument) = argument(last)
    {
        return inside(argument, holders);
    }
    ty
}

fn argument(segment: &syn::PathSegment) -> Option<&syn::Type> {
    let PathArguments::AngleBracketed(arguments) = &segment.arguments else {
        return None;
    };
    match arguments.args.first()? {
        GenericArgument::Type(ty) => Some(ty),
        _ => None,
    }
}

/// Maps CMSL types to the types that `extern` code uses.
#[derive(Clone, Copy)]
pub(super) struct Types<'a> {
    pub program: &'a Program,
    /// The name of the program's module, if a Rust project includes it.
    pub module: Option<&'a str>,
}

impl Types<'_> {
    fn parameter(self, ty: Type) -> TokenStream {
        let value = self.value(ty);
        match ty {
            Type::String => quote!(&str),
            Type::Bytes => quote!(&[u8]),
            Type::List(id) | Type::Bag(id) => {
                let item = self.value(self.program.types.at(id));
                quote!(&[#item])
            }
            Type::Class(_) | Type::Set(_) | Type::Map(..) => quote!(&#value),
            _ => value,
        }
    }

    /// Returns the Rust type of a result or element.
    fn value(self, ty: Type) -> TokenStream {
        let module = self.module.map(ident).map(|name| quote!(#name::));
        match ty {
            Type::Void => quote!(),
            Type::Boolean => quote!(bool),
            Type::Char => quote!(char),
            Type::Octet => quote!(u8),
            Type::Short => quote!(i16),
            Type::UnsignedShort => quote!(u16),
            Type::UnsignedInt => quote!(u32),
            Type::Long | Type::Timestamp | Type::Interval | Type::Time => quote!(i64),
            Type::UnsignedLong => quote!(u64),
            Type::Float => quote!(f32),
            Type::Double => quote!(f64),
            Type::String => quote!(String),
            Type::Bytes => quote!(Vec<u8>),
            Type::Decimal => quote!(cmsl_runtime::value::Decimal),
            Type::Blob => quote!(cmsl_runtime::value::Blob),
            Type::Error => quote!(cmsl_runtime::prelude::Error),
            Type::Host => quote!(cmsl_runtime::prelude::Host),
            Type::Timer => quote!(cmsl_runtime::value::Timer),
            Type::Class(id) => {
                let class = self.program.class(id);
                let name = ident(&external_names::class(&class.name));
                if class.kind == ClassKind::External {
                    quote!(#name)
                } else {
                    quote!(crate::#module data::#name)
                }
            }
            Type::Enum(id) if module.is_some() => {
                let name = ident(&external_names::class(&self.program.enumeration(id).name));
                quote!(crate::#module #name)
            }
            Type::Optional(_) | Type::Tuple(_) => composite(self.program, ty, |it| self.value(it)),
            // A standalone program passes the number of an enum value.
            _ => collection(ty, |id| self.value(self.program.types.at(id))).unwrap_or(quote!(i32)),
        }
    }
}

fn ident(name: &str) -> proc_macro2::Ident {
    match name.strip_prefix("r#") {
        Some(name) => format_ident!("r#{}", name),
        None => format_ident!("{}", name),
    }
}

/// Formats the tokens of a signature on one line, as rustfmt would.
pub(super) fn text(tokens: &TokenStream) -> String {
    const TOGETHER: &[(&str, &str)] = &[
        (" (", "("),
        (" ,", ","),
        (",)", ")"),
        (" :", ":"),
        (":: ", "::"),
        ("& ", "&"),
        (" <", "<"),
        ("< ", "<"),
        (" >", ">"),
        (":(", ": ("),
        (",(", ", ("),
        ("->(", "-> ("),
        ("{ }", "{ … }"),
    ];
    let apart = tokens.to_string();
    TOGETHER.iter().fold(apart, |text, (apart, together)| {
        text.replace(apart, together)
    })
}

#[cfg(test)]
mod tests {
    use super::differ;
    use quote::quote;

    #[test]
    fn reference_to_nested_vectors_matches_a_slice() {
        let wanted = quote!(&[Vec<i32>]);
        assert_eq!(differ(&wanted, &syn::parse_quote!(&Vec<Vec<i32>>)), None);
        assert!(differ(&wanted, &syn::parse_quote!(&Vec<Vec<i64>>)).is_some());
    }
}
