//! Groups of nodes that lead to each other (Tarjan's algorithm, without recursion).

/// What is known of a node that was met.
#[derive(Clone, Copy)]
struct Met {
    /// The lowest number that it leads to.
    low: usize,
    /// It is in no group yet.
    is_open: bool,
}

/// The groups of a graph, given by what each node leads to; a group comes behind those that it
/// leads to.
pub(super) fn components(edges: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut numbers: Vec<usize> = vec![usize::MAX; edges.len()];
    let mut met: Vec<Met> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    let mut groups = Vec::new();
    for root in 0..edges.len() {
        // A node, and how many of its edges were followed.
        let mut path: Vec<(usize, usize)> = vec![(root, 0)];
        while let Some((node, followed)) = path.pop() {
            let Some(number) = numbers.get_mut(node) else {
                continue;
            };
            if followed == 0 {
                if *number != usize::MAX {
                    continue;
                }
                *number = met.len();
                met.push(Met {
                    low: met.len(),
                    is_open: true,
                });
                open.push(node);
            }
            let number = *number;
            let low_of = |node: usize| {
                let met = met.get(*numbers.get(node)?)?;
                met.is_open.then_some(met.low)
            };
            let next = edges.get(node).and_then(|edges| edges.get(followed));
            // The edge before led to a node that is known now.
            let before = followed.checked_sub(1);
            let before = before.and_then(|before| edges.get(node)?.get(before).copied());
            let low = before.and_then(low_of).unwrap_or(number);
            if let Some(met) = met.get_mut(number) {
                met.low = met.low.min(low);
            }
            if let Some(next) = next {
                path.push((node, followed + 1));
                path.push((*next, 0));
                continue;
            }
            if met.get(number).is_some_and(|met| met.low == number) {
                let begin = open.iter().rposition(|one| *one == node).unwrap_or(0);
                let group = open.split_off(begin);
                for one in &group {
                    let number = numbers.get(*one).copied().unwrap_or(usize::MAX);
                    if let Some(met) = met.get_mut(number) {
                        met.is_open = false;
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
    fn what_leads_to_each_other_is_a_group_behind_those_that_it_leads_to() {
        assert_eq!(sorted(&[&[1], &[2], &[]]), [[2], [1], [0]]);
        assert_eq!(sorted(&[&[1], &[0, 2], &[2]]), [vec![2], vec![0, 1]]);
        assert_eq!(
            sorted(&[&[1, 3], &[2], &[0], &[4], &[3], &[0, 4]]),
            [vec![3, 4], vec![0, 1, 2], vec![5]]
        );
    }

    #[test]
    fn a_chain_of_a_million_is_followed() {
        let chain = (1..=1_000_000).map(|next| vec![next % 1_000_000]);
        assert_eq!(components(&chain.collect::<Vec<_>>()).len(), 1);
    }
}
