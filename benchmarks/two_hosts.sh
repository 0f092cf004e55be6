#!/bin/sh
# Runs `raftframe check --engine ray` on two hosts, each a network namespace with one processor. Further arguments go to
# `check`. It needs Linux, Ray and root. The hosts reach only each other, and all their processes end with this script.
set -eu

if [ "${1:-}" != --inside ]; then
    exec unshare --net --pid --mount-proc --kill-child sh "$0" --inside "$@"
fi
shift

folder=$(mktemp -d /tmp/two-hosts-XXXXXX)
trap 'rm -rf "$folder"' EXIT
RAY_AUTH_TOKEN=$(python -c 'import secrets; print(secrets.token_hex(32))')
export RAY_AUTH_TOKEN RAY_AUTH_MODE=token RAY_USAGE_STATS_ENABLED=0 RAY_TMPDIR="$folder"

unshare --net sleep infinity &
second=$!
while [ "$(readlink /proc/$second/ns/net)" = "$(readlink /proc/self/ns/net)" ]; do sleep 0.1; done
ip link add first type veth peer name second netns $second
ip address add 10.77.0.1/24 dev first
ip link set first up
ip link set lo up
nsenter --target $second --net sh -ec 'ip address add 10.77.0.2/24 dev second; ip link set second up; ip link set lo up'

small="--num-cpus 1 --object-store-memory 100000000"
ray start --head --node-ip-address 10.77.0.1 --port 6379 --include-dashboard false $small >/dev/null
nsenter --target $second --net ray start --address 10.77.0.1:6379 --node-ip-address 10.77.0.2 $small >/dev/null

raftframe check --engine ray --ray-address 10.77.0.1:6379 --workers 2 "$@"
