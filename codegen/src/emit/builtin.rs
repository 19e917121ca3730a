//! Generates calls to predefined functions, and to methods of predefined types.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx};
use crate::ir::{BlobMethod, Builtin, Expr, PredefinedClass, Type};

impl BodyEmitter<'_> {
    pub(super) fn builtin(&mut self, builtin: Builtin, arguments: &[Expr]) -> Code {
        if let Some(function) = mathematics(builtin) {
            let (arguments, cx) = self.arguments(arguments);
            let function = super::name::ident(function);
            return Code::atom(quote!(math::#function(#(#arguments),*)), cx);
        }
        match arguments {
            [] => without_arguments(builtin),
            [object, rest @ ..] => self.of_a_value(builtin, object, rest),
        }
    }

    /// Generates a built-in function that has arguments, or a built-in method. For a method, the
    /// first argument is the receiver.
    fn of_a_value(&mut self, builtin: Builtin, object: &Expr, rest: &[Expr]) -> Code {
        use Builtin as B;
        match builtin {
            B::HostByName => {
                let name = self.borrowed_from_outside(object).value();
                Code::fallible(quote!(host(#name, cx)), Cx::Writes)
            }
            B::Settle => self.settle(object),
            B::Blob(method) => self.of_a_blob(method, object, rest),
            B::MakeBytes => {
                let value = self.borrowed(object);
                let (cx, value) = (value.cx, value.value());
                let function = match object.ty {
                    Type::String => quote!(of_text),
                    _ => quote!(of_octets),
                };
                Code::atom(quote!(cmsl_runtime::value::Bytes::#function(#value)), cx)
            }
            // The full path lets programs have their own variable named `refresh`.
            B::Refresh => {
                let server = self.borrowed_from_outside(object).value();
                let call = quote!(cmsl_runtime::object::refresh(#server, cx));
                Code::fallible(call, Cx::Writes)
            }
            B::Sleep => {
                let seconds = self.owned(object).value();
                Code::atom(quote!(sleep(#seconds, cx)), Cx::Writes)
            }
            B::Length => {
                let place = match object.kind {
                    crate::ir::ExprKind::This => Code::atom(quote!(this), Cx::Unused),
                    _ => self.place(object),
                };
                let (cx, receiver) = (place.cx, place.receiver());
                match object.ty {
                    Type::Class(_) => Code::fallible(quote!(#receiver.length()), cx),
                    _ => Code::atom(quote!(#receiver.length()), cx),
                }
            }
            B::ToString => {
                let value = self.borrowed(object);
                let (cx, value) = (value.cx, value.value());
                // The value may be borrowed from the runtime's heap of objects. `format!` releases
                // that borrow at once, whereas a temporary would hold it until the end of the
                // statement.
                Code::atom(quote!(Text::from(format!("{}", show(#value)))), cx)
            }
            B::Abs if object.ty.is_integer() => {
                let value = self.owned(object);
                let (cx, value) = (value.cx, value.value());
                Code::fallible(quote!(int::abs(#value)), cx)
            }
            // Called as `f64::abs(x)`, because a method call on a float literal has an ambiguous
            // type.
            B::Abs | B::IsNan => {
                let value = self.owned(object);
                let (cx, value) = (value.cx, value.value());
                let function = match (builtin, object.ty) {
                    (B::Abs, Type::Float) => quote!(f32::abs),
                    (B::Abs, _) => quote!(f64::abs),
                    _ => quote!(f64::is_nan),
                };
                Code::atom(quote!(#function(#value)), cx)
            }
            B::HostName => {
                let value = self.owned(object);
                let (cx, receiver) = (value.cx, value.receiver());
                Code::atom(quote!(#receiver.name()), cx)
            }
            B::MakeError => {
                let code = self.owned(object);
                let message = rest.first().map(|message| self.borrowed(message));
                let cx = message.iter().fold(code.cx, |cx, it| cx.max(it.cx));
                let arguments = std::iter::once(code).chain(message).map(Code::value);
                Code::atom(quote!(Error::new(#(#arguments),*)), cx.max(Cx::Reads))
            }
            B::MakeDate => self.construction(quote!(Date), object, rest),
            B::MakeTime => self.construction(quote!(Time), object, rest),
            B::MakeTimestamp => self.construction(quote!(Timestamp), object, rest),
            B::MakeInterval => self.construction(quote!(Interval), object, rest),
            _ => self.of_an_object(builtin, object, rest),
        }
    }

    fn of_a_blob(&mut self, method: BlobMethod, blob: &Expr, rest: &[Expr]) -> Code {
        let name = super::name::ident(match method {
            BlobMethod::Size => "size",
            BlobMethod::Read => "read",
            BlobMethod::Write => "write",
            BlobMethod::Flip => "flip",
            BlobMethod::Append => "append",
            BlobMethod::AppendAt => "append_at",
            BlobMethod::Resize => "resize",
        });
        let blob = self.owned(blob).receiver();
        let (arguments, _) = self.arguments(rest);
        Code::fallible(quote!(#blob.#name(#(#arguments,)* cx)), Cx::Writes)
    }

    fn settle(&mut self, object: &Expr) -> Code {
        let class = PredefinedClass::OutcomeUnknown.id();
        let object = self.object_for(object, class).value();
        let name = self.emitter.class_path(class, self.here);
        Code::fallible(quote!(#name::settle(#object, cx)), Cx::Writes)
    }

    fn construction(&mut self, name: TokenStream, first: &Expr, rest: &[Expr]) -> Code {
        let first = self.owned(first);
        let (rest, cx) = self.arguments(rest);
        let cx = cx.max(first.cx);
        let arguments = std::iter::once(first.value()).chain(rest);
        Code::fallible(quote!(#name::new(#(#arguments),*)), cx)
    }

    fn of_an_object(&mut self, builtin: Builtin, object: &Expr, rest: &[Expr]) -> Code {
        let Some((name, takes, fallible)) = method(builtin) else {
            return Code::atom(quote!(()), Cx::Unused);
        };
        let mut cx = Cx::Unused;
        let arguments: Vec<_> = rest
            .iter()
            .map(|argument| {
                let code = match takes {
                    Takes::Reference => self.borrowed(argument),
                    Takes::Value => self.owned(argument),
                };
                cx = cx.max(code.cx);
                code.value()
            })
            .collect();
        let object = self.place_before(object, cx);
        let cx = cx.max(object.cx);
        let (receiver, name) = (object.receiver(), super::name::ident(name));
        let tokens = quote!(#receiver.#name(#(#arguments),*));
        if fallible {
            Code::fallible(tokens, cx)
        } else {
            Code::atom(tokens, cx)
        }
    }
}

fn without_arguments(builtin: Builtin) -> Code {
    match builtin {
        Builtin::MyHost => Code::fallible(quote!(cx.my_host()), Cx::Writes),
        Builtin::Hosts => Code::fallible(quote!(cx.hosts()), Cx::Writes),
        Builtin::Now => Code::atom(quote!(cx.now()), Cx::Reads),
        Builtin::Random => Code::atom(quote!(cx.random()), Cx::Writes),
        _ => Code::atom(quote!(cx.args()), Cx::Reads),
    }
}

enum Takes {
    Reference,
    Value,
}

/// Returns the name of the Rust method that implements a built-in method, how it takes its
/// arguments, and whether it can raise an exception.
fn method(builtin: Builtin) -> Option<(&'static str, Takes, bool)> {
    use Builtin as B;
    use Takes::{Reference, Value};
    Some(match builtin {
        B::ListFirst => ("first", Value, true),
        B::ListLast => ("last", Value, true),
        B::ListContains | B::SetContains | B::BagContains | B::MapContains | B::StringContains => {
            ("contains", Reference, false)
        }
        B::MapGet => ("get", Reference, true),
        B::MapKeys => ("keys", Value, false),
        B::MapValues => ("values", Value, false),
        B::StringStartsWith => ("begins_with", Reference, false),
        B::StringEndsWith => ("finishes_with", Reference, false),
        B::StringSubstring => ("substring", Value, true),
        B::BytesSlice => ("slice", Value, true),
        B::BytesText => ("text", Value, true),
        B::BytesOctets => ("octets", Value, false),
        B::StringFind | B::BytesFind => ("find", Reference, false),
        B::StringSplit => ("split", Reference, false),
        B::StringTrim => ("trimmed", Value, false),
        B::StringUpper => ("upper", Value, false),
        B::StringLower => ("lower", Value, false),
        B::ParseInteger => ("to_integer", Value, true),
        B::ParseDouble => ("to_double", Value, true),
        B::DateYear => ("year", Value, false),
        B::DateMonth => ("month", Value, false),
        B::DateDay => ("day", Value, false),
        B::TimeHour => ("hour", Value, false),
        B::TimeMinute => ("minute", Value, false),
        B::TimeSecond => ("second", Value, false),
        B::TimestampDate => ("date", Value, false),
        B::TimestampTime => ("time", Value, false),
        B::IntervalSeconds => ("seconds", Value, false),
        B::TimestampNanoseconds | B::IntervalNanoseconds => ("nanoseconds", Value, false),
        _ => return None,
    })
}

/// Returns the function in the prelude's `math` module that implements a numeric built-in.
fn mathematics(builtin: Builtin) -> Option<&'static str> {
    use Builtin as B;
    Some(match builtin {
        B::Sqrt => "sqrt",
        B::Cbrt => "cbrt",
        B::Sin => "sin",
        B::Cos => "cos",
        B::Tan => "tan",
        B::Asin => "asin",
        B::Acos => "acos",
        B::Atan => "atan",
        B::Atan2 => "atan2",
        B::Sinh => "sinh",
        B::Cosh => "cosh",
        B::Tanh => "tanh",
        B::Exp => "exp",
        B::Log => "log",
        B::Log2 => "log2",
        B::Log10 => "log10",
        B::Pow => "pow",
        B::Hypot => "hypot",
        B::Fmod => "fmod",
        B::Floor => "floor",
        B::Ceil => "ceil",
        B::Round => "round",
        B::Trunc => "trunc",
        B::Min => "min",
        B::Max => "max",
        _ => return None,
    })
}
