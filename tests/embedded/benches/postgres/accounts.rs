//! The workloads whose entries are the keys of a keyed server.

use crate::Fallible;
use crate::tally::{AccountClient, Cluster, Keyed, transfer};
use crate::workload::{ENTRIES, Operation};
use cmsl_runtime::embed::Node;
use cmsl_runtime::random::Random;

/// Number of tasks that fill or read all keys.
const TASKS: usize = 256;

#[derive(Clone)]
pub struct Accounts {
    cluster: Cluster,
    all: Keyed<AccountClient>,
}

impl Accounts {
    /// Finds or creates the server and its keys.
    pub async fn open(node: &Node, partitions: usize) -> Fallible<Self> {
        let all = AccountClient::find_or_create(node, "accounts").tolerance(1);
        let this = Self {
            cluster: Cluster::clone(node),
            all: all.partitions(u16::try_from(partitions)?).await?,
        };
        if !this.all.contains("0").await? {
            this.sum_of_all(|key| async move { Ok([key.add(0).await?, 0]) })
                .await?;
        }
        Ok(this)
    }

    /// Returns the sum of the balances, and the number of their changes.
    pub async fn totals(&self) -> Fallible<[i64; 2]> {
        self.sum_of_all(|key| async move { Ok(key.totals().await?[..].try_into()?) })
            .await
    }

    async fn sum_of_all<F>(&self, of_key: fn(AccountClient) -> F) -> Fallible<[i64; 2]>
    where
        F: Future<Output = Fallible<[i64; 2]>> + Send + 'static,
    {
        let add = |sum: [i64; 2], one: [i64; 2]| [sum[0] + one[0], sum[1] + one[1]];
        let tasks = (0..TASKS).map(|first| {
            let all = self.all.clone();
            tokio::spawn(async move {
                let mut sum = [0; 2];
                for entry in (first..ENTRIES).step_by(TASKS) {
                    sum = add(sum, of_key(all.key(entry.to_string())).await?);
                }
                Fallible::Ok(sum)
            })
        });
        let mut sum = [0; 2];
        for task in Vec::from_iter(tasks) {
            sum = add(sum, task.await??);
        }
        Ok(sum)
    }

    /// Makes one call. Returns what it adds to the totals.
    pub async fn call(&self, operation: Operation, random: &mut Random) -> Fallible<[i64; 2]> {
        let mut any = || self.all.key(random.below(ENTRIES as u64).to_string());
        let (one, other) = (any(), any());
        if operation == Operation::Transfer {
            transfer(&self.cluster, &one, &other, 1).await?;
            return Ok([0, 2]);
        }
        one.add(1).await?;
        Ok([1, 1])
    }
}
