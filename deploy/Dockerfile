# syntax=docker/dockerfile:1
#
# From the root of the repository:
#   docker build --file deploy/Dockerfile --tag kvraft .
#   docker build --file deploy/Dockerfile --target redis --tag kvraft-redis .

FROM node:26-bookworm-slim AS build
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
# Install the package as users would, with the lock file's versions and without development dependencies.
# The files keep the modes of the checkout, whose umask may hide them from the container's user.
RUN npm pack --pack-destination /tmp \
  && mkdir /kvraft \
  && tar --extract --gzip --file /tmp/kvraft-[0-9]*.tgz --directory /kvraft --strip-components 1 \
  && cp package-lock.json /kvraft \
  && cd /kvraft \
  && npm ci --omit=dev --ignore-scripts --no-audit --no-fund \
  && chmod -R u=rwX,go=rX .

FROM node:26-bookworm-slim AS installed
# PID 1 gets only the signals that it handles, and Node.js takes half a second to install its handlers, so use tini.
RUN apt-get update \
  && apt-get install --yes --no-install-recommends tini \
  && rm -rf /var/lib/apt/lists/*
COPY --from=build /kvraft /opt/kvraft
# Running the server command once creates its code cache, which the container's user could not write.
RUN ln -s /opt/kvraft/bin/kvraft.js /usr/local/bin/kvraft \
  && kvraft server --version

# Takes the place of the images redis and valkey/valkey. See docs/redis-server.md#image.
FROM installed AS redis
# The user has the same ID as in those images. Debian's package would create it with another one.
# Without Debian's directories for Redis, a configuration that names them cannot put data outside the volume.
# Health checks for the Alpine images also use nc, and Bitnami's charts compute the ids of their Sentinels with openssl.
RUN groupadd --system --gid 999 redis \
  && useradd --system --uid 999 --gid 999 redis \
  && groupadd --system --non-unique --gid 999 valkey \
  && useradd --system --non-unique --uid 999 --gid 999 valkey \
  && apt-get update \
  && apt-get install --yes --no-install-recommends redis-tools netcat-openbsd openssl \
  && rm -rf /var/lib/apt/lists/* /etc/redis /var/lib/redis /var/log/redis
# Like Alpine's shell and unlike dash, bash executes the last command of `sh -c` in its own process, which gets the signals.
# Every user can write to a new volume, because a Redis that saves nothing runs as any user.
RUN cd /usr/local/bin \
  && ln -sf /opt/kvraft/deploy/docker-entrypoint.sh . \
  && ln -sf /opt/kvraft/deploy/redis-image/kvraft.sh kvraft \
  && ln -s /opt/kvraft/deploy/redis-image/redis-server.sh redis-server \
  && ln -s /opt/kvraft/deploy/redis-image/redis-cli.sh redis-cli \
  && ln -s /opt/kvraft/deploy/redis-image/redis-sentinel.sh redis-sentinel \
  && ln -s /opt/kvraft/deploy/redis-image/grep.sh grep \
  && ln -s redis-server valkey-server \
  && ln -s redis-sentinel valkey-sentinel \
  && ln -s redis-cli valkey-cli \
  && mkdir -p /opt/bitnami/scripts \
  && for name in os log file validations; do ln -s /opt/kvraft/deploy/redis-image/libos.sh /opt/bitnami/scripts/lib$name.sh; done \
  && ln -sf bash /bin/sh \
  && ln -s bash /bin/ash \
  && install --directory --owner=999 --group=999 --mode=1777 /data /backups
ENV NODE_ENV=production \
  KVRAFT_IMAGE_CONFIG=/etc/kvraft/config.json \
  KVRAFT_PATH=/data/kvraft
VOLUME /data
WORKDIR /data
# Like those images, this one has no health check, which would have to know the container's port, TLS files and password.
EXPOSE 6379 8100 26379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]

# The default image, which must be the last stage.
FROM installed
RUN install --directory --owner=1000 --group=1000 --mode=700 /var/lib/kvraft /backups
# Without a mounted configuration, the image runs a single server. It must not contain /etc/kvraft.
ENV NODE_ENV=production \
  KVRAFT_IMAGE_CONFIG=/etc/kvraft/config.json \
  KVRAFT_PATH=/var/lib/kvraft
# Use a numeric id, so that Kubernetes can verify that the user is not root.
USER 1000:1000
VOLUME /var/lib/kvraft
# For clients: etcd, Redis, the ClientPort, and the HttpPort with the console and metrics. The LogPort is only for servers.
EXPOSE 2379 6379 8000 8100 9000
# Swarm replaces an unhealthy container, so allow two minutes for a server to catch up or regain its quorum.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=12 CMD ["kvraft", "probe"]
# tini forwards SIGTERM, even during startup. The server transfers leadership before it exits.
ENTRYPOINT ["tini", "--", "kvraft"]
CMD ["server"]
