unit=$(systemctl is-enabled networking.service 2>/dev/null)
# Older versions of systemd report a missing unit only as an error.
[ -n "$unit" ] || case $(systemctl is-enabled networking.service 2>&1) in
	*"No such file"* | *"not found"*) ;;
	*) unit="error: no state" ;;
esac
echo "unit $unit"
[ "$unit" = enabled ] || for u in systemd-networkd NetworkManager; do
	if [ "$(systemctl is-enabled $u.service 2>/dev/null)" = enabled ]; then echo "manager $u"; fi
done
i=/etc/network/interfaces
if [ -f $i.new ] && ! cmp -s $i $i.new; then echo pending; fi
if edited @interfaceFiles@; then echo "edited network"; fi
if edited /var/lib/dpkg/info/grub-*.list; then echo "edited grub"; fi
if [ -e /lib/systemd/system/pve-sdn-commit.service ]; then echo commits; fi
echo "hostname $(hostname)"
awk 'NF && $1 !~ /^#/ { print "nextname", $1; exit }' /etc/hostname 2>/dev/null
case $(systemctl is-enabled ssh.service 2>/dev/null) in disabled|masked)
	if systemctl is-active -q ssh.service && ! systemctl is-enabled -q ssh.socket 2>/dev/null; then echo nossh; fi;;
esac
if edited /etc/ssh/sshd_config /etc/ssh/sshd_config.d/* && command -v sshd >/dev/null && ! o=$(sshd -t 2>&1); then
	printf '%s\n' "$o" | sed 's/^/sshd /'
fi
[ -f /etc/fstab ] || exit 0
while read -r device at kind options _ || [ -n "$device" ]; do
	case $kind in '' | swap) continue ;; esac
	fact=absent
	case ,$options, in *,noauto,* | *,nofail,* | *,_netdev,* | *,x-systemd.automount,*)
		[ "$at" = /boot/efi ] || continue
		fact=absent-optional;;
	esac
	device=$(printf %s "$device" | tr -d '"')
	case $device in
	UUID=*) p=/dev/disk/by-uuid/${device#*=};;
	LABEL=*|PARTUUID=*|PARTLABEL=*) p=;;
	/dev/*) p=$device;;
	*) continue;;
	esac
	[ -e "$p" ] || { [ "$p" != "$device" ] && findfs "$(printf %b "$device")" >/dev/null 2>&1; } ||
		printf '%s %s %s\n' "$fact" "$at" "$device"
done </etc/fstab
