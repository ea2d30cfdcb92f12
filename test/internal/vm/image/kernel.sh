#!/bin/sh
# Leaves Debian's kernel package in this folder, and the modules of ZFS for it. $1 is a mirror of Debian.
set -eu
mmdebstrap --mode=root --variant=apt --components=main,contrib --dpkgopt=force-unsafe-io --skip=cleanup/apt \
	--include=linux-headers-amd64,dkms \
	--customize-hook='rm -f "$1"/usr/src/linux-headers-*/vmlinux' \
	--customize-hook='KCFLAGS=-g0 chroot "$1" apt-get install -y --no-install-recommends zfs-dkms' \
	--customize-hook='chroot "$1" apt-get download "linux-image-$(ls "$1/usr/lib/modules")"' \
	trixie root "$1"
mv root/linux-image-*.deb kernel.deb
mv root/usr/lib/modules/*/updates/dkms zfs
rm -rf --one-file-system root
