//! The interface of generated server classes. Only this module is compiled once for each class.

use super::Service;
use super::call::{Answer, Call};
use super::cells::{CellAccess, CellAttributes, NOT_ANALYSED};
use super::class::Class;
use super::context::{Code, Context};
use super::definition::Classes;
use super::exception::Outcome;
use super::reference::{Handle, Ref};
use super::server::{Caller, Replica};
use super::store::Store;
use std::any::{Any, TypeId};
use std::sync::Arc;

/// The call dispatch that the compiler generates for each server class.
pub trait Served: Class {
    /// The program's [store](super::Store).
    type Store: Store + Default;

    /// Runs the constructor that `call` selects, and returns the new object.
    ///
    /// # Errors
    /// The exception that the constructor raises.
    fn construct_served(call: &Call<'_>, cx: &mut Context<Self::Store>) -> Outcome<Ref<Self>>;

    /// Runs the method that `call` selects.
    ///
    /// # Errors
    /// The exception that the method raises.
    fn serve(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context<Self::Store>) -> Outcome<Answer>;

    /// Like `serve`, for a stored call, which can also omit arguments with default values. A timer can
    /// call a private method.
    ///
    /// # Errors
    /// The exception that the method raises.
    fn serve_timer(
        this: &Ref<Self>,
        call: &Call<'_>,
        cx: &mut Context<Self::Store>,
    ) -> Outcome<Answer> {
        Self::serve(this, call, cx)
    }

    /// The attributes that can hold cells under `protocol register`.
    const CELLS: CellAttributes = Err(NOT_ANALYSED);

    /// Returns the cell that `call` uses under `protocol register`.
    ///
    /// # Errors
    /// `server_failed` if the method is unknown, or its arguments cannot be read.
    fn cell(call: &Call<'_>, _cx: &mut Context<Self::Store>) -> Outcome<CellAccess> {
        Err(call.unknown())
    }
}

/// A generated function that evaluates the invariants of an object, or runs a migration on it.
pub type Check = fn(Subject<'_>) -> Outcome<()>;

/// The object for a [`Check`], with the context of its heap.
pub struct Subject<'a>(Handle, &'a mut dyn Any);

impl<'a> Subject<'a> {
    pub(crate) fn new<S: Store>(object: Handle, cx: &'a mut Context<S>) -> Self {
        Self(object, cx)
    }

    /// # Errors
    /// The exception that `invariants` raises.
    pub fn check<T, S: Store>(
        self,
        invariants: fn(&Ref<T>, &mut Context<S>) -> Outcome<()>,
    ) -> Outcome<()> {
        let cx = self.1.downcast_mut().expect("a program has one store");
        invariants(&Ref::local(self.0), cx)
    }
}

/// The objects of one replica of a server of class `T`.
pub struct ServerObject<T: Served>(Context<T::Store>);

impl<T: Served> ServerObject<T> {
    /// Creates a replica without state.
    #[must_use]
    pub fn boxed(code: &'static Code) -> Box<dyn Service> {
        let new: NewDispatch = |code, classes| {
            let mut cx = Context::new(code, classes);
            cx.heap.served_class = Some((TypeId::of::<T>(), T::INFO.table));
            Box::new(Self(cx))
        };
        Replica::boxed(&T::INFO, code, T::CELLS, new)
    }
}

pub(crate) type NewDispatch = fn(&'static Code, Arc<Classes>) -> Box<dyn Dispatch>;

/// A [`ServerObject`], regardless of its class.
pub(crate) trait Dispatch: Send {
    fn context(&self) -> &Context;
    fn context_mut(&mut self) -> &mut Context;
    fn construct(&mut self, call: &Call<'_>) -> Outcome<Handle>;
    fn serve(&mut self, root: Handle, call: &Call<'_>, caller: Caller) -> Outcome<Answer>;
    fn cell(&mut self, call: &Call<'_>) -> Outcome<CellAccess>;
    fn check(&mut self, object: Handle, check: Check) -> Outcome<()>;
}

impl<T: Served> Dispatch for ServerObject<T> {
    fn context(&self) -> &Context {
        &self.0
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.0
    }

    fn construct(&mut self, call: &Call<'_>) -> Outcome<Handle> {
        T::construct_served(call, &mut self.0)?.handle()
    }

    fn serve(&mut self, root: Handle, call: &Call<'_>, caller: Caller) -> Outcome<Answer> {
        // A snapshot of another class has a root in another table.
        let is_own = root.table == self.0.heap.allocator.existing(T::INFO.table);
        let this = if is_own {
            Ref::local(root)
        } else {
            Ref::null()
        };
        match caller {
            Caller::Client | Caller::Behind => T::serve(&this, call, &mut self.0),
            Caller::Timer | Caller::Woken => T::serve_timer(&this, call, &mut self.0),
        }
    }

    fn cell(&mut self, call: &Call<'_>) -> Outcome<CellAccess> {
        T::cell(call, &mut self.0)
    }

    fn check(&mut self, object: Handle, check: Check) -> Outcome<()> {
        check(Subject(object, &mut self.0))
    }
}
