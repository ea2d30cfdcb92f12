#!/bin/sh
# Leaves the files of a second kernel in files: Debian's build for clouds, whose name sorts after that of the first.
# Its image is not in /boot yet. Beside it lies an initramfs for each way to boot. $2 is the result of root.sh.
set -eu
mkdir root
tar -xf "$2/root.tar" --numeric-owner --xattrs -C root
cp /etc/resolv.conf /etc/hosts root/etc
mount -t proc proc root/proc
chroot root sh -eu <<'INSIDE'
cd /tmp
apt-get update
apt-get download "$(apt-cache depends linux-image-cloud-amd64 | awk '$1 == "Depends:" { print $2; exit }')"
dpkg-deb -x linux-image-*.deb kernel
version=$(ls kernel/usr/lib/modules)
modules=/usr/lib/modules/$version
mv kernel/boot/* /boot
mv "kernel$modules" "$modules"
depmod "$version"
modprobe -S "$version" -aD virtio_pci virtio_blk virtio_net virtio_rng ext4 vfat nls_cp437 nls_ascii efivarfs bridge |
	awk '$1 == "insmod" { print $2 }' | sort -u | xargs unxz
find "$modules" -name '*.ko.xz' -delete
find "$modules" -type d -empty -delete
depmod "$version"

out=/files/opt/second
mkdir -p $out /files/usr/lib/modules
echo "$version" >$out/version
cp "/boot/vmlinuz-$version" $out/vmlinuz
mkinitramfs -o $out/good "$version"
cp -r "$modules" /files/usr/lib/modules

# An archive to be put before the good one. Its script runs before any driver is loaded.
flaw() {
	mkdir -p "$1/conf/conf.d"
	echo "$2" >"$1/conf/conf.d/flaw"
	(cd "$1" && find conf | cpio -o -H newc) >"$out/$1.cpio"
}
flaw none :
flaw panic 'echo c >/proc/sysrq-trigger'
flaw no-root ": >$modules/kernel/drivers/block/virtio_blk.ko"
flaw hang 'echo the kernel hangs; halt'
INSIDE
umount root/proc
mv root/files .
rm -rf --one-file-system root
