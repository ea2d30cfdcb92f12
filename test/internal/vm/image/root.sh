#!/bin/sh
# Leaves root.tar with the kernel installed. $2 and $3 are the results of kernel.sh and packages.sh.
set -eu
mkdir root
tar -xf "$3/root.tar" --numeric-owner --xattrs -C root
cp -r "$2/kernel.deb" "$2/zfs" root/tmp
mount -t proc proc root/proc
chroot root sh -eu <<'INSIDE'
dpkg-deb -x /tmp/kernel.deb /tmp/kernel
version=$(ls /tmp/kernel/usr/lib/modules)
mv /tmp/kernel/boot/* /boot
mkdir -p /usr/lib/modules
mv "/tmp/kernel/usr/lib/modules/$version" /usr/lib/modules
cd "/usr/lib/modules/$version"
mv /tmp/zfs updates

# Emulation is slow. So there are few modules, none is compressed, and the initramfs has only what finds the root.
rm -r kernel/sound kernel/net/wireless kernel/net/mac80211
for folder in kernel/drivers/*/ kernel/drivers/net/*/ kernel/drivers/scsi/*/; do
	case $(basename "$folder") in
	block | bonding | device_handler | dax | firmware | infiniband | iommu | md | net | scsi | vfio | virtio | watchdog) ;;
	*) rm -rf "$folder" ;;
	esac
done
find . -name '*.ko.xz' -exec unxz {} +
depmod "$version"
printf 'MODULES=list\nCOMPRESSLEVEL=1\nRESUME=none\nFSTYPE=ext4\n' >/etc/initramfs-tools/conf.d/small
printf 'virtio_pci\nvirtio_blk\next4\n' >>/etc/initramfs-tools/modules
cd /usr/share/initramfs-tools
find hooks scripts/*/ -type f ! -name udev ! -name kmod ! -name klibc-utils -delete
update-initramfs -c -k "$version"
rm -rf /tmp/*
INSIDE
umount root/proc
tar -cf root.tar --numeric-owner --xattrs -C root .
rm -rf --one-file-system root
