//! Generates calls to functions, methods and constructors, and to `print`, `println` and `format`,
//! whose format string is called a *template*. The last argument of a generated call is always the
//! *context* `cx`, which holds the heap of objects.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx};
use super::literal::string;
use crate::ir::{
    ClassId, ClassKind, ConstructorId, Dispatch, Expr, ExprKind, GlobalId, Layout, MethodId,
    Template, TemplatePiece, Type,
};

/// Maximum number of values in one `format!`.
const FORMATTED_MAX: usize = 64;

impl BodyEmitter<'_> {
    pub(super) fn call(&mut self, expr: &Expr) -> Code {
        match &expr.kind {
            ExprKind::Call(function, arguments) => {
                let declared = self.program().function(*function);
                let name = self.emitter.names.function(*function);
                if declared.is_external {
                    return self.external_function(*function, arguments);
                }
                let prefix = if self.hides(name) {
                    self.emitter.module_path(declared.module)
                } else {
                    let file = super::mirror::definition(declared).file;
                    self.emitter.prefix(declared.module, file, self.here)
                };
                let (arguments, _) = self.arguments(arguments);
                Code::traced(quote!(#prefix #name(#(#arguments,)* cx)))
            }
            ExprKind::CallMethod {
                object,
                method,
                arguments,
                dispatch,
            } => self.method(object, *method, arguments, *dispatch),
            ExprKind::New {
                constructor,
                arguments,
                size,
            } => self.new_object(*constructor, arguments, size.as_deref()),
            _ => Code::atom(TokenStream::new(), Cx::Unused),
        }
    }

    /// Whether a variable of this body may shadow the function.
    fn hides(&self, function: &Ident) -> bool {
        let plain = |name: &Ident| name.to_string().trim_start_matches('_').to_owned();
        let names = || self.locals.iter().map(plain).collect();
        let plain = plain(function);
        super::reserved::is_reserved_local(&plain)
            || self.local_names.get_or_init(names).contains(&plain)
    }

    /// Generates the receiver of a call as a `&Ref` to `class`. A CMSL reference may be null or
    /// refer to several objects, so the generated code calls `one()` to obtain the first one.
    pub(super) fn object_for(&mut self, object: &Expr, class: ClassId) -> Code {
        let place = match object.kind {
            ExprKind::This if object.ty == Type::Class(class) => {
                return Code::atom(quote!(this), Cx::Unused);
            }
            ExprKind::This => Code::atom(quote!(this), Cx::Unused),
            ExprKind::New { size: None, .. } => self.place(object),
            _ => {
                let place = self.place(object);
                let (cx, receiver) = (place.cx, place.receiver());
                Code::fallible(quote!(#receiver.one()), cx)
            }
        };
        let (cx, receiver) = (place.cx, place.receiver());
        if object.ty == Type::Class(class) {
            return Code::atom(quote!(&#receiver), cx);
        }
        let class = self.emitter.class_path(class, self.here);
        Code::atom(quote!(&#receiver.upcast::<#class>()), cx)
    }

    fn method(
        &mut self,
        object: &Expr,
        method: MethodId,
        arguments: &[Expr],
        dispatch: Dispatch,
    ) -> Code {
        let declared = self.program().method(method);
        if self.emitter.is_external(declared.class) {
            return self.external_method(object, method, arguments);
        }
        let class = self.emitter.class_path(declared.class, self.here);
        let name = match dispatch {
            Dispatch::Exact if self.emitter.has_entry(method) => self.emitter.names.exact(method),
            Dispatch::Virtual if self.emitter.has_entry(method) && !declared.is_overridden => {
                self.emitter.names.exact(method)
            }
            Dispatch::Exact | Dispatch::Virtual | Dispatch::MaybeServer => {
                self.emitter.names.method(method).clone()
            }
        };
        let object = self.object_for(object, declared.class).value();
        let (arguments, _) = self.arguments(arguments);
        Code::traced(quote!(#class::#name(#object, #(#arguments,)* cx)))
    }

    fn new_object(
        &mut self,
        constructor: ConstructorId,
        arguments: &[Expr],
        size: Option<&Expr>,
    ) -> Code {
        let declared = self.program().constructor(constructor);
        if self.emitter.is_external(declared.class) {
            return self.external_new(constructor, arguments);
        }
        let class = self.emitter.class_path(declared.class, self.here);
        let (new, _) = &self.emitter.names.constructors[constructor.index()];
        if let ClassKind::Predefined(_) = self.program().class(declared.class).kind {
            return self.predefined_exception(class, arguments);
        }
        let (arguments, _) = self.arguments(arguments);
        let Some(size) = size else {
            let call = quote!(#class::#new(#(#arguments,)* cx));
            return match declared.is_implied
                && !self
                    .emitter
                    .has_invariants(self.program().class(declared.class))
            {
                true => Code::fallible(call, Cx::Writes),
                false => Code::traced(call),
            };
        };
        let size = self.owned(size).value();
        if arguments.is_empty() {
            return Code::traced(quote!(several(#size, #class::#new, cx)));
        }
        let mut before = TokenStream::new();
        let mut names = Vec::new();
        let types = self.program().constructor(constructor).body.locals.iter();
        for ((argument, local), number) in arguments.into_iter().zip(types).zip(1..) {
            let name = super::name::ident(&format!("argument_{number}"));
            before.extend(quote!(let #name = #argument;));
            names.push(if super::ty::is_copy(local.ty) {
                quote!(#name)
            } else {
                quote!(#name.clone())
            });
        }
        let outcome = quote!({
            #before
            several(#size, |cx| #class::#new(#(#names,)* cx), cx).traced()
        });
        Code::fallible(outcome, Cx::Writes)
    }

    /// Generates `new exception ()` or `new exception (message)`, also for the other predefined
    /// exception classes.
    fn predefined_exception(&mut self, class: TokenStream, arguments: &[Expr]) -> Code {
        match arguments {
            [] => Code::fallible(quote!(#class::new(cx)), Cx::Writes),
            [message, ..] => {
                let message = self.borrowed_from_outside(message).value();
                Code::fallible(quote!(#class::new_with_message(#message, cx)), Cx::Writes)
            }
        }
    }

    pub(super) fn global(&mut self, id: GlobalId) -> Code {
        let global = self.program().global(id);
        if global.is_const {
            let prefix = self
                .emitter
                .prefix(global.module, global.span.file, self.here);
            let name = self.emitter.names.global(id);
            return match self.emitter.constant_kind(id) {
                super::item::ConstantKind::Value => Code::atom(quote!(#prefix #name), Cx::Unused),
                super::item::ConstantKind::Text => {
                    let function = match &global.value {
                        Some(crate::ir::Literal::String(text)) => {
                            super::expr::text_of_literal(text)
                        }
                        _ => quote!(Text::from),
                    };
                    Code::atom(quote!(#function(#prefix #name)), Cx::Unused)
                }
                super::item::ConstantKind::Computed => {
                    let function = self.emitter.constant_function(id);
                    Code::fallible(quote!(#prefix #function(cx)), Cx::Writes)
                }
            };
        }
        let clone = (!super::ty::is_copy(global.ty)).then(|| quote!(.clone()));
        let place = self.global_place(id).value();
        Code::atom(quote!(#place #clone), Cx::Writes)
    }

    /// Generates a global variable as a place.
    pub(super) fn global_place(&self, id: GlobalId) -> Code {
        let (root, field) = (self.emitter.root(), self.emitter.names.global_field(id));
        let place = quote!(cx.globals::<#root Globals>()?.read(cx)?.#field);
        Code::atom(place, Cx::Writes).borrowing(true)
    }

    pub(super) fn template(
        &mut self,
        template: Template,
        pieces: &[TemplatePiece],
        arguments: &[Expr],
    ) -> Code {
        let (references, later) = self.borrowed_in_order(arguments);
        let layouts = pieces
            .iter()
            .filter(|piece| matches!(piece, TemplatePiece::Argument(_)));
        let shown = references.into_iter().zip(arguments).zip(layouts);
        let shown = shown.map(|((value, argument), piece)| {
            // Only numbers and Rust's strings observe the options of a placeholder.
            let is_plain = *piece == TemplatePiece::Argument(Layout::default());
            match is_plain || argument.ty.is_number() || argument.ty == Type::Decimal {
                true => quote!(show(#value)),
                false => quote!(show(#value).to_string()),
            }
        });
        let shown = shown.collect();
        let text = formatted(pieces, shown);
        match template {
            Template::Format if arguments.is_empty() => {
                let text = pieces.iter().map(text_of).collect::<String>().into();
                self.literal(&crate::ir::Literal::String(text), Type::String)
            }
            Template::Format => Code::fallible(quote!(Text::new(#text)), later),
            Template::Print => Code::atom(quote!(print(#text, cx)), Cx::Writes),
            Template::Println => Code::atom(quote!(println(#text, cx)), Cx::Writes),
            Template::Log(level) => {
                let (log, level) = (
                    quote!(cmsl_runtime::object::log),
                    super::name::ident(&format!("{level:?}")),
                );
                Code::atom(
                    quote!(#log::write(#log::Level::#level, #text, cx)),
                    Cx::Writes,
                )
            }
        }
    }
}

/// Generates the string that a template produces. rustc takes quadratic time in the number of
/// arguments of a `format!`, so a long template is concatenated from several short ones.
fn formatted(pieces: &[TemplatePiece], values: Vec<TokenStream>) -> TokenStream {
    if values.is_empty() {
        return string(&pieces.iter().map(text_of).collect::<String>());
    }
    let mut values = values.into_iter();
    let mut parts = Vec::new();
    let (mut format, mut shown) = (String::new(), Vec::new());
    for piece in pieces {
        match piece {
            TemplatePiece::Text(text) => {
                format.push_str(&text.replace('{', "{{").replace('}', "}}"));
            }
            TemplatePiece::Argument(layout) => {
                if shown.len() == FORMATTED_MAX {
                    let shown = std::mem::take(&mut shown);
                    parts.push(format_of(&std::mem::take(&mut format), shown));
                }
                format.push_str(&placeholder(layout));
                shown.extend(values.next());
            }
        }
    }
    let last = format_of(&format, shown);
    if parts.is_empty() {
        return last;
    }
    parts.push(last);
    quote!([#(#parts),*].concat())
}

fn placeholder(layout: &Layout) -> String {
    let mut options: String = layout.fill.into_iter().chain(layout.alignment).collect();
    options.extend(layout.has_sign.then_some('+'));
    options.extend(layout.has_zeros.then_some('0'));
    options.extend(layout.width.map(|width| width.to_string()));
    options.extend(layout.precision.map(|digits| format!(".{digits}")));
    let colon = if options.is_empty() { "" } else { ":" };
    format!("{{{colon}{options}}}")
}

fn format_of(format: &str, shown: Vec<TokenStream>) -> TokenStream {
    quote!(format!(#format #(, #shown)*))
}

fn text_of(piece: &TemplatePiece) -> &str {
    match piece {
        TemplatePiece::Text(text) => text,
        TemplatePiece::Argument(_) => "",
    }
}
