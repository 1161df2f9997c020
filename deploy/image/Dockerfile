# The image of all roles: the binary, the libraries that it needs, and nothing else. No shell, not root, and nothing is written
# but on volumes.
#
#   docker build -f deploy/image/Dockerfile .      builds the binary in the image's own build stage (minutes)
#   make image                                      takes the binary that `make dist` made here
#
# BASE must hold a C and C++ runtime as new as the build's (Debian 12 or later); for HTTPS sources of lists, certificates too.
ARG BASE=gcr.io/distroless/cc-debian12:nonroot
ARG BUILDER=rust:1.95-bookworm

FROM ${BASE} AS runtime
# A named volume takes its owner from the folder that it is laid over. Nothing runs here to make one, so they are copied.
COPY --chown=65532:65532 deploy/image/folder /var/lib/dnc
COPY --chown=65532:65532 deploy/image/folder /var/spool/dnc
USER 65532:65532
# Where a router answers in the clear. One with TLS, voters and nodes are asked at the port of their metrics (deploy/compose.yml).
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["/usr/local/bin/dnc", "health"]
ENTRYPOINT ["/usr/local/bin/dnc"]

# Before the build stage: a builder that goes through the stages in order need not have that one's image.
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
