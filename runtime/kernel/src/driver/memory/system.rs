//! The memory limits that Linux imposes on this process.
//!
//! The page cache counts as free, because the system reclaims it before it kills a process. The files
//! stay open, so that a host without spare descriptors can still measure, and takes none from its logs.

use cmsl_net::status::MemorySource;
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// The files are shorter than this.
const FILE_BYTES_MAX: usize = 8 << 10;
/// A limit from this size on means that there is none.
const UNLIMITED: u64 = 1 << 60;
/// The lines of `memory.stat` that cannot be reclaimed without swapping, in cgroup v1 and v2.
const USED_V1: &[&str] = &["total_rss", "total_shmem"];
const USED_V2: &[&str] = &[
    "anon",
    "shmem",
    "kernel_stack",
    "pagetables",
    "sock",
    "slab_unreclaimable",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limit {
    pub source: MemorySource,
    pub bytes: u64,
    /// The use of this process alone.
    pub used_bytes: u64,
    pub free_bytes: u64,
}

impl Limit {
    /// Returns a limit that no other process shares.
    pub fn own(source: MemorySource, bytes: u64, used_bytes: u64) -> Self {
        let free_bytes = bytes.saturating_sub(used_bytes);
        Self {
            source,
            bytes,
            used_bytes,
            free_bytes,
        }
    }

    fn with_free(self, bytes: u64) -> Self {
        Self {
            free_bytes: self.free_bytes.min(bytes),
            ..self
        }
    }
}

pub(super) struct System {
    root: PathBuf,
    status: File,
    machine: Option<File>,
    membership: Option<File>,
    /// The contents of `membership` for which `groups` were opened.
    member_of: String,
    /// The cgroup of the process, and its ancestors.
    groups: Vec<Group>,
    /// The resident memory of the process at the last call of `limits`, without its code.
    pub resident_bytes: u64,
}

struct Group {
    limit: File,
    statistics: File,
    used: &'static [&'static str],
}

impl System {
    /// Returns `None` if there is no `proc` below `root`.
    pub fn open(root: &Path) -> Option<Self> {
        let open = |path| File::open(root.join(path)).ok();
        Some(Self {
            root: root.to_owned(),
            status: open("proc/self/status")?,
            machine: open("proc/meminfo"),
            membership: open("proc/self/cgroup"),
            member_of: String::new(),
            groups: Vec::new(),
            resident_bytes: 0,
        })
    }

    /// Returns all limits, including the configured one. They can change while the process runs.
    pub fn limits(&mut self, configured: Option<u64>) -> Option<Vec<Limit>> {
        let member_of = self.membership.as_ref().and_then(read).unwrap_or_default();
        if member_of != self.member_of {
            (self.groups, self.member_of) = (groups(&self.root, &member_of), member_of);
        }
        let status = read(&self.status)?;
        let resident = kibibytes(&status, "RssAnon:").or_else(|| kibibytes(&status, "VmRSS:"))?;
        self.resident_bytes = resident;
        let rlimit = |resource, name| {
            let bytes = getrlimit(resource).current.filter(|it| *it < UNLIMITED)?;
            Some(Limit::own(
                MemorySource::Rlimit,
                bytes,
                kibibytes(&status, name)?,
            ))
        };
        let others = [
            self.of_machine(resident),
            configured.map(|bytes| Limit::own(MemorySource::Setting, bytes, resident)),
            rlimit(Resource::Data, "VmData:"),
            rlimit(Resource::As, "VmSize:"),
        ];
        let groups = self.groups.iter().map(|group| group.limit(resident));
        Some(groups.chain(others).flatten().collect())
    }

    fn of_machine(&self, resident: u64) -> Option<Limit> {
        let text = read(self.machine.as_ref()?)?;
        // Other processes can be swapped out, but the host itself must fit into physical memory.
        let free = kibibytes(&text, "MemAvailable:")? + kibibytes(&text, "SwapFree:").unwrap_or(0);
        let total = kibibytes(&text, "MemTotal:")?;
        Some(Limit::own(MemorySource::Machine, total, resident).with_free(free))
    }
}

impl Group {
    fn limit(&self, resident: u64) -> Option<Limit> {
        let bytes = read(&self.limit)?.trim().parse().ok();
        let bytes: u64 = bytes.filter(|it| *it < UNLIMITED)?;
        let text = read(&self.statistics)?;
        let used = self
            .used
            .iter()
            .filter_map(|name| number(&text, name))
            .sum();
        Some(
            Limit::own(MemorySource::Cgroup, bytes, resident).with_free(bytes.saturating_sub(used)),
        )
    }
}

/// Opens the groups that `/proc/self/cgroup` names, and their ancestors. A container may see its own
/// group at the mount point instead of under its name.
fn groups(root: &Path, member_of: &str) -> Vec<Group> {
    let lines = member_of.lines();
    let mut groups = Vec::new();
    for (controllers, path) in lines.filter_map(|it| it.split_once(':')?.1.split_once(":/")) {
        let (limit, used) = match controllers {
            "" => ("memory.max", USED_V2),
            _ if controllers.split(',').any(|it| it == "memory") => {
                ("memory.limit_in_bytes", USED_V1)
            }
            _ => continue,
        };
        let mount = root.join("sys/fs/cgroup").join(controllers);
        groups.extend(Path::new(path).ancestors().filter_map(|group| {
            let open = |name| File::open(mount.join(group).join(name)).ok();
            Some(Group {
                limit: open(limit)?,
                statistics: open("memory.stat")?,
                used,
            })
        }));
    }
    groups
}

fn read(file: &File) -> Option<String> {
    let mut buffer = [0; FILE_BYTES_MAX];
    let count = file.read_at(&mut buffer, 0).ok()?;
    Some(String::from_utf8_lossy(buffer.get(..count)?).into_owned())
}

/// Returns the number on the line whose first word is `name`.
fn number(text: &str, name: &str) -> Option<u64> {
    let rest = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix([' ', '\t']))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Like `number` for a line in KiB. The result is in bytes.
fn kibibytes(text: &str, name: &str) -> Option<u64> {
    number(text, name)?.checked_mul(1 << 10)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Returns each limit of a process that uses 1 KiB, with its free memory.
    fn limits(files: &[(&str, &str)]) -> Vec<(u64, u64)> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files
            .iter()
            .chain(&[("proc/self/status", "RssAnon:\t 1 kB\n")])
        {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let limits = System::open(root.path()).unwrap().limits(None).unwrap();
        limits.iter().map(|it| (it.bytes, it.free_bytes)).collect()
    }

    #[test]
    fn limit_of_a_parent_in_cgroup_v2_applies_without_the_page_cache() {
        let files = [
            ("proc/self/cgroup", "0::/pod/host\n"),
            ("sys/fs/cgroup/pod/host/memory.max", "max\n"),
            ("sys/fs/cgroup/pod/host/memory.stat", "anon 1024\n"),
            ("sys/fs/cgroup/pod/memory.max", "9000\n"),
            (
                "sys/fs/cgroup/pod/memory.stat",
                "anon_thp 7\nanon 2000\nfile 7000\nshmem 500\n",
            ),
        ];
        assert_eq!(limits(&files), [(9000, 6500)]);
    }

    #[test]
    fn container_with_cgroup_v1_finds_its_group_at_the_mount_point() {
        let mut files = [
            ("proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1f\n0::/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9000\n"),
            (
                "sys/fs/cgroup/memory/memory.stat",
                "total_cache 7000\ntotal_rss 2000\n",
            ),
        ];
        assert_eq!(limits(&files), [(9000, 7000)]);
        files[1].1 = "9223372036854771712\n";
        assert_eq!(limits(&files), []);
    }

    #[test]
    fn other_processes_reduce_the_free_memory_of_the_machine() {
        let text = "MemTotal:  9 kB\nMemFree:  1 kB\nMemAvailable:  4 kB\n";
        assert_eq!(limits(&[("proc/meminfo", text)]), [(9 << 10, 4 << 10)]);
    }
}
