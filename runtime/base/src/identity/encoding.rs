//! The binary form of ids and of the description of a host.

use super::{HostId, HostInfo, JoinState, PublicKey, ServerId};
use crate::wire::{Reader, Wire, WireError, Writer};
use crate::{wire_enum, wire_struct};

wire_struct!(ServerId, 8, { 0 });
wire_struct!(super::RequestId, 24, { session, sequence });

wire_struct!(HostId, 2, { 0 });

wire_enum!(JoinState, 1, "join state" {
    0 => New,
    1 => Bootstrap(cluster),
    2 => Member(cluster),
});

impl Wire for HostInfo {
    const BYTES_MIN: usize = 6;
    fn write(&self, to: &mut Writer) {
        self.id.write(to);
        to.str(&self.name);
        // Journals of earlier releases contain this layout, so the name shares a field.
        to.str(&match &self.dns_name {
            Some(name) => format!("{} {name}", self.address),
            None => self.address.to_string(),
        });
        to.bool(self.alive);
        // The count is also the tag of the optional key in those journals.
        let keys = self
            .key
            .iter()
            .flat_map(|key| [Some(key), self.next_key.as_ref()]);
        to.sequence(Vec::from_iter(keys.flatten()), |to, key| key.write(to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let (id, name, place) = (HostId::read(from)?, from.value()?, from.str()?);
        let (address, dns_name) = match place.split_once(' ') {
            Some((address, name)) => (address, Some(name.to_owned())),
            None => (place, None),
        };
        let (alive, keys): (bool, Vec<PublicKey>) = from.value()?;
        if keys.len() > 2 {
            return Err(WireError::BadValue("the keys of a host"));
        }
        Ok(Self {
            id,
            name,
            address: address
                .parse()
                .map_err(|_| WireError::BadValue("address"))?,
            dns_name,
            alive,
            key: keys.first().copied(),
            next_key: keys.get(1).copied(),
        })
    }
}
