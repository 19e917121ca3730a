//! Strongly connected components, computed with an iterative version of Tarjan's algorithm.

/// The state of a visited node.
#[derive(Clone, Copy)]
struct Visited {
    /// The lowest visit number reachable from this node (Tarjan's lowlink).
    low: usize,
    /// Whether the node is still on the stack, not yet assigned to a component.
    is_on_stack: bool,
}

/// Returns the strongly connected components of a graph given as adjacency lists. Each component
/// comes after all components that it can reach.
pub(crate) fn components(edges: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut numbers: Vec<usize> = vec![usize::MAX; edges.len()];
    let mut visited: Vec<Visited> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    let mut groups = Vec::new();
    for root in 0..edges.len() {
        // Each entry is a node and the number of its edges followed so far.
        let mut path: Vec<(usize, usize)> = vec![(root, 0)];
        while let Some((node, followed)) = path.pop() {
            let Some(number) = numbers.get_mut(node) else {
                continue;
            };
            if followed == 0 {
                if *number != usize::MAX {
                    continue;
                }
                *number = visited.len();
                visited.push(Visited {
                    low: visited.len(),
                    is_on_stack: true,
                });
                open.push(node);
            }
            let number = *number;
            let low_of = |node: usize| {
                let visited = visited.get(*numbers.get(node)?)?;
                visited.is_on_stack.then_some(visited.low)
            };
            let next = edges.get(node).and_then(|edges| edges.get(followed));
            // The target of the previous edge has now been visited, so take over its lowlink.
            let before = followed.checked_sub(1);
            let before = before.and_then(|before| edges.get(node)?.get(before).copied());
            let low = before.and_then(low_of).unwrap_or(number);
            if let Some(visited) = visited.get_mut(number) {
                visited.low = visited.low.min(low);
            }
            if let Some(next) = next {
                path.push((node, followed + 1));
                path.push((*next, 0));
                continue;
            }
            if visited
                .get(number)
                .is_some_and(|visited| visited.low == number)
            {
                let begin = open.iter().rposition(|one| *one == node).unwrap_or(0);
                let group = open.split_off(begin);
                for one in &group {
                    let number = numbers.get(*one).copied().unwrap_or(usize::MAX);
                    if let Some(visited) = visited.get_mut(number) {
                        visited.is_on_stack = false;
                    }
                }
                groups.push(group);
            }
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::components;

    fn sorted(edges: &[&[usize]]) -> Vec<Vec<usize>> {
        let edges: Vec<Vec<usize>> = edges.iter().map(|edges| edges.to_vec()).collect();
        let mut groups = components(&edges);
        groups.iter_mut().for_each(|group| group.sort_unstable());
        groups
    }

    #[test]
    fn components_are_in_reverse_topological_order() {
        assert_eq!(sorted(&[&[1], &[2], &[]]), [[2], [1], [0]]);
        assert_eq!(sorted(&[&[1], &[0, 2], &[2]]), [vec![2], vec![0, 1]]);
        assert_eq!(
            sorted(&[&[1, 3], &[2], &[0], &[4], &[3], &[0, 4]]),
            [vec![3, 4], vec![0, 1, 2], vec![5]]
        );
    }

    #[test]
    fn cycle_of_a_million_nodes_is_one_component() {
        let chain = (1..=1_000_000).map(|next| vec![next % 1_000_000]);
        assert_eq!(components(&chain.collect::<Vec<_>>()).len(), 1);
    }
}
