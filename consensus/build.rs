//! Generates the messages and the service from their `.proto` files, without a `protoc` binary.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let descriptors = protox::compile(["dnc/raft/v1/raft.proto", "dnc/raft/v1/record.proto"], ["proto"])?;
    tonic_prost_build::configure()
        // `Bytes` shares the receive buffer instead of copying from it.
        .bytes(".dnc.raft.v1.Entry.command")
        // Commands may contain personal data, so `src/wire.rs` implements a redacting `Debug`.
        .skip_debug([".dnc.raft.v1.Entry"])
        .compile_fds(descriptors)?;
    // Explain why the build is slow when there is no prebuilt RocksDB.
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if cfg!(target_os = "linux") && std::env::var_os("ROCKSDB_LIB_DIR").is_none() {
        println!("cargo::warning=compiling RocksDB file by file, which takes 10 times as long: see tools/rocksdb.sh");
    }
    Ok(())
}
