//! Tests of a server's state under execution, deltas, undo and snapshots. They use a small program
//! written in the form that the compiler generates.
#![expect(missing_docs, reason = "a program written for this test")]
#![expect(clippy::unwrap_used, reason = "this is test code")]

use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::object::{Damaged, Environment, Execution, Service, Verdict, append_names};
use cmsl_runtime::prelude::*;

#[derive(Clone, Default)]
pub struct Account {
    pub owner: Text,
    pub balance: i64,
    pub bank: Ref<Bank>,
}

impl Class for Account {
    const INFO: ClassInfo = ClassInfo::of::<Account>("account").with(&[
        ("owner", "string"),
        ("balance", "long"),
        ("bank", "bank"),
    ]);

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.owner);
        each(&self.balance);
        each(&self.bank);
    }

    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        each(&mut self.owner);
        each(&mut self.balance);
        each(&mut self.bank);
    }
}

impl Account {
    pub const BALANCE: Field<Account, i64> =
        Field::new(1, |this| &this.balance, |this| &mut this.balance);
    pub const BANK: Field<Account, Ref<Bank>> =
        Field::new(2, |this| &this.bank, |this| &mut this.bank);

    pub fn withdraw(this: &Ref<Account>, amount: i64, cx: &mut Context) -> Outcome<()> {
        let left = int::sub(this.read(cx)?.balance, amount)?;
        this.set(Account::BALANCE, left, cx)?;
        if left < 0 {
            let text = Text::from(format!("{} is short of {}", this.read(cx)?.owner, -left));
            let overdrawn = Overdrawn::new(text, cx)?;
            return Err(throw(&overdrawn, cx));
        }
        Ok(())
    }
}

#[derive(Clone, Default)]
pub struct Overdrawn {
    pub base: Exception,
}

impl Class for Overdrawn {
    const INFO: ClassInfo = ClassInfo::of::<Overdrawn>("overdrawn");

    fn base(&self) -> Option<&dyn Object> {
        Some(&self.base)
    }

    fn base_mut(&mut self) -> Option<&mut dyn Object> {
        Some(&mut self.base)
    }

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        self.base.attributes(each);
    }

    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        self.base.attributes_mut(each);
    }
}

impl Overdrawn {
    pub fn new(message: Text, cx: &mut Context) -> Outcome<Ref<Overdrawn>> {
        let this = cx.create(Overdrawn::default());
        Exception::construct_with_message(&this.upcast(), &message, cx)?;
        Ok(this)
    }
}

#[derive(Clone, Default)]
pub struct Bank {
    pub accounts: Map<Text, Ref<Account>>,
    pub all: List<Ref<Account>>,
    pub log: List<i64>,
}

impl Class for Bank {
    const INFO: ClassInfo = ClassInfo::of::<Bank>("bank");

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.accounts);
        each(&self.all);
        each(&self.log);
    }

    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        each(&mut self.accounts);
        each(&mut self.all);
        each(&mut self.log);
    }
}

impl Bank {
    pub const ACCOUNTS: Field<Bank, Map<Text, Ref<Account>>> =
        Field::new(0, |this| &this.accounts, |this| &mut this.accounts);
    pub const ALL: Field<Bank, List<Ref<Account>>> =
        Field::new(1, |this| &this.all, |this| &mut this.all);
    pub const LOG: Field<Bank, List<i64>> = Field::new(2, |this| &this.log, |this| &mut this.log);

    pub fn open(this: &Ref<Bank>, owner: Text, cx: &mut Context) -> Outcome<()> {
        let account = cx.create(Account {
            owner: owner.clone(),
            ..Account::default()
        });
        this.edit(Bank::ACCOUNTS, MapEdit::Set(owner, account.clone()), cx)?;
        this.relate_by(Bank::ALL, Account::BANK, ListEdit::Append(account), cx)
    }

    pub fn transfer(
        this: &Ref<Bank>,
        from: Text,
        to: Text,
        amount: i64,
        cx: &mut Context,
    ) -> Outcome<i64> {
        precondition(amount > 0, "amount > 0")?;
        let (from, to) = (
            this.read(cx)?.accounts.get(&from)?,
            this.read(cx)?.accounts.get(&to)?,
        );
        let more = int::add(to.read(cx)?.balance, amount)?;
        to.set(Account::BALANCE, more, cx)?;
        Account::withdraw(&from, amount, cx)?;
        this.edit(Bank::LOG, ListEdit::Append(amount), cx)?;
        Ok(more)
    }

    pub fn close(this: &Ref<Bank>, owner: Text, cx: &mut Context) -> Outcome<()> {
        let account = this.read(cx)?.accounts.get(&owner)?;
        this.edit(Bank::ACCOUNTS, MapEdit::Remove(owner), cx)?;
        account.relate(Account::BANK, Bank::ALL, Ref::null(), cx)
    }

    pub fn deposit(this: &Ref<Bank>, owner: Text, amount: i64, cx: &mut Context) -> Outcome<()> {
        let account = this.read(cx)?.accounts.get(&owner)?;
        let more = int::add(account.read(cx)?.balance, amount)?;
        account.set(Account::BALANCE, more, cx)
    }
}

const NEW: u64 = method("bank()");
const OPEN: u64 = method("void open(string)");
const TRANSFER: u64 = method("long transfer(string, string, long)");
const CLOSE: u64 = method("void close(string)");
const DEPOSIT: u64 = method("void deposit(string, long)");
const ALL: u64 = method("map<string, account> all()");

impl Served for Bank {
    type Store = ();

    fn construct_served(call: &Call<'_>, cx: &mut Context<()>) -> Outcome<Ref<Self>> {
        match call.number {
            NEW => Ok(cx.create(Bank::default())),
            _ => Err(call.unknown()),
        }
    }

    fn serve(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context<()>) -> Outcome<Answer> {
        match call.number {
            OPEN => {
                let (owner,): (Text,) = call.arguments(cx)?;
                Bank::open(this, owner, cx)?;
                answer(&(), cx)
            }
            TRANSFER => {
                let (from, to, amount): (Text, Text, i64) = call.arguments(cx)?;
                let result = Bank::transfer(this, from, to, amount, cx)?;
                answer(&result, cx)
            }
            CLOSE => {
                let (owner,): (Text,) = call.arguments(cx)?;
                Bank::close(this, owner, cx)?;
                answer(&(), cx)
            }
            DEPOSIT => {
                let (owner, amount): (Text, i64) = call.arguments(cx)?;
                Bank::deposit(this, owner, amount, cx)?;
                answer(&(), cx)
            }
            ALL => answer(&this.read(cx)?.all.clone(), cx),
            _ => Err(call.unknown()),
        }
    }
}

static CODE: Code = Code {
    classes: &[Account::INFO, Overdrawn::INFO, Bank::INFO],
    positions: &[],
};

/// Appends one encoded argument.
type Argument<'a> = &'a dyn Fn(&mut Vec<u8>);

fn call(number: u64, arguments: &[Argument<'_>]) -> Vec<u8> {
    let mut bytes = number.to_le_bytes().to_vec();
    for argument in arguments {
        argument(&mut bytes);
    }
    append_names(&mut bytes, None, number);
    bytes
}

fn text(text: &str) -> impl Fn(&mut Vec<u8>) {
    move |bytes| {
        bytes.push(u8::try_from(text.len()).unwrap());
        bytes.extend(text.as_bytes());
    }
}

fn long(value: i64) -> impl Fn(&mut Vec<u8>) {
    move |bytes| bytes.extend(value.to_le_bytes())
}

fn replica() -> Box<dyn Service> {
    ServerObject::<Bank>::boxed(&CODE)
}

fn environment() -> Environment {
    Environment {
        host: HostId(1),
        server: ServerId(7),
        ..Environment::isolated(0, 0)
    }
}

fn run(leader: &mut dyn Service, call: &[u8]) -> Execution {
    leader.execute(call, &environment())
}

/// Executes each call on `leader`, applies its delta to `follower`, commits both and compares their
/// hashes.
fn both(leader: &mut dyn Service, follower: &mut dyn Service, calls: &[Vec<u8>]) {
    for call in calls {
        let execution = run(leader, call);
        leader.discard_undo();
        follower.apply(&execution.delta).unwrap();
        follower.discard_undo();
        assert_eq!(leader.hash(), follower.hash());
    }
}

fn opening() -> Vec<Vec<u8>> {
    vec![
        call(NEW, &[]),
        call(OPEN, &[&text("ann")]),
        call(OPEN, &[&text("bob")]),
        call(DEPOSIT, &[&text("ann"), &long(100)]),
        call(TRANSFER, &[&text("ann"), &text("bob"), &long(30)]),
    ]
}

#[test]
fn followers_reach_the_leaders_state_from_deltas_alone() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    assert_ne!(leader.hash(), replica().hash());
    // Swap the roles. The new leader must not reuse the object ids that it received in deltas.
    both(
        &mut *follower,
        &mut *leader,
        &[
            call(OPEN, &[&text("cyd")]),
            call(CLOSE, &[&text("bob")]),
            call(TRANSFER, &[&text("ann"), &text("cyd"), &long(1)]),
        ],
    );
}

#[test]
fn raising_method_changes_nothing_and_returns_its_exception() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let before = leader.hash();
    let execution = run(
        &mut *leader,
        &call(TRANSFER, &[&text("ann"), &text("bob"), &long(500)]),
    );
    leader.discard_undo();
    assert_eq!(execution.verdict, Verdict::Raised);
    assert!(execution.delta.is_empty());
    assert!(String::from_utf8_lossy(&execution.reply).contains("ann is short of 430"));
    assert_eq!(leader.hash(), before);
    let execution = run(
        &mut *leader,
        &call(TRANSFER, &[&text("ann"), &text("bob"), &long(0)]),
    );
    assert_eq!(execution.verdict, Verdict::PreconditionFailed);
}

#[test]
fn undo_rolls_back_the_newest_and_committed_state_excludes_uncommitted_changes() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let committed = leader.hash();
    let snapshot = leader.snapshot();
    let first = run(&mut *leader, &call(OPEN, &[&text("cyd")]));
    let second = run(
        &mut *leader,
        &call(TRANSFER, &[&text("bob"), &text("cyd"), &long(5)]),
    );
    assert_eq!(second.verdict, Verdict::Completed);
    assert_eq!(leader.hash(), committed);
    assert_eq!(leader.snapshot(), snapshot);
    leader.undo();
    leader.undo();
    assert_eq!(leader.hash(), committed);
    // Executing the same command again produces the same bytes.
    assert_eq!(run(&mut *leader, &call(OPEN, &[&text("cyd")])), first);
    leader.undo();
    leader.apply(&first.delta).unwrap();
    leader.apply(&second.delta).unwrap();
    follower.apply(&first.delta).unwrap();
    follower.apply(&second.delta).unwrap();
    for replica in [&mut leader, &mut follower] {
        replica.discard_undo();
        replica.discard_undo();
    }
    assert_eq!(leader.hash(), follower.hash());
    assert_ne!(leader.hash(), committed);
}

#[test]
fn summary_captures_a_point_in_time_and_identifies_the_differing_attribute() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let (hash, summary) = (leader.hash(), leader.summary().unwrap());
    let deposit = call(DEPOSIT, &[&text("bob"), &long(5)]);
    assert_eq!(run(&mut *leader, &deposit).verdict, Verdict::Completed);
    leader.discard_undo();
    let before = summary();
    assert_eq!(before.hash, hash);
    assert_eq!(before, follower.summary().unwrap()());
    let after = leader.summary().unwrap()();
    assert_eq!(after.hash, leader.hash());
    let differing: Vec<&str> = before.differing(&after).collect();
    assert_eq!(differing, ["account.balance"]);
}

#[test]
fn replica_restored_from_a_snapshot_is_equal_and_can_lead() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let mut third = replica();
    third.restore(&leader.snapshot()).unwrap();
    assert_eq!(third.hash(), leader.hash());
    both(
        &mut *third,
        &mut *leader,
        &[
            call(CLOSE, &[&text("bob")]),
            call(OPEN, &[&text("bob")]),
            call(TRANSFER, &[&text("ann"), &text("bob"), &long(2)]),
        ],
    );
}

#[test]
fn damaged_bytes_are_rejected_and_leave_the_state_unchanged() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let before = follower.hash();
    let delta = run(&mut *leader, &call(OPEN, &[&text("cyd")])).delta;
    leader.undo();
    let snapshot = leader.snapshot();
    for cut in 1..delta.len() {
        assert!(follower.apply(&delta[..cut]).is_err(), "cut at {cut}");
        assert_eq!(follower.hash(), before);
    }
    for cut in 0..snapshot.len() {
        let refused: Result<(), Damaged> = follower.restore(&snapshot[..cut]);
        assert!(refused.is_err(), "cut at {cut}");
    }
    for position in 0..delta.len() {
        for bit in 0..8 {
            let mut damaged = delta.clone();
            damaged[position] ^= 1 << bit;
            if follower.apply(&damaged).is_ok() {
                follower.undo();
            }
            assert_eq!(follower.hash(), before);
        }
    }
    follower.apply(&delta).unwrap();
}

#[test]
fn an_append_costs_one_element_however_long_the_list() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let transfer = call(TRANSFER, &[&text("ann"), &text("bob"), &long(1)]);
    let back = call(TRANSFER, &[&text("bob"), &text("ann"), &long(1)]);
    let early = run(&mut *leader, &transfer).delta.len();
    leader.discard_undo();
    for _ in 0..4096 {
        run(&mut *leader, &back);
        leader.discard_undo();
        run(&mut *leader, &transfer);
        leader.discard_undo();
    }
    let late = run(&mut *leader, &back).delta.len();
    assert!(late <= early + 8, "{early} bytes early, {late} late");
}

#[test]
fn garbage_cycles_are_collected_and_referenced_objects_survive() {
    let mut cx = Context::of_main(
        &CODE,
        &[],
        cmsl_runtime::client::Connector::new(Vec::new()),
        0,
    );
    let mut collector = cx.collector::<1>();
    let kept = cx.create(Bank::default());
    Bank::open(&kept, Text::from("ann"), &mut cx).unwrap();
    let list = kept.read(&cx).unwrap().all.clone();
    kept.edit(Bank::ALL, ListEdit::Clear, &mut cx).unwrap();
    kept.edit(Bank::ACCOUNTS, MapEdit::Clear, &mut cx).unwrap();
    let mut most = 0;
    for _ in 0..20_000 {
        collector.run(0, &[&kept, &list], &mut cx);
        let bank = cx.create(Bank::default());
        Bank::open(&bank, Text::from("bob"), &mut cx).unwrap();
        most = most.max(cx.objects());
    }
    assert!(most < 15_000, "{most} objects at once");
    // Only a Rust local variable holds the list now. The garbage collector must still have kept the
    // account in it.
    let account = list.at(0).unwrap();
    assert_eq!(account.read(&cx).unwrap().owner, Text::from("ann"));
}

/// Opens accounts, and closes all but every tenth.
fn churn(leader: &mut dyn Service, follower: &mut dyn Service, numbers: std::ops::Range<u32>) {
    for number in numbers {
        let name = number.to_string();
        for method in [OPEN, CLOSE]
            .into_iter()
            .take(if number % 10 == 0 { 1 } else { 2 })
        {
            let execution = run(leader, &call(method, &[&text(&name)]));
            assert_eq!(execution.verdict, Verdict::Completed);
            leader.discard_undo();
            follower.apply(&execution.delta).unwrap();
            follower.discard_undo();
        }
    }
}

#[test]
fn state_is_collected_in_steps_while_commands_run_and_are_undone() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    assert!(follower.marking().is_none());
    churn(&mut *leader, &mut *follower, 0..6000);
    // The live state cannot reach this account, but the committed state can.
    let close = run(&mut *leader, &call(CLOSE, &[&text("bob")]));
    follower.apply(&close.delta).unwrap();
    let marking = follower.marking().unwrap();
    leader.undo();
    follower.undo();
    churn(&mut *leader, &mut *follower, 6000..6100);
    let (mut garbage, mut steps) = (marking(), 0);
    while !garbage.is_empty() {
        assert!(follower.marking().is_none());
        follower.sweep(&mut garbage);
        steps += 1;
        churn(
            &mut *leader,
            &mut *follower,
            7000 + 100 * steps..7100 + 100 * steps,
        );
    }
    assert!(steps > 1);
    drop(garbage);
    assert!(follower.marking().is_none());
    assert_eq!(leader.snapshot(), follower.snapshot());
    let deposits = ["bob", "0", "6090"].map(|name| call(DEPOSIT, &[&text(name), &long(1)]));
    both(&mut *follower, &mut *leader, &deposits);
}

#[test]
fn garbage_of_a_replaced_state_is_ignored() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    churn(&mut *leader, &mut *follower, 0..5000);
    let mut garbage = follower.marking().unwrap()();
    follower.restore(&leader.snapshot()).unwrap();
    follower.sweep(&mut garbage);
    assert!(garbage.is_empty());
    assert_eq!(leader.hash(), follower.hash());
}

#[test]
fn a_relation_changes_on_both_sides() {
    let mut cx = Context::of_main(
        &CODE,
        &[],
        cmsl_runtime::client::Connector::new(Vec::new()),
        0,
    );
    let (first, second) = (cx.create(Bank::default()), cx.create(Bank::default()));
    Bank::open(&first, Text::from("ann"), &mut cx).unwrap();
    let ann = first.read(&cx).unwrap().all.at(0).unwrap();
    assert!(ann.read(&cx).unwrap().bank == first);
    second
        .relate_by(
            Bank::ALL,
            Account::BANK,
            ListEdit::Append(ann.clone()),
            &mut cx,
        )
        .unwrap();
    assert!(ann.read(&cx).unwrap().bank == second);
    assert_eq!(first.read(&cx).unwrap().all.length(), 0);
    ann.relate(Account::BANK, Bank::ALL, first.clone(), &mut cx)
        .unwrap();
    assert_eq!(second.read(&cx).unwrap().all.length(), 0);
    assert!(first.read(&cx).unwrap().all.contains(&ann));
}

fn run_once(leader: &mut dyn Service, id: u128, call: &[u8]) -> Execution {
    let environment = Environment {
        request_id: Some(id),
        ..environment()
    };
    leader.execute(call, &environment)
}

#[test]
fn a_request_id_is_known_after_a_delta_and_after_a_snapshot() {
    // The first transfer completes, and the second raises an exception.
    for amount in [5, 500] {
        let (mut leader, mut follower, mut restored) = (replica(), replica(), replica());
        both(&mut *leader, &mut *follower, &opening());
        let transfer = call(TRANSFER, &[&text("ann"), &text("bob"), &long(amount)]);
        let first = run_once(&mut *leader, 1, &transfer);
        leader.discard_undo();
        follower.apply(&first.delta).unwrap();
        follower.discard_undo();
        let deposit = call(DEPOSIT, &[&text("ann"), &long(1000)]);
        both(&mut *leader, &mut *follower, &[deposit]);
        restored.restore(&leader.snapshot()).unwrap();
        let before = leader.hash();
        for mut replica in [leader, follower, restored] {
            let again = run_once(&mut *replica, 1, &transfer);
            replica.discard_undo();
            assert_eq!((&again.reply, again.verdict), (&first.reply, first.verdict));
            assert_eq!(replica.hash(), before);
        }
    }
}

#[test]
fn a_request_id_is_not_used_up_by_a_call_that_was_undone_or_never_began() {
    let (mut leader, mut follower) = (replica(), replica());
    both(&mut *leader, &mut *follower, &opening());
    let open = call(OPEN, &[&text("cyd")]);
    let first = run_once(&mut *leader, 1, &open);
    assert!(run_once(&mut *leader, 1, &open).delta.is_empty());
    leader.undo();
    leader.undo();
    for refused in [call(method("none"), &[]), call(OPEN, &[])] {
        assert_eq!(run_once(&mut *leader, 1, &refused).verdict, Verdict::Raised);
    }
    assert_eq!(run_once(&mut *leader, 1, &open), first);
}
