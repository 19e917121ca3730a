//! The rules for reading stored objects of a class that declares migrations.
//!
//! The parameters of a migration are *old attributes*. Objects that predate the migration are read into
//! them, in place of the current attributes with those names. Old attributes are numbered after the
//! current ones, in the order of the migrations.

use super::{Declared, Present};

/// The words in the summary of `kernel verify` that tell `cmsl deploy` to take a backup.
pub const REHEARSED: &str = "rehearsed the migrations";

/// A migration of the current program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Migration<'a> {
    /// The stored name of the class that declares it.
    pub class: &'a str,
    /// The name of the migration.
    pub name: &'a str,
    /// The name and the type of each old attribute.
    pub old: Vec<(&'a str, &'a str)>,
    /// Whether it has no body, and so cannot run any more.
    pub is_retired: bool,
}

impl Migration<'_> {
    /// Returns the text with which stored objects record the migration, such as `split(name,owner)`. Its
    /// changes were made to objects that lacked these attributes, so every reader must take away the same.
    #[must_use]
    pub fn mark(&self) -> String {
        if self.is_retired {
            return self.name.to_owned();
        }
        let mut names = Vec::from_iter(self.old.iter().map(|(name, _)| *name));
        names.sort_unstable();
        format!("{}({})", self.name, names.join(","))
    }
}

fn name_in(mark: &str) -> &str {
    mark.split_once('(').map_or(mark, |(name, _)| name)
}

/// A reason why the migrations of the current program do not fit those that stored objects have had.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mismatch {
    /// The stored name of the class that declares the migration.
    pub class: String,
    /// The name of the migration.
    pub name: String,
    /// A description of the problem.
    pub what: String,
    /// A description of the fix.
    pub advice: String,
}

/// The migrations that stored objects of one class still need.
#[derive(Debug)]
pub struct Pending<'a> {
    migrations: &'a [Migration<'a>],
    /// The indices of the migrations that the objects have not had.
    pub indices: Vec<usize>,
    /// For each old attribute of any migration, a name that no other attribute has.
    names: Vec<String>,
}

impl<'a> Pending<'a> {
    /// Compares the `migrations` of a class and its bases with those that were `applied` to stored objects,
    /// each given by its class and [mark](Migration::mark). `line` has the stored names of the class and its bases.
    ///
    /// # Errors
    /// Fails if the program lacks an applied migration, gives it other parameters, declares a new one before
    /// it, or has retired one that is still needed.
    pub fn of(
        migrations: &'a [Migration<'a>],
        applied: &[(&str, &str)],
        line: &[&str],
    ) -> Result<Self, Mismatch> {
        let is_applied = |it: &Migration<'_>| {
            (applied.iter()).any(|&(class, mark)| (class, name_in(mark)) == (it.class, it.name))
        };
        let mismatch = |class: &str, name: &str, what: String, advice: String| Mismatch {
            class: class.to_owned(),
            name: name.to_owned(),
            what: format!("class `{class}` was stored {what}"),
            advice,
        };
        // The migrations of a former base concern only the attributes of that base.
        for &(class, mark) in applied.iter().filter(|it| line.contains(&it.0)) {
            let name = name_in(mark);
            let (what, advice) = match migrations
                .iter()
                .find(|it| (it.class, it.name) == (class, name))
            {
                Some(it) if it.is_retired || mark == name || it.mark() == mark => continue,
                Some(_) => (
                    format!(
                        "after the migration `{mark}`, which has other parameters in this program"
                    ),
                    "restore its parameters, and add a new migration for the rest".to_owned(),
                ),
                None => (
                    format!("after the migration `{name}`, which this program lacks"),
                    format!(
                        "use a program that declares it, if only as `migration {name} ();`; the way back \
                         is to restore a backup from before the migration"
                    ),
                ),
            };
            return Err(mismatch(class, name, what, advice));
        }
        let mut indices = Vec::new();
        for (index, it) in migrations.iter().enumerate() {
            let name = it.name;
            let mut later = migrations.iter().skip(index + 1);
            if is_applied(it) {
                continue;
            } else if let Some(next) = later.find(|next| next.class == it.class && is_applied(next))
            {
                let next = next.name;
                let what =
                    format!("after the migration `{next}`, but without the earlier `{name}`");
                let advice = format!("declare `{name}` after all migrations that have run");
                return Err(mismatch(it.class, name, what, advice));
            } else if it.is_retired {
                let what = format!("before the migration `{name}`, which has no body");
                let advice = "first run a version in which the migration has its body".to_owned();
                return Err(mismatch(it.class, name, what, advice));
            }
            indices.push(index);
        }
        let names = migrations.iter().flat_map(|it| {
            let old = it.old.iter();
            old.map(|(name, _)| format!("{}.{name}", it.name))
        });
        Ok(Self {
            migrations,
            indices,
            names: names.collect(),
        })
    }

    /// Adds the old attributes to a class, so that [`steps`](super::steps) sends each stored attribute to the
    /// first pending migration that names it.
    #[must_use]
    pub fn extend(&'a self, mut class: Present<'a>) -> Present<'a> {
        let (mut names, mut taken) = (self.names.iter(), Vec::new());
        for (index, migration) in self.migrations.iter().enumerate() {
            for (&(was, is), name) in migration.old.iter().zip(&mut names) {
                let declared = |name, is| Declared {
                    class: migration.class,
                    name,
                    is,
                };
                class.attributes.push(declared(name, is));
                if self.indices.contains(&index) {
                    // The attribute may have been renamed before the migration was written.
                    let renamed = class.former.iter().filter(|it| it.class == migration.class);
                    let renamed = renamed.filter(|it| it.is == was).map(|it| it.name);
                    taken.extend(renamed.chain([was]).map(|was| declared(was, name)));
                }
            }
        }
        class.former.splice(..0, taken);
        class
    }
}

/// Splits a name that [`Pending::extend`] has given to an old attribute into the migration and the parameter.
#[must_use]
pub fn old_attribute(name: &str) -> Option<(&str, &str)> {
    name.split_once('.')
}

#[cfg(test)]
mod tests {
    use super::super::{Step, steps};
    use super::*;

    fn migration(name: &'static str, old: &[(&'static str, &'static str)]) -> Migration<'static> {
        Migration {
            class: "c",
            name,
            old: old.to_vec(),
            is_retired: false,
        }
    }

    fn declared(name: &'static str, is: &'static str) -> Declared<'static> {
        let class = "c";
        Declared { class, name, is }
    }

    #[test]
    fn stored_attribute_goes_to_the_first_pending_migration_that_names_it() {
        let migrations = [
            migration("one", &[("x", "double")]),
            migration("two", &[("x", "string")]),
        ];
        let step = |applied: &[(&str, &str)], name, ty| {
            let pending = Pending::of(&migrations, applied, &["c"]).unwrap();
            let class = pending.extend(Present {
                attributes: vec![declared("x", "long")],
                former: vec![declared("w", "x")],
                line: vec!["c"],
            });
            steps(&class, &[declared(name, ty)]).remove(0).unwrap()
        };
        assert_eq!(step(&[], "x", "double"), Step::Taken(1));
        assert_eq!(step(&[], "w", "double"), Step::Taken(1));
        assert_eq!(step(&[("c", "one")], "x", "string"), Step::Taken(2));
        let both = [("c", "one"), ("c", "two")];
        assert_eq!(step(&both, "x", "long"), Step::Taken(0));
    }

    #[test]
    fn applied_migrations_must_be_the_first_declared_ones() {
        let mut migrations = [migration("one", &[]), migration("two", &[])];
        let what = |migrations: &[Migration<'_>], applied: &[(&str, &str)]| {
            Pending::of(migrations, applied, &["c"])
                .err()
                .map(|it| it.what)
        };
        let inserted = what(&migrations, &[("c", "two")]).unwrap();
        assert!(inserted.ends_with("without the earlier `one`"));
        let removed = what(&migrations, &[("c", "zero")]).unwrap();
        assert!(removed.ends_with("`zero`, which this program lacks"));
        assert_eq!(what(&migrations, &[("former_base", "zero")]), None);
        let changed = what(&migrations, &[("c", "one(x)")]).unwrap();
        assert!(changed.ends_with("`one(x)`, which has other parameters in this program"));
        assert_eq!(what(&migrations, &[("c", "one()")]), None);
        migrations[0].is_retired = true;
        assert!(what(&migrations, &[]).unwrap().ends_with("has no body"));
        assert_eq!(what(&migrations, &[("c", "one(x)")]), None);
    }
}
