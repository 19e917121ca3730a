//! Detects signals that were already set to be ignored when this process started. `nohup` ignores
//! SIGHUP, for example, and a shell script ignores SIGINT in its background jobs.
//!
//! Installing a handler would override that choice, so check here before you install one.

/// Whether the signal is ignored. Always false on systems other than Linux.
#[must_use]
pub fn is_ignored(signal: i32) -> bool {
    // The file also contains the process name, which need not be UTF-8.
    let about = std::fs::read("/proc/self/status").unwrap_or_default();
    is_among_ignored(signal, &String::from_utf8_lossy(&about))
}

fn is_among_ignored(signal: i32, about: &str) -> bool {
    let mask = about
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // The lowest bit is signal 1.
    let bit = u32::try_from(signal - 1).ok();
    let shifted = mask.zip(bit).and_then(|(mask, bit)| mask.checked_shr(bit));
    shifted.is_some_and(|mask| mask & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_mask_bit_is_signal_one() {
        let about = "Name:\tx\nSigBlk:\t0000000000000002\nSigIgn:\t0000000000001001\n";
        let ignored: Vec<i32> = (-1..70)
            .filter(|signal| is_among_ignored(*signal, about))
            .collect();
        assert_eq!(ignored, [1, 13]);
        assert!(!is_among_ignored(1, "Name:\tx\n"));
    }
}
