# One image for all roles, with only the binary and its libraries. It has no shell, runs as a non-root user, and writes
# only to volumes.
#
#   docker build -f deploy/image/Dockerfile .      builds the binary in the image's own build stage (minutes)
#   make image                                      uses the local binary from `make dist`
#
# BASE needs a C and C++ runtime at least as new as the build's (Debian 12 or later), and CA certificates for HTTPS list sources.
ARG BASE=gcr.io/distroless/cc-debian13:nonroot
ARG BUILDER=rust:1.95.0-bookworm

FROM ${BASE} AS runtime
# A named volume inherits the owner of its mount point. The image has no shell for mkdir, so the directories are copied.
COPY --chown=65532:65532 deploy/image/folder /var/lib/dnc
COPY --chown=65532:65532 deploy/image/folder /var/spool/dnc
USER 65532:65532
# This checks a server or a router, with or without TLS. For voters and nodes, check the metrics port instead (see deploy/compose.yml).
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["/usr/local/bin/dnc", "health"]
ENTRYPOINT ["/usr/local/bin/dnc"]

# This comes before the build stage, so that a builder that runs stages in order does not need the BUILDER image.
FROM runtime AS prebuilt
COPY dnc /usr/local/bin/dnc

FROM ${BUILDER} AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends clang libclang-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
RUN eval "$(tools/rocksdb.sh --env)" && cargo build --profile dist --package dnc-cli --bin dnc --locked

FROM runtime
COPY --from=build /src/target/dist/dnc /usr/local/bin/dnc
