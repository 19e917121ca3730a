//! The representations of `bytes`. Nothing that a program can observe depends on them.

use crate::limits;
use crate::value::pieces::{self, COPIED_BYTES_MAX, Piece};
use std::sync::{Arc, OnceLock};

/// Approximate memory overhead of a value, in bytes.
pub(super) const SHARED_BYTES: usize = 64;

#[derive(Clone)]
pub(super) enum Storage {
    Flat(Flat),
    Pieces(Arc<Pieces>),
}

#[derive(Clone)]
pub(super) struct Flat(pub Arc<Vec<u8>>);

#[derive(Clone)]
pub(super) struct Pieces {
    pieces: Vec<Flat>,
    bytes: usize,
    /// The concatenation, once an operation has needed it.
    whole: OnceLock<Flat>,
}

impl Flat {
    pub fn of(octets: Vec<u8>) -> Self {
        limits::hold(octets.len() + SHARED_BYTES);
        Self(Arc::new(octets))
    }
}

impl Piece for Flat {
    fn bytes(&self) -> usize {
        self.0.len()
    }

    fn push_in_place(&mut self, other: &Self) -> bool {
        let Some(octets) = Arc::get_mut(&mut self.0) else {
            return false;
        };
        limits::hold(other.bytes());
        octets.extend_from_slice(&other.0);
        true
    }

    fn followed_by(&self, other: &Self) -> Self {
        Self::of([&self.0[..], &other.0[..]].concat())
    }

    fn copied(&self) -> Self {
        Self::of(self.0.to_vec())
    }
}

impl Drop for Flat {
    fn drop(&mut self) {
        if Arc::strong_count(&self.0) == 1 {
            limits::release(self.0.len() + SHARED_BYTES);
        }
    }
}

impl Storage {
    pub fn len(&self) -> usize {
        match self {
            Self::Flat(flat) => flat.bytes(),
            Self::Pieces(pieces) => pieces.bytes,
        }
    }

    #[inline]
    pub fn whole(&self) -> &Flat {
        match self {
            Self::Flat(flat) => flat,
            Self::Pieces(pieces) => pieces.whole(),
        }
    }

    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let pieces = match self {
            Self::Flat(flat) => std::slice::from_ref(flat),
            Self::Pieces(pieces) => &pieces.pieces,
        };
        pieces.iter().map(|piece| piece.0.as_slice())
    }

    /// Returns the octets from `index` on.
    pub fn pieces_from(&self, mut index: usize) -> impl Iterator<Item = &[u8]> {
        self.pieces().filter_map(move |piece| {
            let rest = piece.get(index..).filter(|rest| !rest.is_empty());
            index = index.saturating_sub(piece.len());
            rest
        })
    }

    pub fn push(&mut self, other: &Flat) {
        match self {
            Self::Flat(flat) => {
                if flat.push_in_place(other) {
                    return;
                }
                if flat.bytes() <= COPIED_BYTES_MAX {
                    *flat = flat.followed_by(other);
                    return;
                }
                *self = Self::Pieces(Arc::new(Pieces {
                    bytes: flat.bytes() + other.bytes(),
                    pieces: vec![flat.clone(), other.copied()],
                    whole: OnceLock::new(),
                }));
            }
            Self::Pieces(shared) => match shared.whole.get() {
                Some(whole) => {
                    *self = Self::Flat(whole.clone());
                    self.push(other);
                }
                None => {
                    let own = Arc::make_mut(shared);
                    // Another thread may have set it in the meantime.
                    own.whole.take();
                    own.bytes += other.bytes();
                    pieces::push(&mut own.pieces, other);
                }
            },
        }
    }
}

impl Pieces {
    #[cold]
    fn whole(&self) -> &Flat {
        self.whole.get_or_init(|| {
            let pieces = Vec::from_iter(self.pieces.iter().map(|piece| piece.0.as_slice()));
            Flat::of(pieces.concat())
        })
    }
}
