//! Generates calls to predefined functions, and to methods of predefined types.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx};
use super::in_place::changes_locals;
use super::name::ident;
use super::ty::is_copy;
use crate::ir::{Builtin, Expr, ExprKind, PredefinedClass, Rust, Type};

impl BodyEmitter<'_> {
    pub(super) fn builtin(&mut self, builtin: Builtin, arguments: &[Expr]) -> Code {
        use Builtin as B;
        match (builtin, arguments) {
            (B::Function(rust), _) => self.rust_function(rust, arguments),
            (B::Min, _) => self.rust_function(Rust("math::min()"), arguments),
            (B::Max, _) => self.rust_function(Rust("math::max()"), arguments),
            (B::Method(rust) | B::Lookup(rust), [object, rest @ ..]) => {
                self.rust_method(rust, object, rest)
            }
            (B::Blob(rust), [blob, rest @ ..]) => {
                let (blob, name) = (self.owned(blob).receiver(), ident(rust.path()));
                let (arguments, _) = self.arguments(rest);
                Code::fallible(quote!(#blob.#name(#(#arguments,)* cx)), Cx::Writes)
            }
            (B::Keyed(rust), [server, key, rest @ ..]) => {
                let (server, name) = (self.owned(server).receiver(), ident(rust.path()));
                let key = self.owned(key).reference();
                let (rest, _) = self.arguments(rest);
                Code::fallible(quote!(#server.#name(#key, #(#rest,)* cx)), Cx::Writes)
            }
            (B::KeyOf, [server, key]) => {
                let (server, key) = (self.owned(server), self.borrowed(key));
                let cx = server.cx.max(key.cx).max(Cx::Reads);
                let (server, key) = (server.receiver(), key.value());
                Code::fallible(quote!(#server.at(#key, cx)), cx)
            }
            (B::MyKey, _) => Code::atom(quote!(cx.my_key()), Cx::Reads),
            (B::MyHost, _) => Code::fallible(quote!(cx.my_host()), Cx::Writes),
            (B::Hosts, _) => Code::fallible(quote!(cx.hosts()), Cx::Writes),
            (B::Now, _) => Code::atom(quote!(cx.now()), Cx::Reads),
            (B::Random, _) => Code::atom(quote!(cx.random()), Cx::Writes),
            (B::Args, _) => Code::atom(quote!(cx.args()), Cx::Reads),
            // The full paths let programs have their own items of these names.
            (B::NewToken, _) => {
                Code::fallible(quote!(cmsl_runtime::object::new_token(cx)), Cx::Writes)
            }
            (B::Cancel, [timer]) => {
                let timer = self.owned(timer).value();
                Code::fallible(
                    quote!(cmsl_runtime::object::cancel(this, #timer, cx)),
                    Cx::Writes,
                )
            }
            (B::Refresh, [server]) => {
                let server = self.borrowed_from_outside(server).value();
                Code::fallible(
                    quote!(cmsl_runtime::object::refresh(#server, cx)),
                    Cx::Writes,
                )
            }
            (B::Printed, [value]) => {
                let value = self.borrowed_from_outside(value);
                let (cx, value) = (value.cx.max(Cx::Reads), value.value());
                Code::fallible(quote!(cmsl_runtime::value::printed(#value, cx)), cx)
            }
            (B::HostByName, [name]) => {
                let name = self.borrowed_from_outside(name).value();
                Code::fallible(quote!(host(#name, cx)), Cx::Writes)
            }
            (B::Settle, [object]) => {
                let class = PredefinedClass::OutcomeUnknown.id();
                let object = self.object_for(object, class).value();
                let name = self.emitter.class_path(class, self.here);
                Code::fallible(quote!(#name::settle(#object, cx)), Cx::Writes)
            }
            (B::Sleep, [seconds]) => {
                let seconds = self.owned(seconds).value();
                Code::atom(quote!(sleep(#seconds, cx)), Cx::Writes)
            }
            (B::Length, [object]) => {
                let place = match object.kind {
                    ExprKind::This => Code::atom(quote!(this), Cx::Unused),
                    _ => self.place(object),
                };
                let (cx, receiver) = (place.cx, place.receiver());
                match object.ty {
                    Type::Class(_) => Code::fallible(quote!(#receiver.length()), cx),
                    _ => Code::atom(quote!(#receiver.length()), cx),
                }
            }
            (B::ToString, [value]) => {
                let value = self.borrowed(value);
                let (cx, value) = (value.cx, value.value());
                // The value may be borrowed from the runtime's heap of objects. `format!` releases
                // that borrow at once, whereas a temporary would hold it until the end of the
                // statement.
                Code::atom(quote!(Text::from(format!("{}", show(#value)))), cx)
            }
            // Not a method call, whose type would be ambiguous on a float literal.
            (B::Abs, [value]) => {
                let rust = match value.ty {
                    Type::Float => "f32::abs()",
                    Type::Double => "f64::abs()",
                    Type::Interval => "Interval::abs()?",
                    Type::Decimal => "cmsl_runtime::value::Decimal::abs()",
                    _ => "int::abs()?",
                };
                self.rust_function(Rust(rust), arguments)
            }
            (B::MakeError, [code, message]) => {
                let (code, message) = (self.owned(code), self.borrowed(message));
                let cx = code.cx.max(message.cx).max(Cx::Reads);
                let (code, message) = (code.value(), message.value());
                Code::atom(quote!(Error::new(#code, #message)), cx)
            }
            _ => unreachable!("type checking should give {builtin:?} its arguments"),
        }
    }

    fn rust_function(&mut self, rust: Rust, arguments: &[Expr]) -> Code {
        let (arguments, cx) = self.arguments_for(rust, arguments);
        let path = rust.path().split("::").map(ident);
        result_of(rust, quote!(#(#path)::*(#(#arguments),*)), cx)
    }

    fn rust_method(&mut self, rust: Rust, object: &Expr, rest: &[Expr]) -> Code {
        let (arguments, cx) = self.arguments_for(rust, rest);
        let object = match rest.iter().any(changes_locals) {
            true => self.owned(object),
            false => self.place_before(object, cx),
        };
        let cx = cx.max(object.cx);
        let (receiver, name) = (object.receiver(), ident(rust.path()));
        result_of(rust, quote!(#receiver.#name(#(#arguments),*)), cx)
    }

    fn arguments_for(&mut self, rust: Rust, arguments: &[Expr]) -> (Vec<TokenStream>, Cx) {
        match rust.borrows() {
            true => self.borrowed_in_order(arguments),
            false => self.arguments(arguments),
        }
    }

    /// Generates references to values that are evaluated from left to right. A value is copied if a
    /// later one may change it.
    pub(super) fn borrowed_in_order(&mut self, values: &[Expr]) -> (Vec<TokenStream>, Cx) {
        let mut later = Cx::Unused;
        let mut references = Vec::new();
        for value in values.iter().rev() {
            let code = match later {
                Cx::Writes => self.owned(value),
                Cx::Unused | Cx::Reads => self.place(value),
            };
            let cx = code.cx;
            // A reference to a number in the heap would keep the context borrowed. `&{ x }` copies
            // the number and borrows the copy instead.
            references.push(if later == Cx::Writes && is_copy(value.ty) {
                let tokens = code.value();
                quote!(&{ #tokens })
            } else {
                code.reference()
            });
            later = later.max(cx);
        }
        references.reverse();
        (references, later)
    }
}

fn result_of(rust: Rust, call: TokenStream, cx: Cx) -> Code {
    match rust.raises() {
        true => Code::fallible(call, cx),
        false => Code::atom(call, cx),
    }
}
