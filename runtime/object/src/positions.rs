//! Maps locations in generated Rust to positions in the CMSL source.

/// Sorted by line. Each entry applies up to the line of the next entry.
type Lines = &'static [(u32, &'static str)];

/// The source positions of one generated file.
pub struct Positions {
    /// The value of `file!()` where this table is defined. It shows how rustc names the files of the
    /// program, which depends on the crate that contains them.
    pub origin: &'static str,
    /// The path of the file relative to the folder of `origin`, or `None` for `origin` itself.
    pub file: Option<&'static str>,
    pub lines: Lines,
    /// The names of the functions, as CMSL writes them.
    pub functions: Lines,
}

impl Positions {
    /// Returns the source position of a line, or `None` if the table does not cover it.
    pub(crate) fn at(&self, file: &str, line: u32) -> Option<&'static str> {
        self.find(self.lines, file, line)
    }

    pub(crate) fn function_at(&self, file: &str, line: u32) -> Option<&'static str> {
        self.find(self.functions, file, line)
    }

    fn find(&self, lines: Lines, file: &str, line: u32) -> Option<&'static str> {
        let folder = self
            .origin
            .trim_end_matches(|char| !std::path::is_separator(char));
        let is_covered = match self.file {
            Some(own) => file.strip_prefix(folder) == Some(own),
            None => file == self.origin,
        };
        if !is_covered {
            return None;
        }
        let after = lines.partition_point(|(known, _)| *known <= line);
        Some(lines.get(after.checked_sub(1)?)?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(file: Option<&'static str>) -> Positions {
        Positions {
            origin: "src/positions.rs",
            file,
            lines: &[(5, "first"), (9, "second")],
            functions: &[],
        }
    }

    #[test]
    fn entry_applies_up_to_the_next_one() {
        let at = |line| table(Some("track.rs")).at("src/track.rs", line);
        let expected = [None, Some("first"), Some("first"), Some("second")];
        assert_eq!([4, 5, 8, 100].map(at), expected);
    }

    #[test]
    fn table_covers_only_its_own_file() {
        for other in ["src/radar/track.rs", "src/src/track.rs", "track.rs"] {
            assert_eq!(table(Some("track.rs")).at(other, 5), None, "{other}");
        }
        assert_eq!(table(None).at("src/positions.rs", 5), Some("first"));
        assert_eq!(table(None).at("src/track.rs", 5), None);
    }
}
