#!/bin/sh
# `redis-sentinel` and `valkey-sentinel` in the image.
exec "$(dirname "$(readlink -f "$0")")/redis-server.sh" "$@" --sentinel
