//! Benchmarks for the hot paths of checks and imports: parsing numbers, evaluating rules, and querying and building
//! blocks.

#![allow(clippy::unwrap_used, reason = "benchmark code")]

use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockBuilder, BlockSetBuilder};
use dnc_core::registry::rule::{Pattern, Rule, RuleSet};

/// A fixed-seed xorshift generator, so that every run measures the same numbers.
fn pseudo_random(count: usize) -> impl Iterator<Item = u64> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    (0..count).map(move |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state
    })
}

fn parse(c: &mut Criterion) {
    let mut group = c.benchmark_group("parse");
    for text in ["2015550100", "+1 (201) 555-0100", "+442079460958"] {
        group.bench_function(text, |b| b.iter(|| PhoneNumber::parse(black_box(text))));
    }
    group.finish();
}

fn contains(c: &mut Criterion) {
    let mut group = c.benchmark_group("contains");
    let block = |step: usize| {
        let mut builder = BlockBuilder::new();
        (0..10_000_u16).step_by(step).for_each(|line| builder.insert(line).unwrap());
        builder.build()
    };
    let lines: Vec<u16> = pseudo_random(1_024).map(|value| (value % 10_000) as u16).collect();
    let mut index = 0;
    for (name, block) in
        [("dense, 5000 lines", block(2)), ("sparse, 500 lines", block(20)), ("sparse, 50 lines", block(200))]
    {
        let blocks: Vec<Block> = vec![block];
        group.bench_function(name, |b| {
            b.iter(|| {
                index = (index + 1) % lines.len();
                black_box(&blocks[0]).contains(black_box(lines[index]))
            });
        });
    }
    group.finish();
}

fn build(c: &mut Criterion) {
    const COUNT: usize = 20_000_000;
    let mut group = c.benchmark_group("build");
    group.sample_size(10).throughput(Throughput::Elements(COUNT as u64));
    // 20 million numbers over 65,536 exchanges, similar to a large part of the national registry.
    let random: Vec<PhoneNumber> = pseudo_random(COUNT)
        .map(|value| PhoneNumber::from_national(2_000_000_000 + value % 655_360_000, 1).unwrap())
        .collect();
    let mut sorted = random.clone();
    sorted.sort_unstable();
    for (name, numbers) in [("20 million, sorted", &sorted), ("20 million, random order", &random)] {
        group.bench_function(name, |b| {
            b.iter(|| {
                let mut builder = BlockSetBuilder::new();
                numbers.iter().for_each(|&number| builder.insert(number).unwrap());
                builder.into_sorted().len()
            });
        });
    }
    group.finish();
}

/// 1,000 rules, 250 of each type. Some belong to one tenant and the rest are global.
fn rules() -> RuleSet {
    let area = |n: usize| format!("{}", 201 + n % 700);
    let rules = (0..1_000).map(|n| {
        let pattern = match n % 4 {
            0 => Pattern::AreaCode(area(n / 4).parse().unwrap()),
            1 => Pattern::Exchange(200 + (n / 4) as u16),
            2 => Pattern::Prefix(format!("{}{}", area(n / 4), 300 + n / 4).parse().unwrap()),
            _ => Pattern::Regex(format!(r"^\+1{}555\d{{2}}{}$", area(n / 4), 10 + n % 90)),
        };
        Rule {
            id: RequestId(n as u128),
            tenant: (n % 3 > 0).then_some(TenantId(1)),
            pattern,
            description: String::new(),
            author: String::new(),
            created_ms: 0,
        }
    });
    rules.collect()
}

fn evaluate_rules(c: &mut Criterion) {
    let rules = rules();
    let numbers: Vec<PhoneNumber> = pseudo_random(1_024)
        .map(|value| PhoneNumber::from_national(2_010_000_000 + value % 7_000_000_000, 1).unwrap())
        .collect();
    let mut group = c.benchmark_group("1,000 rules, 250 of each type");
    let mut index = 0;
    group.bench_function("any number", |b| {
        b.iter(|| {
            index = (index + 1) % numbers.len();
            black_box(&rules).matching(black_box(numbers[index]), TenantId(1)).len()
        });
    });
    let hit = PhoneNumber::parse("2015550013").unwrap();
    group.bench_function("one that regular expressions match", |b| {
        b.iter(|| black_box(&rules).matching(black_box(hit), TenantId(1)).len());
    });
    group.finish();
}

criterion_group!(benches, parse, evaluate_rules, contains, build);
criterion_main!(benches);
