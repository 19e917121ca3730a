//! Decodes values and objects that a program with other class definitions has written.

use super::{Decoder, unknown_kind};
use crate::Damaged;
use crate::class::{Attribute, Object};
use crate::definition::{Conversion, DefaultAttribute, Step, converted, skip_value};
use crate::graph::tag;
use crate::heap::Heap;
use crate::migration::with_old_mut;
use crate::value::Value;
use cmsl_base::schema::Type;
use cmsl_base::wire::{Wire, Writer};
use cmsl_client::call::keyed::Partitions;

impl Decoder<'_> {
    /// Decodes a class definition that replaces the previous one.
    pub(crate) fn changed_class(&mut self) -> Result<(), Damaged> {
        let text = self.reader.str()?;
        let changed = self.definitions().read_changed(text);
        // The migration need not edit the objects, so this program would not notice it later.
        if let Some((class, unfit)) = self.definitions().unknown_migration()
            && !self.heap.objects_of(class).is_empty()
        {
            return Err(unfit);
        }
        // In a merge, an earlier delta may have given the new attributes their values.
        let Some(changed) = changed.filter(|_| self.heap.renumbering.is_none()) else {
            return Ok(());
        };
        let (class, [before, after]) = (changed.class, &changed.dropped);
        let blank = self.heap.class_at(class).map(|it| (it.blank)());
        if before != after
            && !after.is_empty()
            && blank.is_some_and(|it| it.dropped_values().is_some())
        {
            self.heap.holding_dropped.insert(class);
            for handle in self.heap.objects_of(class) {
                Heap::lend(self, handle, |this, object| {
                    (object.dropped_values_mut())
                        .map_or(Ok(()), |it| it.redefine(before, after, this))
                })?;
            }
        }
        self.reset_class_attributes(&(class, changed.begun))
    }

    /// Resets the attributes in `begun` to their default values in all objects of `class`.
    pub(crate) fn reset_class_attributes(
        &mut self,
        (class, begun): &(u32, Vec<DefaultAttribute>),
    ) -> Result<(), Damaged> {
        if begun.is_empty() {
            return Ok(());
        }
        for handle in self.heap.objects_of(*class) {
            Heap::lend(self, handle, |this, object| {
                this.reset_attributes(begun, object)
            })?;
        }
        Ok(())
    }

    /// Resets the attributes in `begun` to their default values.
    fn reset_attributes(
        &mut self,
        begun: &[DefaultAttribute],
        object: &mut dyn Object,
    ) -> Result<(), Damaged> {
        let mut attributes = with_old_mut(object);
        for (place, bytes) in begun {
            if let Some(attribute) = attributes.get_mut(*place) {
                self.with_input(bytes, |from| attribute.decode(from))?;
            }
        }
        Ok(())
    }

    /// Copies an encoded reference to `to` without resolving it.
    pub(crate) fn copy_reference(&mut self, to: &mut Writer) -> Result<(), Damaged> {
        let tag = self.reader.u8()?;
        if tag != tag::GROUP {
            return self.copy_item(tag, to);
        }
        let count = self.reader.count(1)?;
        to.u8(tag);
        to.length(count);
        for _ in 0..count {
            let tag = self.reader.u8()?;
            self.copy_item(tag, to)?;
        }
        Ok(())
    }

    fn copy_item(&mut self, tag: u8, to: &mut Writer) -> Result<(), Damaged> {
        to.u8(tag);
        match tag {
            tag::NULL => {}
            tag::OBJECT => to.varint(self.reader.varint()?),
            tag::SERVER | tag::KEY | tag::KEYED => {
                self.copy_address(tag, to)?;
                let place = self.reader.varint()?;
                if place > 0 {
                    to.varint(place);
                } else {
                    let text = self.reader.str()?;
                    let place = self.definitions().define_next(text);
                    to.length(place);
                }
            }
            _ => return Err(unknown_kind()),
        }
        Ok(())
    }

    /// Copies the part of a reference to a server that lies between its tag and its class.
    pub(super) fn copy_address(&mut self, tag: u8, to: &mut Writer) -> Result<(), Damaged> {
        match tag {
            tag::KEYED => Partitions::read(&mut self.reader)?.write(to),
            _ => to.u64(self.reader.u64()?),
        }
        if tag == tag::KEY {
            to.str(self.key()?);
        }
        Ok(())
    }

    /// Decodes an argument. `types` are its stored and its declared type, if they differ.
    pub(crate) fn argument<T: Value>(
        &mut self,
        types: Option<&(Type, Type)>,
    ) -> Result<T, Damaged> {
        let Some(types) = types else {
            return T::read(self);
        };
        let bytes = converted(types, false, self)?;
        self.with_input(&bytes, T::read)
    }

    /// Decodes one attribute, or an edit of it, that was written with a different class definition.
    fn convert_attribute(
        &mut self,
        reading: &Conversion,
        place: usize,
        attributes: &mut [&mut dyn Attribute],
        is_edit: bool,
    ) -> Result<(), Damaged> {
        let missing = || Damaged::new("an attribute that was not defined");
        let (place, types) = match reading.steps.get(place).ok_or_else(missing)? {
            Step::Dropped(ty) => return skip_value(ty, is_edit, self),
            Step::Taken(place) => (*place, None),
            Step::Converted(place, types) => (*place, Some(types)),
        };
        let attribute = attributes.get_mut(place).ok_or_else(missing)?;
        let mut take = |from: &mut Decoder<'_>| {
            if is_edit {
                attribute.edit(from)
            } else {
                attribute.decode(from)
            }
        };
        match types {
            None => take(self),
            Some(types) => {
                let bytes = converted(types, is_edit, self)?;
                self.with_input(&bytes, take)
            }
        }
    }

    /// Decodes the stored attribute with this index, or an edit of it, if the object holds it as a dropped one.
    fn hold_dropped(
        &mut self,
        (reading, place): (&Conversion, usize),
        object: &mut dyn Object,
        is_edit: bool,
    ) -> Option<Result<(), Damaged>> {
        let attribute = reading.dropped_at(place)?;
        let class = self.heap.class_number(object.class_name())?;
        let values = object.dropped_values_mut()?;
        self.heap.holding_dropped.insert(class);
        Some(values.decode(attribute, is_edit, self))
    }

    /// Decodes an edit that was written with a different class definition.
    pub(crate) fn converted_edit(
        &mut self,
        reading: &Conversion,
        place: usize,
        object: &mut dyn Object,
    ) -> Result<(), Damaged> {
        self.hold_dropped((reading, place), object, true)
            .unwrap_or_else(|| {
                self.convert_attribute(reading, place, &mut with_old_mut(object), true)
            })
    }

    /// Decodes an object that was written with a different class definition.
    pub(super) fn converted_object(
        &mut self,
        reading: &Conversion,
        object: &mut dyn Object,
    ) -> Result<(), Damaged> {
        let holds_dropped = object.dropped_values().is_some();
        let mut attributes = with_old_mut(object);
        for place in 0..reading.steps.len() {
            if holds_dropped && reading.dropped_at(place).is_some() {
                (self.hold_dropped((reading, place), object, false)).transpose()?;
                attributes = with_old_mut(object);
            } else {
                self.convert_attribute(reading, place, &mut attributes, false)?;
            }
        }
        // For a state, `Heap::review` adds the warnings later, since the rest of the log may still
        // change these objects.
        if self.copies.is_some() {
            let warnings = reading.warnings.iter();
            warnings.for_each(|warning| self.heap.warnings.add(warning));
        }
        self.reset_attributes(&reading.new, object)
    }
}
