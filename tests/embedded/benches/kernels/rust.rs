//! The kernels of `kernels.cmsl` as a Rust programmer would write them, without unsafe code. Maps are
//! `BTreeMap`s, because those of CMSL are sorted too.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::fmt;

fn next(seed: i64) -> i64 {
    (seed * 1_103_515_245 + 12_345) % 2_147_483_648
}

pub fn sieve(rounds: usize) -> i64 {
    let mut composite = vec![false; 500_000];
    let mut primes = 0;
    for _ in 0..rounds {
        composite.fill(false);
        for i in 2..500_000 {
            if !composite[i] {
                primes += 1;
                let mut j = i + i;
                while j < 500_000 {
                    composite[j] = true;
                    j += i;
                }
            }
        }
    }
    primes
}

pub fn matrix(n: usize) -> i64 {
    let a: Vec<f64> = (0..n * n).map(|i| (i % 7) as f64).collect();
    let b: Vec<f64> = (0..n * n).map(|i| (i % 5) as f64).collect();
    let mut c = vec![0.0; n * n];
    for i in 0..n {
        for j in 0..n {
            c[i * n + j] = (0..n).map(|k| a[i * n + k] * b[k * n + j]).sum();
        }
    }
    (c[0] + c[n * n - 1]) as i64
}

pub fn shell_sort(n: usize) -> i64 {
    let seeds = std::iter::successors(Some(next(1)), |seed| Some(next(*seed)));
    let mut items: Vec<i64> = seeds.take(n).collect();
    let mut gap = n / 2;
    while gap > 0 {
        for i in gap..n {
            let (item, mut j) = (items[i], i);
            while j >= gap && items[j - gap] > item {
                items[j] = items[j - gap];
                j -= gap;
            }
            items[j] = item;
        }
        gap /= 3;
    }
    items[0] + items[n / 2]
}

pub fn knapsack(n: usize) -> i64 {
    let (mut best, mut seed) = (vec![0; 20_001], 2);
    for _ in 0..n {
        seed = next(seed);
        let (weight, worth) = ((seed % 97) as usize + 1, seed % 1000);
        for room in (weight..20_001).rev() {
            best[room] = i64::max(best[room], best[room - weight] + worth);
        }
    }
    best[20_000]
}

pub fn nested_lists(rounds: usize) -> i64 {
    let row = |y: i32| (0..200).map(|x| x * y % 11).collect();
    let mut grid: Vec<Vec<i32>> = (0..200).map(row).collect();
    for round in 0..rounds as i32 {
        for y in 1..199 {
            for x in 1..199 {
                let sum = grid[y - 1][x] + grid[y + 1][x] + grid[y][x - 1] + grid[y][x + 1];
                grid[y][x] = (sum + round) % 1000;
            }
        }
    }
    grid[100][100].into()
}

pub fn queue(side: usize) -> i64 {
    let (mut waiting, mut distance, mut total) = (VecDeque::from([0]), vec![0; 1_000_000], 0);
    distance[0] = 1;
    while let Some(cell) = waiting.pop_front() {
        total += i64::from(distance[cell]);
        if cell % side + 1 < side && distance[cell + 1] == 0 {
            distance[cell + 1] = distance[cell] + 1;
            waiting.push_back(cell + 1);
        }
        if cell + side < side * side && distance[cell + side] == 0 {
            distance[cell + side] = distance[cell] + 1;
            waiting.push_back(cell + side);
        }
    }
    total
}

pub fn counts(n: usize) -> i64 {
    let (mut counts, mut seed) = (BTreeMap::<i64, i64>::new(), 3);
    for _ in 0..n {
        seed = next(seed);
        *counts.entry(seed % 50_021).or_default() += 1;
    }
    counts.iter().map(|(key, count)| key * count).sum()
}

pub fn groups(n: usize) -> i64 {
    let (mut groups, mut seed) = (BTreeMap::<String, Vec<i32>>::new(), 4);
    for i in 0..n as i32 {
        seed = next(seed);
        groups
            .entry(format!("group {}", seed % 5003))
            .or_default()
            .push(i);
    }
    let sizes = groups.iter().map(|(name, all)| name.len() * all.len());
    sizes.sum::<usize>() as i64
}

pub fn text(n: usize) -> i64 {
    let (mut text, mut total) = (String::new(), 0);
    for i in 0..n {
        text += if i % 3 == 0 { "lorem " } else { "ipsum, " };
    }
    for _ in 0..5 {
        for (i, char) in text.chars().enumerate() {
            if char == 'm' {
                total += i as i64;
            }
        }
    }
    total
}

pub fn split(n: usize) -> i64 {
    let number = |field: &str| field.parse::<i64>().expect("the field is a number");
    let mut total = 0;
    for i in 0..n {
        let line = format!("{i},name {},{}", i % 100, i * 7);
        let fields: Vec<&str> = line.split(',').collect();
        if fields[1].ends_with('7') {
            total += number(fields[0]) + number(fields[2]);
        }
    }
    total
}

pub fn linked_list(n: usize) -> i64 {
    struct Link {
        value: i64,
        rest: Option<Box<Link>>,
    }
    let (mut head, mut total) = (None, 0);
    for value in 0..n as i64 {
        head = Some(Box::new(Link { value, rest: head }));
    }
    for _ in 0..100 {
        let mut link = &head;
        while let Some(one) = link {
            total += one.value;
            link = &one.rest;
        }
    }
    // Dropping the head would recurse.
    while let Some(one) = head {
        head = one.rest;
    }
    total
}

type Tree = Option<Box<Branch>>;

#[derive(Default)]
struct Branch {
    key: i64,
    count: i64,
    left: Tree,
    right: Tree,
}

fn add(tree: &mut Tree, key: i64) {
    let tree = tree.get_or_insert_with(|| {
        Box::new(Branch {
            key,
            ..Branch::default()
        })
    });
    match key.cmp(&tree.key) {
        std::cmp::Ordering::Less => add(&mut tree.left, key),
        std::cmp::Ordering::Greater => add(&mut tree.right, key),
        std::cmp::Ordering::Equal => tree.count += 1,
    }
}

fn weight_of(tree: &Tree) -> i64 {
    let weight =
        |tree: &Branch| tree.key * tree.count + weight_of(&tree.left) + weight_of(&tree.right);
    tree.as_deref().map_or(0, weight)
}

pub fn search_tree(n: usize) -> i64 {
    let (mut root, mut seed) = (None, 5);
    for _ in 0..n {
        seed = next(seed);
        add(&mut root, seed % 20_011);
    }
    weight_of(&root)
}

pub fn garbage(rounds: usize) -> i64 {
    fn full_tree(key: i64) -> Tree {
        let below = || if key > 0 { full_tree(key - 1) } else { None };
        let (count, left, right) = (1, below(), below());
        Some(Box::new(Branch {
            key,
            count,
            left,
            right,
        }))
    }
    (0..rounds).map(|_| weight_of(&full_tree(10))).sum()
}

pub fn virtual_calls(rounds: usize) -> i64 {
    trait Shape {
        fn area(&self) -> f64;
    }
    struct Circle(f64);
    struct Rectangle(f64, f64);
    impl Shape for Circle {
        fn area(&self) -> f64 {
            3.0 * self.0 * self.0
        }
    }
    impl Shape for Rectangle {
        fn area(&self) -> f64 {
            self.0 * self.1
        }
    }
    let shape = |i: i32| -> Box<dyn Shape> {
        match i % 3 {
            0 => Box::new(Circle((i % 10).into())),
            _ => Box::new(Rectangle((i % 7).into(), 2.0)),
        }
    };
    let (shapes, mut total) = (Vec::from_iter((0..3000).map(shape)), 0.0);
    for _ in 0..rounds {
        for one in &shapes {
            total += one.area();
        }
    }
    total as i64
}

pub fn bodies(steps: usize) -> i64 {
    struct Body {
        x: f64,
        y: f64,
        vx: f64,
        vy: f64,
    }
    let body = |i: i32| Body {
        x: i.into(),
        y: (i * i % 13).into(),
        vx: 0.0,
        vy: 0.0,
    };
    let mut bodies = Vec::from_iter((0..20).map(body));
    for _ in 0..steps {
        let mut rest = &mut bodies[..];
        while let Some(a) = rest.split_off_first_mut() {
            for b in &mut *rest {
                let (dx, dy) = (a.x - b.x, a.y - b.y);
                let square = dx * dx + dy * dy + 0.5;
                let pull = 0.01 / (square * square.sqrt());
                a.vx -= dx * pull;
                a.vy -= dy * pull;
                b.vx += dx * pull;
                b.vy += dy * pull;
            }
        }
        for one in &mut bodies {
            one.x += 0.01 * one.vx;
            one.y += 0.01 * one.vy;
        }
    }
    (1000.0 * bodies[3].x) as i64
}

pub fn mandelbrot(side: usize) -> i64 {
    let (scale, mut inside) = (side as f64, 0);
    for y in 0..side {
        for x in 0..side {
            let (mut re, mut im, mut i) = (0.0, 0.0, 0);
            while i < 100 && re * re + im * im <= 4.0 {
                (re, im) = (
                    re * re - im * im + 3.0 * x as f64 / scale - 2.0,
                    2.0 * re * im + 2.0 * y as f64 / scale - 1.0,
                );
                i += 1;
            }
            inside += i;
        }
    }
    inside
}

pub fn recursion(n: usize) -> i64 {
    if n < 2 {
        n as i64
    } else {
        recursion(n - 1) + recursion(n - 2)
    }
}

#[derive(Debug)]
struct Rejected(String);

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for Rejected {}

/// It is not inlined, because the compiler would then remove the error altogether.
#[inline(never)]
fn checked(amount: i64) -> Result<i64, Box<dyn Error>> {
    if amount % 4 == 0 {
        return Err(Rejected("the amount is a multiple of four".to_owned()).into());
    }
    Ok(amount % 100)
}

pub fn exceptions(n: usize) -> i64 {
    let (mut total, mut seed) = (0, 6);
    for _ in 0..n {
        seed = next(seed);
        total += checked(seed / 16).unwrap_or_else(|error| {
            error
                .downcast_ref()
                .map_or(0, |Rejected(why)| why.len() as i64)
        });
    }
    total
}
