//! Tags, which tell the contents of blobs apart, and conditions on them.

use cmsl_base::{wire_enum, wire_struct};

/// A number that changes with every write to a blob.
pub type Tag = u64;

/// A set of tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tags {
    Any,
    Listed(Vec<Tag>),
}

/// A condition on the blob that has some name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The blob must exist, and have one of these tags.
    pub among: Option<Tags>,
    /// The blob must not exist with one of these tags.
    pub not_among: Option<Tags>,
}

impl Tags {
    #[must_use]
    pub fn contains(&self, tag: Tag) -> bool {
        match self {
            Self::Any => true,
            Self::Listed(tags) => tags.contains(&tag),
        }
    }
}

impl Condition {
    /// `tag` is that of the blob, or `None` if there is no blob.
    #[must_use]
    pub fn holds(&self, tag: Option<Tag>) -> bool {
        let contains = |tags: &Tags| tag.is_some_and(|tag| tags.contains(tag));
        self.among.as_ref().is_none_or(contains) && !self.not_among.as_ref().is_some_and(contains)
    }
}

wire_enum!(Tags, 1, "set of blob tags" {
    0 => Any,
    1 => Listed(tags),
});

wire_struct!(Condition, 2, { among, not_among });
