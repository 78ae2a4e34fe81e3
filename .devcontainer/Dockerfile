# Debian with the compiler and the libraries. tools/test installs the tools of the tests when it first needs them.
FROM debian:bookworm
ENV LANG=C.UTF-8
# tools/environment does this for a shell.
ENV PATH=/root/.cache/fulmar/toolchain/bin:$PATH
COPY tools/environment tools/install-deps tools/install-toolchain tools/toolchain.txt /tmp/fulmar/tools/
RUN /tmp/fulmar/tools/install-deps build node && rm -rf /tmp/fulmar /var/lib/apt/lists/*
