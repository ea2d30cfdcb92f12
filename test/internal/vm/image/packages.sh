#!/bin/sh
# Leaves Debian in root.tar, without a kernel. $1 is a mirror of Debian.
set -eu
TMPDIR=$PWD mmdebstrap --mode=root --variant=minbase --components=main,contrib --dpkgopt=force-unsafe-io \
	--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--include='systemd-sysv udev dbus kmod procps psmisc lsof file perl libjson-perl openssh-server curl sudo acl attr' \
	--include='initramfs-tools zstd xz-utils grub-efi-amd64 systemd-boot-efi systemd-boot-tools efibootmgr pciutils' \
	--include='zfsutils-linux zfs-zed lvm2 thin-provisioning-tools mdadm e2fsprogs xfsprogs dosfstools' \
	--include='fdisk gdisk parted smartmontools nfs-common nfs-kernel-server open-iscsi tgt multipath-tools' \
	--include='ifupdown2 iproute2 ethtool bridge-utils iputils-ping iputils-arping nftables' \
	trixie root.tar "$1"
