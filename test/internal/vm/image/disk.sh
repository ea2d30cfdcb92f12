#!/bin/sh
# Leaves the configured system in system.raw, and what SSH needs to log in. $2 is the result of root.sh.
set -eu
mkdir root
tar -xf "$2/root.tar" --numeric-owner --xattrs -C root
ssh-keygen -q -t ed25519 -N '' -C controller -f key
install -D -m 600 key.pub root/root/.ssh/authorized_keys
echo "* $(cat root/etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
mount -t proc proc root/proc
chroot root sh -eu <<'INSIDE'
echo pve1 >/etc/hostname
printf '127.0.0.1 localhost\n192.0.2.11 pve1.example.com pve1\n' >/etc/hosts
: >/etc/resolv.conf
systemd-id128 new >/etc/machine-id
echo '/dev/vda2 / ext4 defaults 0 0' >/etc/fstab
echo zfs >/etc/modules-load.d/zfs.conf
printf 'UsePAM no\nHostKey /etc/ssh/ssh_host_ed25519_key\n' >/etc/ssh/sshd_config.d/fast.conf

number=0
for card in nic0 nic1 nic2 nic3 nic4 nas0 far3 far4; do
	printf '[Match]\nPermanentMACAddress=52:54:00:00:00:0%s\n[Link]\nName=%s\n' $number $card \
		>/etc/systemd/network/10-$card.link
	number=$((number + 1))
done
printf '[Match]\nOriginalName=*\n[Link]\nMACAddressPolicy=none\n' >/etc/systemd/network/98-virtual.link
python3 -m compileall -q /usr/share/ifupdown2
mkdir -p /etc/network/ifupdown2/policy.d
echo '{"bridge": {"module_globals": {"bridge_set_static_mac_from_port": "yes"}}}' \
	>/etc/network/ifupdown2/policy.d/mac.json
cat >/etc/network/interfaces <<END
auto lo
iface lo inet loopback

iface nic0 inet manual

auto vmbr0
iface vmbr0 inet static
	address 192.0.2.11/24
	gateway 192.0.2.1
	bridge-ports nic0
	bridge-stp off
	bridge-fd 0
END
cat >/etc/systemd/system/nas.service <<END
[Unit]
Description=The network namespace of the node's neighbour
DefaultDependencies=no
Wants=systemd-udev-settle.service
After=systemd-udev-settle.service
Before=networking.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip netns add nas
ExecStart=sh -c 'printf "link set %%s netns nas\\\\n" nas0 far3 far4 | ip -b -'
ExecStart=sh -c 'printf "link set %%s up\\\\n" lo nas0 | ip -n nas -b -'
ExecStart=sh -c 'printf "addr add 192.0.2.%%s/24 dev nas0\\\\n" 9 10 | ip -n nas -b -'
[Install]
WantedBy=multi-user.target
END

# Scripts enable what they need.
cd /etc/systemd/system
find ./*.wants -type l ! -name 'zfs*' ! -name 'lvm2*' ! -name 'dm-event*' ! -name remote-fs.target -delete
systemctl enable nas networking ssh
systemctl set-default multi-user.target

# A boot does only what concerns storage and network. That halves its time.
systemctl mask getty.target ldconfig modprobe@ dev-hugepages.mount dev-mqueue.mount sys-kernel-debug.mount \
	sys-kernel-tracing.mount
for name in hwdb-update journal-catalog-update journal-flush binfmt logind user-sessions update-done sysusers \
	random-seed boot-random-seed udev-load-credentials tmpfiles-setup-dev; do
	ln -s /dev/null systemd-$name.service
done
amend() { mkdir -p "$1.service.d" && cat >"$1.service.d/image.conf"; }
amend systemd-udev-trigger <<END
[Service]
ExecStart=
ExecStart=udevadm trigger -c add -s virtio -s block -s net -s scsi -s misc
END
amend networking <<END
[Unit]
Before=ssh.service
[Service]
ExecStartPre=mkdir -p /run/network
ExecStart=
ExecStart=ifup -a
ExecStop=
END
rm -f /etc/network/if-*.d/bridge /etc/network/if-*.d/ethtool /usr/lib/udev/hwdb.bin
(cd /usr/lib/udev/rules.d && rm -f ./*-network-interface.rules ./*-sg3_*)
sed -i '/systemd-sysctl/d' /usr/lib/udev/rules.d/99-systemd.rules
mkdir -p /etc/systemd/system-generators
for name in gpt-auto ssh sysv getty hibernate-resume tpm2 debug run system-update rc-local; do
	ln -s /dev/null /etc/systemd/system-generators/systemd-$name-generator
done

# With random addresses, QEMU would translate a program anew each time that it starts.
arguments='console=ttyS0 norandmaps mitigations=off init_on_alloc=0 lsm=capability audit=0 no_timer_check'
arguments="$arguments cryptomgr.notests udev.children_max=3 SYSTEMD_SECCOMP=0"
cat >/etc/default/grub <<END
GRUB_DEFAULT=0
GRUB_TIMEOUT=0
GRUB_TERMINAL=console
GRUB_CMDLINE_LINUX_DEFAULT="quiet"
GRUB_CMDLINE_LINUX="$arguments"
END
mkdir -p /boot/grub
cp -r /usr/lib/grub/x86_64-efi /boot/grub
# This menu serves until the machine has run update-grub.
printf 'linux %s root=/dev/vda2 ro %s quiet\ninitrd %s\nboot\n' /boot/vmlinuz-* "$arguments" /boot/initrd.img-* \
	>/boot/grub/grub.cfg
grub-mkimage -O x86_64-efi -p '(,gpt2)/boot/grub' -o /BOOTX64.EFI part_gpt ext2 fat
INSIDE
umount root/proc

truncate -s 4G system.raw
printf 'label: gpt\nstart=1MiB,size=255MiB,type=uefi\nstart=256MiB,type=linux\n' | sfdisk -q system.raw
mformat -i system.raw@@1M -F -T $((255 * 2048)) -N 3C2A91F4 ::
mmd -i system.raw@@1M EFI EFI/BOOT
mcopy -i system.raw@@1M root/BOOTX64.EFI ::EFI/BOOT
rm root/BOOTX64.EFI
mke2fs -q -F -t ext4 -d root -E offset=$((256 << 20)),nodiscard,lazy_itable_init=0 system.raw 3800M
rm -rf --one-file-system root
