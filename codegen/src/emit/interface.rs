//! Computes the fingerprint that shows whether two versions of a program have the same classes,
//! attributes and remotely callable signatures.

use super::Emitter;
use crate::fingerprint::Hash;

impl Emitter<'_> {
    /// Hashes the parts of the program that appear in stored state and in messages: the classes,
    /// their attributes and migrations, and the signatures of the constructors and public methods of servers.
    /// Declaration order and method bodies do not affect the hash.
    pub(super) fn interface(&self) -> String {
        let mut parts: Vec<String> = Vec::new();
        for id in self.program.own_classes() {
            let class = self.program.class(id);
            let name = self.source_name(&class.name, class.module);
            let attributes = self.program.stored_attributes(class);
            let attributes = attributes
                .iter()
                .map(|[_, name, ty]| format!("{ty} {name}"));
            let mut members: Vec<String> = attributes.collect();
            members.extend(
                class
                    .migrations
                    .iter()
                    .map(|it| format!("migration {}", it.name)),
            );
            if class.may_be_server {
                let constructors = class.constructors.iter();
                members.extend(constructors.map(|&id| self.constructor_signature(id)));
                let methods = self.program.public_methods(id).into_iter();
                members.extend(methods.map(|id| self.method_signature(id).0));
            }
            parts.extend(members.iter().map(|member| format!("{name}: {member}")));
            parts.push(name);
        }
        parts.sort();
        let mut hash = Hash::default();
        parts.iter().for_each(|part| hash.text(part));
        format!("{:016x}", hash.finish())
    }
}
