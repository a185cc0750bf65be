# syntax=docker/dockerfile:1
#
# From the root of the repository:
#   docker build --file deploy/Dockerfile --tag kvraft .

FROM node:26-bookworm-slim AS build
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
# Install the package as users would, with the lock file's versions and without development dependencies.
RUN npm pack --pack-destination /tmp \
  && mkdir /kvraft \
  && tar --extract --gzip --file /tmp/kvraft-[0-9]*.tgz --directory /kvraft --strip-components 1 \
  && cp package-lock.json /kvraft \
  && cd /kvraft \
  && npm ci --omit=dev --ignore-scripts --no-audit --no-fund

FROM node:26-bookworm-slim
# PID 1 gets only the signals that it handles, and Node.js takes half a second to install its handlers, so use tini.
RUN apt-get update \
  && apt-get install --yes --no-install-recommends tini \
  && rm -rf /var/lib/apt/lists/*
COPY --from=build /kvraft /opt/kvraft
# Running the server command once creates its code cache, which the container's user could not write.
RUN ln -s /opt/kvraft/bin/kvraft.js /usr/local/bin/kvraft \
  && kvraft server --version \
  && install --directory --owner=1000 --group=1000 --mode=700 /var/lib/kvraft /backups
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
