# An image with only the server. Build it with `podman build -t gatehouse .` and run it with `podman run -p 2379:2379 -v
# gatehouse:/data gatehouse`.
FROM docker.io/library/rust:1.100-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN cargo install --path . --locked --root /installed

FROM docker.io/library/debian:bookworm-slim
# A peer without a CA file is verified with the system's certificates.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 2379 --home-dir /data gatehouse && install -d -o gatehouse -m 0700 /data
COPY --from=build /installed/bin/gatehouse /usr/local/bin/
# Kubernetes can verify `runAsNonRoot` only if the user is a number.
USER 2379
# Relative paths, such as that of a backup, must lead to a directory that the user can write.
WORKDIR /data
VOLUME /data
EXPOSE 2379 2380
# The defaults are environment variables rather than flags, so users who pass their own flags need not repeat them.
ENV ETCD_DATA_DIR=/data/default.etcd \
    ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
    ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
ENTRYPOINT ["gatehouse"]
