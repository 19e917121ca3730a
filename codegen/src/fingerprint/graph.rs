//! Computes transitive hashes over a graph of declarations, which may have cycles, in linear time.

use super::Hash;
use crate::components::components;

/// A declaration.
#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    /// The hash of the declaration's own tokens.
    pub hash: Hash,
    /// The indexes of the nodes that it uses.
    pub uses: Vec<usize>,
}

/// Returns, for each node, a hash of that node and of all nodes that it reaches. The numbering of
/// the nodes does not affect the hashes.
pub(super) fn transitive_hashes(nodes: Vec<Node>) -> Vec<u64> {
    let parts = |node: Node| (node.hash.finish(), node.uses);
    let (own, edges): (Vec<u64>, Vec<Vec<usize>>) = nodes.into_iter().map(parts).unzip();
    let mut hashes: Vec<Option<u64>> = vec![None; own.len()];
    // Each cycle is one component, and comes after the components that it uses.
    for component in components(&edges) {
        let members = component.iter().filter_map(|node| own.get(*node).copied());
        let used = component.iter().filter_map(|node| edges.get(*node));
        let used = used.flatten().filter_map(|node| *hashes.get(*node)?);
        let mut hash = Hash::default();
        hash.set(members.chain(used).collect());
        for node in component {
            if let Some(slot) = hashes.get_mut(node) {
                *slot = Some(hash.finish());
            }
        }
    }
    hashes.into_iter().flatten().collect()
}
