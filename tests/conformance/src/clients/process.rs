//! One client program: chooses its calls, and records them in the history.

use super::sharing::Borrower;
use super::{Board, Clients, Habit, JOURNAL, RELAY, Request};
use crate::history::{Call, KEYS, Operation, Outcome, REMOVED};
use cmsl_runtime::identity::Reads;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::Cluster;

use std::cell::RefCell;
use std::time::Duration;

/// Number of calls after which a client gives up a request. The first call may find that the server
/// has evicted the client's session, and the second that it has evicted the relay's.
const ATTEMPTS: usize = 3;

thread_local! {
    static PROCESS: RefCell<Option<Process>> = const { RefCell::new(None) };
}

/// Applies `action` to the client that runs on this thread.
pub(crate) fn with_process<T>(action: impl FnOnce(&mut Process) -> T) -> T {
    PROCESS.with_borrow_mut(|process| action(process.as_mut().expect("only clients run `main`")))
}

pub(crate) struct Process {
    number: u64,
    habit: Habit,
    random: Random,
    clients: Clients,
    cluster: Cluster,
    borrower: Option<Borrower>,
    /// The indexes in the history of the current call, and then of the call that a relay makes for it.
    current: Vec<usize>,
    /// The failed calls for the current request. `None` if the current call is not a request.
    attempts: Option<Vec<Vec<Operation>>>,
}

/// A call to `server`, which a relay also makes to `target`.
struct Plan {
    server: String,
    call: Call,
    target: Option<&'static str>,
}

impl Process {
    pub(super) fn new(
        number: u64,
        habit: Habit,
        random: Random,
        clients: Clients,
        cluster: Cluster,
    ) -> Self {
        Self {
            number,
            habit,
            random,
            clients,
            cluster,
            borrower: None,
            current: Vec::new(),
            attempts: None,
        }
    }

    /// Makes this the client of the current thread.
    pub(super) fn enter(self, borrower: Option<Borrower>) {
        PROCESS.set(Some(Self { borrower, ..self }));
    }

    /// Ends the current call, and returns the time to wait before the next.
    pub(crate) fn thinking_time(&mut self) -> Duration {
        self.borrower.iter_mut().for_each(Borrower::give_back);
        let clients = self.clients.clone();
        self.review(&mut clients.board());
        let most = clients.board().workload.thinking;
        let (reads, has_cells) = {
            let board = clients.board();
            (board.reads, board.has_cells)
        };
        match clients.is_busy(self.number) {
            true => Duration::ZERO,
            // Replicas are behind a client only for a moment after its last call, so calls come in
            // bursts. Their average rate stays the same.
            false if reads == Reads::Any || has_cells => match self.random.one_in(2) {
                true => Duration::ZERO,
                false => self.random.between(Duration::ZERO, most * 2),
            },
            false => self.random.between(Duration::ZERO, most),
        }
    }

    /// Begins the next call, and returns its description for `main`. Returns `None` to exit.
    pub(crate) fn next_call(&mut self) -> Option<Vec<String>> {
        let clients = self.clients.clone();
        let is_paused = || clients.board().is_paused;
        while is_paused() && !clients.is_busy(self.number) {
            cmsl_runtime::world::sleep(Duration::from_millis(200));
        }
        let mut board = clients.board();
        board.last_id += 1;
        let id = i64::from(board.last_id);
        let Some(mut plan) = self.plan(&board, Call::Append(id)) else {
            // A thread-local value is dropped after the thread's last turn, at an undetermined moment.
            self.borrower = None;
            return None;
        };
        plan.target.take_if(|_| !board.has_relays);
        let on_board = board
            .has_cells
            .then(|| self.on_board(&plan, id, &mut board));
        let call_of = |server: &str| {
            on_board
                .filter(|_| !server.starts_with(RELAY))
                .unwrap_or(plan.call)
        };
        let operation = |server: &str, through: Option<String>| Operation {
            client: self.number,
            server: server.to_owned(),
            call: call_of(server),
            through,
            invoked: self.cluster.elapsed(),
            returned: Duration::MAX,
            outcome: Outcome::Unknown("no reply".to_owned()),
        };
        let operations = &mut board.history.operations;
        let first = operations.len();
        operations.push(operation(&plan.server, None));
        operations.extend(
            plan.target
                .map(|it| operation(it, Some(plan.server.clone()))),
        );
        self.current = (first..operations.len()).collect();
        let padding = match board.workload.padding_max {
            most if most > 0 && self.random.one_in(8) => {
                " ".repeat(self.random.below(most) as usize)
            }
            _ => String::new(),
        };
        let (key, id) = match on_board {
            Some(Call::Put(key, value)) => (key, value),
            Some(Call::Get(key)) => (key, id),
            _ => (0, id),
        };
        let method = match call_of(&plan.server) {
            Call::Put(..) => "put",
            Call::Get(_) => "get",
            Call::Append(_) if plan.target.is_some() && board.has_cells => "post",
            Call::Append(_) if plan.target.is_some() => "forward",
            Call::Append(_) if !padding.is_empty() => "append_large",
            Call::Append(_) => "append",
            // A lane has at most one call in flight.
            Call::Size if self.borrower.is_some() => "size",
            Call::Size if board.reads == Reads::Any && self.random.one_in(3) => "sizes",
            Call::Size => "size",
            Call::Contents if board.reads == Reads::Any => "refreshed_contents",
            Call::Contents => "contents",
            Call::Stamp => "stamp",
            Call::ReadClock => "read_clock",
        };
        self.borrower.iter_mut().for_each(Borrower::borrow);
        let pause = self.random.between(Duration::ZERO, board.workload.thinking);
        let pause = board.relay_pause.unwrap_or(pause).as_secs_f64();
        let (target, pause) = (plan.target.unwrap_or_default(), format!("{pause:.3}"));
        Some(
            [
                method,
                &plan.server,
                &id.to_string(),
                target,
                &pause,
                &padding,
                &key.to_string(),
            ]
            .map(str::to_owned)
            .into(),
        )
    }

    /// Returns the call that replaces a journal's on a board. Most calls use the same key, which changes
    /// slowly. The others show whether a value lasts.
    fn on_board(&mut self, plan: &Plan, id: i64, board: &mut Board) -> Call {
        let busy = id / 150 % KEYS as i64;
        let any = self.random.below(KEYS) as i64;
        let key = if self.random.one_in(4) { any } else { busy };
        let may_remove = !plan.server.starts_with(RELAY) && self.random.one_in(40);
        match plan.call {
            Call::Append(_) if may_remove && board.removed.insert(key) => Call::Put(key, REMOVED),
            Call::Append(_) => Call::Put(key, id),
            _ => Call::Get(key),
        }
    }

    /// Completes the current request if its call was answered, or has failed too often.
    fn review(&mut self, board: &mut Board) {
        let Some(mut attempts) = self.attempts.take() else {
            return;
        };
        let operations = &board.history.operations;
        let calls: Vec<Operation> = self
            .current
            .iter()
            .map(|at| operations[*at].clone())
            .collect();
        if calls
            .iter()
            .any(|it| !matches!(it.outcome, Outcome::Answered(_)))
        {
            attempts.push(calls);
            if attempts.len() < ATTEMPTS {
                self.attempts = Some(attempts);
                return;
            }
            board.given_up.insert(self.number, attempts.concat());
        }
        board.requests.entry(self.number).or_default().pop_front();
    }

    fn plan(&mut self, board: &Board, append: Call) -> Option<Plan> {
        if let Some(request) = board.requests.get(&self.number).and_then(|it| it.front()) {
            self.attempts.get_or_insert_default();
            let (server, call, target) = match request.clone() {
                Request::Append(server) => (server, append, None),
                Request::Forward(relay) => (relay, append, Some(JOURNAL)),
                Request::Stamp(server) => (server, Call::Stamp, None),
                Request::Contents(server) => (server, Call::Contents, None),
            };
            return Some(Plan {
                server,
                call,
                target,
            });
        }
        let durable = &board.durable[self.random.below(board.durable.len() as u64) as usize];
        let server = match &mut self.habit {
            _ if board.is_over || self.number <= board.dismissed => return None,
            Habit::Durable => durable,
            Habit::Volatile => &board.volatile,
            Habit::Visit(left) => {
                *left = left.checked_sub(1)?;
                durable
            }
        };
        let call = match self.random.below(20) {
            0 => Call::Contents,
            1 | 2 => Call::Stamp,
            3 | 4 => Call::ReadClock,
            5..10 => Call::Size,
            _ => append,
        };
        Some(Plan {
            server: server.clone(),
            call,
            target: (server == RELAY && call == append).then_some(JOURNAL),
        })
    }

    /// Records what the client has learnt about its current call.
    pub(crate) fn record(&mut self, outcome: Outcome) {
        // Unless the relay replies, its own call may or may not have been executed.
        let nested = match &outcome {
            Outcome::Answered(positions) => positions.get(1).map(|position| match position {
                0 => Outcome::Failed("the relay caught server_failed".to_owned()),
                -1 => Outcome::Unknown("the relay caught outcome_unknown".to_owned()),
                _ => Outcome::Answered(vec![*position]),
            }),
            Outcome::Executed | Outcome::Failed(_) | Outcome::Unknown(_) => None,
        };
        let now = self.cluster.elapsed();
        let mut board = self.clients.board();
        for (index, outcome) in self.current.iter().zip([outcome].into_iter().chain(nested)) {
            let operation = &mut board.history.operations[*index];
            if !matches!(outcome, Outcome::Unknown(_)) {
                operation.returned = now;
            }
            operation.outcome = outcome;
        }
    }

    /// Decides whether to settle a call with an unknown outcome.
    pub(crate) fn settles(&mut self) -> bool {
        !self.random.one_in(3)
    }
}
