#!/bin/sh
# The entry point of the Dockerfile's target `redis`. It has the name of Redis's, because deployment files call it by that name.
set -eu

case ${1--} in
  -* | *.conf) exec "$(dirname "$(readlink -f "$0")")/redis-image/redis-server.sh" "$@" ;;
  *) exec "$@" ;;
esac
