//! Compiles the .proto files, with protox instead of a protoc binary.

mod details;
mod json;

use std::path::PathBuf;

use prost_reflect::DescriptorPool;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    const FILES: [&str; 19] = [
        "dnc/v1/check.proto",
        "dnc/v1/registry.proto",
        "dnc/v1/versions.proto",
        "dnc/v1/suppression.proto",
        "dnc/v1/exemption.proto",
        "dnc/v1/tenant.proto",
        "dnc/v1/rule.proto",
        "dnc/v1/key.proto",
        "dnc/v1/audit.proto",
        "dnc/v1/gate.proto",
        "dnc/v1/event.proto",
        "dnc/v1/report.proto",
        "dnc/v1/sync.proto",
        "dnc/v1/cluster.proto",
        "dnc/v1/backup.proto",
        "dnc/internal/v1/details.proto",
        "dnc/internal/v1/node.proto",
        "dnc/internal/v1/meta.proto",
        "dnc/internal/v1/certificate.proto",
    ];
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let pool = DescriptorPool::from_file_descriptor_set(descriptors.clone())?;
    std::fs::write(out.join("details.rs"), details::functions(&pool)?)?;
    // Served by gRPC reflection: the public files alone, whatever else the build needs.
    let public = protox::compile(FILES.iter().filter(|f| f.starts_with("dnc/v1/")), ["proto"])?;
    std::fs::write(out.join("dnc_v1.bin"), protox::prost::Message::encode_to_vec(&public))?;
    let build = tonic_prost_build::configure()
        .bytes(".dnc.v1.ImportRequest.chunk")
        .btree_map(".dnc.v1.ComplianceReport")
        .btree_map(".dnc.v1.Stats")
        .btree_map(".dnc.v1.AuditReport")
        .btree_map(".dnc.v1.AuditRecord")
        .btree_map(".dnc.internal.v1.SuppressionDetails")
        // They hold secrets, which must not be printed: see `src/secret.rs`.
        .skip_debug([
            ".dnc.v1.RegistrySettings",
            ".dnc.v1.CreatedKey",
            ".dnc.v1.CreateWebhookRequest",
            ".dnc.v1.UpdateWebhookRequest",
            ".dnc.v1.CreatedWebhook",
            ".dnc.internal.v1.JoinRequest",
        ]);
    json::attributes(build, &descriptors)?.compile_fds(descriptors)?;
    served_checks(out.join("served"))
}

/// `CheckService` once more, for who serves it: with answers that are encoded already (`src/prepared.rs`) and packed requests that are
/// read at once (`src/packed_request.rs`). All other messages are those of the other module. Streams are not in it: the router reads
/// and writes them by itself.
fn served_checks(out: PathBuf) -> Result<(), Box<dyn std::error::Error>> {
    std::fs::create_dir_all(&out)?;
    let mut checks = protox::compile(["dnc/v1/check.proto"], ["proto"])?;
    for service in checks.file.iter_mut().flat_map(|file| &mut file.service) {
        service.method.retain(|method| !method.client_streaming());
    }
    tonic_prost_build::configure()
        .build_client(false)
        .out_dir(out)
        .extern_path(".dnc.v1", "crate::v1")
        .extern_path(".dnc.v1.CheckResponse", "crate::PreparedResponse")
        .extern_path(".dnc.v1.PackedCheckRequest", "crate::PackedRequest")
        .compile_fds(checks)?;
    Ok(())
}
