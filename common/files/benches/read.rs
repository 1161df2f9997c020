//! How fast a full list is read.

#![allow(clippy::unwrap_used, reason = "a bench, not an interface")]

use std::convert::Infallible;
use std::io::Cursor;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use dnc_core::number::block::BlockSetBuilder;
use dnc_files::{Entry, Options};

/// Half of an area code's numbers, in order, as the national registry writes them.
fn flat_list() -> Vec<u8> {
    (0..5_000_000_u32).flat_map(|n| format!("201,{:07}\n", n * 2).into_bytes()).collect()
}

fn read(c: &mut Criterion) {
    let list = flat_list();
    let mut group = c.benchmark_group("read");
    group.sample_size(10).throughput(Throughput::Elements(5_000_000));
    let count_all = |name: &str| {
        let mut sum = 0_u64;
        let mut sink = |entry: Entry| -> Result<(), Infallible> {
            if let Entry::Number(number) = entry {
                sum = sum.wrapping_add(number.to_u64());
            }
            Ok(())
        };
        let read = dnc_files::read(name, Cursor::new(&list), &Options::default(), &mut sink, &mut |_| {});
        (read.unwrap().numbers, sum)
    };
    group.bench_function("flat lines", |b| b.iter(|| count_all("list.txt")));
    group.bench_function("flat lines, area checked", |b| b.iter(|| count_all("2026-11-9_201_a.txt")));
    group.bench_function("flat lines into blocks", |b| {
        b.iter(|| {
            let mut builder = BlockSetBuilder::new();
            let mut sink = |entry| match entry {
                Entry::Number(number) => builder.insert(number),
                Entry::Change(_) => unreachable!("a full list"),
            };
            dnc_files::read("list.txt", Cursor::new(&list), &Options::default(), &mut sink, &mut |_| {}).unwrap();
            builder.into_sorted().len()
        });
    });
    group.finish();
}

criterion_group!(benches, read);
criterion_main!(benches);
