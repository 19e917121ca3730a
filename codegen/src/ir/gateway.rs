//! The part of a program that the HTTP gateway exposes.

use std::collections::BTreeSet;

use super::items::ClassKind;
use super::program::Program;
use super::types::{ClassId, FieldId, FunctionId, MethodId, Type};

/// The `[gateway]` section of `cmsl.toml`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewaySettings {
    /// Classes, `CLASS.METHOD`, atomic functions, and `blobs/STORE`.
    pub expose: Vec<String>,
    /// The exposed classes and methods that need no token.
    pub anonymous: Vec<String>,
    /// The sites whose pages may call the gateway.
    pub origins: Vec<String>,
    /// Whether `/docs` is served beyond the loopback interface.
    pub docs: bool,
    /// Maximum size of an uploaded blob.
    pub blob_mib: u32,
}

impl GatewaySettings {
    pub const BLOB_MIB: u32 = 1024;
}

impl Default for GatewaySettings {
    fn default() -> Self {
        Self {
            expose: Vec::new(),
            anonymous: Vec::new(),
            origins: Vec::new(),
            docs: false,
            blob_mib: Self::BLOB_MIB,
        }
    }
}

/// The settings, with their names resolved.
#[derive(Clone, Debug)]
pub struct Gateway {
    pub settings: GatewaySettings,
    pub methods: Vec<Exposed>,
    /// The atomic functions, each with whether it needs no token.
    pub functions: Vec<(FunctionId, bool)>,
    /// The names of the blob stores under `/blobs`. `*` stands for all.
    pub stores: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
pub struct Exposed {
    /// The class in the path, which may have inherited the method.
    pub class: ClassId,
    /// The original declaration.
    pub method: MethodId,
    pub is_anonymous: bool,
}

impl Program {
    /// Returns the attributes that the JSON form of an object has. A server has only its name.
    #[must_use]
    pub fn json_fields(&self, id: ClassId) -> Vec<FieldId> {
        let mut fields = self.stored_fields(self.class(id));
        fields.retain(|&it| self.field(it).is_public && self.class(id).kind != ClassKind::Server);
        fields
    }

    /// Returns the classes of all objects that the JSON form of these types can contain.
    pub fn json_classes(&self, types: impl IntoIterator<Item = Type>) -> BTreeSet<ClassId> {
        let (mut next, mut found) = (Vec::new(), BTreeSet::new());
        types
            .into_iter()
            .for_each(|ty| self.classes_in(ty, &mut next));
        while let Some(id) = next.pop() {
            if found.insert(id) {
                for field in self.json_fields(id) {
                    self.classes_in(self.field(field).ty, &mut next);
                }
            }
        }
        found
    }

    /// Whether the program says that servers of this class or of a subclass may be keyed.
    #[must_use]
    pub fn may_have_keys(&self, id: ClassId) -> bool {
        let mut related = self.ancestry(id).chain(self.family(id));
        related.any(|it| self.class(it).is_keyed)
    }

    /// Whether the program uses this class only with keys.
    #[must_use]
    pub fn has_only_keys(&self, id: ClassId) -> bool {
        let is_ordinary = |it: &super::Created| !it.is_keyed && self.derives_from(it.class, id);
        self.may_have_keys(id) && !self.creations.iter().any(is_ordinary)
    }

    /// Returns the names and types of a method's parameters.
    pub fn parameters(&self, id: MethodId) -> impl Iterator<Item = (&str, Type)> {
        self.parameters_of(super::CallTarget::Method(id))
    }

    pub fn parameters_of(&self, target: super::CallTarget) -> impl Iterator<Item = (&str, Type)> {
        let body = self.body_of(target);
        let parameters = body.locals.iter().take(body.parameters);
        parameters.map(|it| (it.name.as_str(), it.ty))
    }
}
