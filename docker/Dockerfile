# One image for all servers and tools, built from a clean clone with Debian 12's libraries and the tools of tools/toolchain.txt:
#
#   docker build -f docker/Dockerfile -t fulmar:0.4.0 --build-arg VERSION=0.4.0 --build-arg REVISION="$(git rev-parse --short=12 HEAD)" .
#
# The image contains the executables and the libraries that they load, and nothing else: no shell, no package manager. docker/README.md
# says how to run it, how to get the debug symbols, and what else you can set.

# To build from exactly the same base again: --build-arg DEBIAN=debian@sha256:...
ARG DEBIAN=debian:bookworm-slim

FROM ${DEBIAN} AS build
WORKDIR /src
COPY tools/environment tools/install-deps tools/install-toolchain tools/toolchain.txt tools/
RUN tools/install-deps build node && rm -rf /var/lib/apt/lists/*
COPY . .
# Node.js does not use the certificates of the system by itself.
RUN NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt tools/build-console
# If a version is given, it must be that of the sources.
ARG VERSION
ARG REVISION=unknown
RUN test "${VERSION:-$(cat VERSION)}" = "$(cat VERSION)" || { echo "VERSION says $(cat VERSION), not $VERSION" >&2; exit 1; }
# With "no", the build takes half the time, and the server needs more CPU (tools/build-profiled).
ARG PROFILED=yes
RUN export FULMAR_REVISION="$REVISION"; \
    if [ "$PROFILED" = no ]; then bash -c '. tools/environment && tools/build release fulmar fulmarctl fulmar-archive fulmar-bench' && ln -s release/bin build/bin; \
    else tools/build-profiled && ln -s profiled/bin build/bin; fi
RUN docker/make-root /root-fs /symbols build/bin/fulmar build/bin/fulmarctl build/bin/fulmar-archive build/bin/fulmar-bench

# docker build --target symbols --output symbols …
FROM scratch AS symbols
COPY --from=build /symbols /

FROM scratch
COPY --from=build /root-fs /
ARG VERSION
ARG REVISION=unknown
# Where you publish the image: the address of its sources, and their license as an SPDX expression.
ARG SOURCE=
ARG LICENSES=
LABEL org.opencontainers.image.title="Fulmar" \
      org.opencontainers.image.description="A message broker for RocketMQ's gRPC and classic clients, with replicated storage" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.source="${SOURCE}" \
      org.opencontainers.image.licenses="${LICENSES}"
ENV PATH=/usr/bin \
    FULMAR_SERVER_LISTEN=0.0.0.0:8081 \
    FULMAR_SERVER_METRICS=0.0.0.0:9464 \
    FULMAR_SERVER_DATA=/data
USER 10001:10001
WORKDIR /data
# Without it, recreating a container that was started without -v would lose its messages, and one with --read-only would not start.
VOLUME /data
EXPOSE 8079 8081 9464
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["fulmar", "health"]
ENTRYPOINT ["fulmar"]
CMD ["standalone"]
