# Builds the same image as deploy/image/Dockerfile from the Debian package alone. This file is in the package, and the package's
# files are the build context:
#
#   dpkg-deb --fsys-tarfile dnc_*.deb | docker build --file usr/share/dnc/image/Dockerfile --tag dnc -
#
# BASE needs a C and C++ runtime at least as new as the package requires, and CA certificates for HTTPS list sources.
ARG BASE=gcr.io/distroless/cc-debian13:nonroot

FROM ${BASE}
# A named volume inherits the owner of its mount point. The image has no shell for mkdir, so the directories are copied.
COPY --chown=65532:65532 usr/share/dnc/image/folder /var/lib/dnc
COPY --chown=65532:65532 usr/share/dnc/image/folder /var/spool/dnc
COPY usr/share/doc/dnc/copyright usr/share/doc/dnc/third-party.txt.gz /usr/share/doc/dnc/
COPY usr/bin/dnc /usr/local/bin/dnc
USER 65532:65532
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["/usr/local/bin/dnc", "health"]
ENTRYPOINT ["/usr/local/bin/dnc"]
