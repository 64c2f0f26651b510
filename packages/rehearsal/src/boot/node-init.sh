#!/bin/sh
# The first program of a booted node. It prepares the machine as EC2 and cloud-init do, and then becomes systemd.
# node.ts runs it with `sh -c` inside the node's container.
#
# $0: the node's number
# $1: the names of the environment variables that all units inherit, separated by spaces
# $2: the address of the registry that mirrors Docker Hub

set -e
# It rewrites /etc, which would damage any other system.
[ $$ = 1 ] || { echo 'This script runs only as the first process of a container.' >&2; exit 1; }
variables=$1 mirror=$2

# If the machine image is this computer's own system, put writable layers over its folders.
layer() { mkdir -p "/mnt/$2/new" "/mnt/$2/work"; mount -t overlay -o "lowerdir=$1,upperdir=/mnt/$2/new,workdir=/mnt/$2/work" none "/$2"; }
if [ -d /machine/etc ]; then
  mount -t tmpfs none /mnt
  layer /machine/etc etc; layer /opt opt; layer /usr usr
  rm -rf /etc/systemd/system/*.wants /etc/systemd/system/*.requires /etc/docker
  : > /etc/fstab; : > /etc/machine-id
  for program in $PROGRAMS; do ln -sf "$program" /usr/local/bin/; done
  # The programs of this computer stand in for `systemPackages`, so the boot script must find none missing.
  ln -sf /bin/true /usr/local/bin/rpm
fi

# Mask the units that need real hardware or would change the shared network.
units=/etc/systemd/system
mkdir -p $units/multi-user.target.wants /etc/systemd/system.conf.d /etc/cloud /etc/docker
for unit in getty.target serial-getty@.service console-getty.service systemd-udevd.service systemd-udevd-kernel.socket \
  systemd-udevd-control.socket systemd-sysctl.service systemd-modules-load.service systemd-networkd-wait-online.service \
  NetworkManager.service NetworkManager-wait-online.service; do ln -sf /dev/null "$units/$unit"; done

# One unit runs the user data once, in place of cloud-init. Another copies the agent's log to the console.
: > /etc/cloud/cloud-init.disabled
cat > $units/user-data.service <<'EOF'
[Unit]
After=network-online.target
Wants=network-online.target
ConditionPathExists=!/var/lib/user-data-ran
[Service]
Type=oneshot
TimeoutSec=0
Environment=HOME=/root
ExecStartPre=/usr/bin/touch /var/lib/user-data-ran
ExecStart=/boot-data/user-data
StandardOutput=journal+console
EOF
cat > $units/agent-console.service <<'EOF'
[Service]
ExecStart=/bin/sh -c 'exec journalctl -f -n all -o cat -u synkti > /dev/console'
EOF
for unit in user-data agent-console; do ln -sf "../$unit.service" $units/multi-user.target.wants/; done

# Point all units, Docker, and the AWS CLI at the emulator.
{ echo '[Manager]'; for name in $variables; do eval "echo \"DefaultEnvironment=$name=\$$name\""; done; } \
  > /etc/systemd/system.conf.d/rehearsal.conf
echo "{\"bridge\": \"node$0\", \"iptables\": false, \"registry-mirrors\": [\"http://$mirror\"], \"insecure-registries\": [$REGISTRIES]}" \
  > /etc/docker/daemon.json
[ -z "$REGISTRY_HOSTS" ] || echo "127.0.0.1 $REGISTRY_HOSTS" >> /etc/hosts
# Versions of the AWS CLI before 2.13 ignore AWS_ENDPOINT_URL. Debian's 2.9 also needs a slash after the metadata service.
aws=$(readlink -f "$(command -v aws)" || true)
if [ "$aws" = /usr/local/bin/aws ]; then mv "$aws" /usr/local/bin/aws-cli; aws=/usr/local/bin/aws-cli; fi
if [ -n "$aws" ]; then
  rm -f /usr/local/bin/aws
  printf '#!/bin/sh\nAWS_EC2_METADATA_SERVICE_ENDPOINT=%s/ exec %s --endpoint-url "$AWS_ENDPOINT_URL" "$@"\n' \
    "${AWS_EC2_METADATA_SERVICE_ENDPOINT%/}" "$aws" > /usr/local/bin/aws
  chmod 755 /usr/local/bin/aws
fi

# systemd needs a hierarchy of cgroups v2 that it may change.
mount -o remount,rw /sys; umount -l /sys/fs/cgroup; mkdir -p /run/cgroup; mount -t cgroup2 none /run/cgroup
mkdir -p "/run/cgroup/node$0"; echo 1 > "/run/cgroup/node$0/cgroup.procs"
exec unshare --cgroup sh -c 'umount /run/cgroup; mount -t cgroup2 none /sys/fs/cgroup; mount --make-rshared /
  for init in /lib/systemd/systemd /sbin/init; do [ -x $init ] && exec $init --unit=multi-user.target --show-status=no; done'
