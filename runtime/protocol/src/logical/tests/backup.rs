//! Checks that a member offers a backup only while the others confirm its epoch.

use super::pair::Pair;
use crate::{LogIndex, Protocol};

#[test]
fn backup_is_not_confirmed_while_the_member_is_cut_off() {
    let mut pair = Pair::running();
    for is_partitioned in [false, true] {
        pair.is_partitioned = is_partitioned;
        pair.replicas[1].begin_backup();
        assert!(
            !pair.replicas[1]
                .backup_point(LogIndex(0))
                .unwrap()
                .is_confirmed
        );
        pair.run_for(50);
        let point = pair.replicas[1].backup_point(LogIndex(0)).unwrap();
        assert_eq!(point.log_index, LogIndex(1));
        assert_eq!(point.is_confirmed, !is_partitioned);
    }
}
