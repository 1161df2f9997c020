//! Generates the messages and the service from their `.proto` files, without a `protoc` binary.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let descriptors = protox::compile(["dnc/raft/v1/raft.proto", "dnc/raft/v1/record.proto"], ["proto"])?;
    tonic_prost_build::configure()
        // Taken out of what was received, not copied.
        .bytes(".dnc.raft.v1.Entry.command")
        // It holds commands, which may hold personal data: see `src/wire.rs`.
        .skip_debug([".dnc.raft.v1.Entry"])
        .compile_fds(descriptors)?;
    // Nobody should wait for that without knowing why.
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if cfg!(target_os = "linux") && std::env::var_os("ROCKSDB_LIB_DIR").is_none() {
        println!("cargo::warning=RocksDB is compiled file by file, in ten times the time: see tools/rocksdb.sh");
    }
    Ok(())
}
