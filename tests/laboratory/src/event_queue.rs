//! The simulator's event queue. Events are ordered by time, and by insertion order at equal times.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use cmsl_runtime::clock::Time;

/// A priority queue of future events. Events are large, so they stay in fixed slots and the heap
/// holds only the slot indices.
#[derive(Debug)]
pub struct EventQueue<Event> {
    order: BinaryHeap<Reverse<(Time, u64, usize)>>,
    events: Vec<Option<Event>>,
    free: Vec<usize>,
    count: u64,
}

impl<Event> Default for EventQueue<Event> {
    fn default() -> Self {
        EventQueue {
            order: BinaryHeap::new(),
            events: Vec::new(),
            free: Vec::new(),
            count: 0,
        }
    }
}

impl<Event> EventQueue<Event> {
    /// Returns the time of the next event, or `Time::NEVER` if the queue is empty.
    pub fn next_time(&self) -> Time {
        self.order
            .peek()
            .map_or(Time::NEVER, |Reverse((time, ..))| *time)
    }

    pub fn push(&mut self, time: Time, event: Event) {
        self.count += 1;
        let at = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        if let Some(place) = self.events.get_mut(at) {
            *place = Some(event);
        }
        self.order.push(Reverse((time, self.count, at)));
    }

    /// Removes and returns the earliest event.
    pub fn pop(&mut self) -> Option<(Time, Event)> {
        let Reverse((time, _, at)) = self.order.pop()?;
        self.free.push(at);
        let event = self.events.get_mut(at)?.take()?;
        Some((time, event))
    }
}
