#!/usr/bin/env sh
":" //; while read -r name value; do case $name in SigIgn:) export KVRAFT_SIGNALS_IGNORED="$value";; esac; done 2>/dev/null </proc/self/status; export GLIBC_TUNABLES="${GLIBC_TUNABLES-glibc.malloc.mmap_threshold=262144:glibc.malloc.trim_threshold=16777216:glibc.malloc.arena_max=1:glibc.malloc.hugetlb=1}"; exec node --v8-pool-size=1 "$0" "$@"

void require('./command.js');
