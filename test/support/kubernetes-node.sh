#!/bin/bash
# Process 1 of a node of `kubernetes-node.ts`. It starts in the node's directory, which has the configuration files, and in new
# namespaces. When it ends, the kernel kills the node's other processes and removes its mounts.
set -euo pipefail
name=$1
shift
if [ $$ != 1 ]; then
  echo 'this script must run in namespaces of its own' >&2
  exit 2
fi

# Only the node's directory stays writable. It holds the paths that a kubelet does not let one configure.
mount --no-mtab --types tmpfs tmpfs /run
mount --bind "$PWD" "$PWD"
cd "$PWD"
mkdir -p lib log tmp
mount --bind lib /var/lib
mount --bind log /var/log
mount --options remount,bind,ro /
export TMPDIR=$PWD/tmp
hostname "$name"

# In a control group namespace, a new mount of a hierarchy shows only the node's subtree.
hierarchies=$(findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS)
umount --lazy /sys /proc
mount --types proc proc /proc
mount --types sysfs --options ro sysfs /sys
mount --types tmpfs tmpfs /sys/fs/cgroup
while read -r target type options; do
  mkdir -p "$target"
  mount --types "$type" --options "$options" "$type" "$target"
done <<<"$hierarchies"
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  # In version 2, only a group without processes can enable controllers for its children.
  mkdir /sys/fs/cgroup/init
  echo $$ >/sys/fs/cgroup/init/cgroup.procs
  sed -E 's/\w+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi

# Apart from those of the network, kernel parameters belong to the host. The kubelet reads the values that it requires from files.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount --options remount,bind,ro /proc/sys
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp)
  echo "${setting#*=}" >"$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done
echo 1 >/proc/sys/net/ipv4/ip_forward
# The kubelet needs shared mounts. `unshare` has made them private, so they are shared only within the node.
mount --make-rshared /

containerd --config containerd.toml &>log/containerd.log &
for image in "$@"; do ctr --namespace k8s.io images import "$image"; done
kube-proxy --config kube-proxy.json &>log/kube-proxy.log &
kubelet --config kubelet.json --kubeconfig kubeconfig --node-ip "$NODE_ADDRESS" &>log/kubelet.log &

# Standard input closes when the test ends, even if it is killed.
read -r
