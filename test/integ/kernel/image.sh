#!/usr/bin/env bash
# Builds the machine image for run.ts into the folder $1: `kernel`, `initrd`, and the disk `root`. It needs root, and
# Debian's packages mmdebstrap and e2fsprogs.
set -euo pipefail
folder=$1 tree=$1/tree
mkdir -p "$folder"
packages=linux-image-6.12-cloud-amd64,systemd-sysv,udev,dbus,iproute2,iptables,xfsprogs,awscli,python3,unzip
# The settings of this computer say how apt reaches Debian.
mmdebstrap --variant=apt --include="$packages" --quiet --aptopt="$(apt-config dump Acquire)" \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt=force-unsafe-io bookworm "$tree" \
  'deb http://deb.debian.org/debian bookworm main' 'deb http://deb.debian.org/debian-security bookworm-security main'
mv "$tree"/boot/vmlinuz-* "$folder/kernel"
mv "$tree"/boot/initrd.img-* "$folder/initrd"
: > "$tree/etc/resolv.conf"
echo '127.0.0.1 localhost node' > "$tree/etc/hosts"
echo node > "$tree/etc/hostname"

# The agent's folder is on XFS, like the whole root volume of Amazon Linux.
cat > "$tree/etc/fstab" << 'EOF'
/dev/vdb /var/lib/synkti xfs x-systemd.makefs,x-systemd.device-timeout=20min
/dev/vdc /boot-data ext4 ro,x-systemd.device-timeout=20min
EOF
# This unit replaces cloud-init. The disk /boot-data has what is special to one node.
cat > "$tree/etc/systemd/system/user-data.service" << 'EOF'
[Service]
Type=oneshot
TimeoutSec=0
Environment=HOME=/root
ExecStart=/bin/sh -e /boot-data/start
StandardOutput=journal+console
EOF
ln -s ../user-data.service "$tree/etc/systemd/system/multi-user.target.wants/"
rm -r "$tree/etc/systemd/system/timers.target.wants"

mkfs.ext4 -q -d "$tree" "$folder/root" 3G
rm -r "$tree"
