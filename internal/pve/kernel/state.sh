printf 'cmdline %s\n' "$(cat /proc/cmdline)"
echo "boot $(cat /proc/sys/kernel/random/boot_id)"
grep '^MemTotal:' /proc/meminfo
if [ -s /etc/kernel/proxmox-boot-uuids ]; then echo esp; fi
if [ -f /boot/grub/grub.cfg ]; then echo menu; fi
if [ -e @FallbackNote@ ] || [ -s /etc/kernel/next-boot-pin ]; then echo once; fi
if [ -e @StayNote@ ]; then sed -n 's/^kernels /stay /p' @StayNote@; fi
if [ -s /etc/kernel/proxmox-boot-pin ]; then echo "pin $(head -n 1 /etc/kernel/proxmox-boot-pin)"; fi
for f in /boot/vmlinuz-*; do if [ -s "/boot/initrd.img-${f#*-}" ]; then echo "kernel ${f#*-}"; fi; done
echo "running $(uname -r)"
(for f in /etc/default/grub /etc/default/grub.d/*.cfg; do if [ -f "$f" ]; then . "$f" >/dev/null 2>&1; fi; done
printf 'grub %s\n' "$(printf '%s' "$GRUB_CMDLINE_LINUX $GRUB_CMDLINE_LINUX_DEFAULT" | tr '\n' ' ')")
for f in @noteFile@ /etc/default/grub /etc/default/grub.d/*.cfg /etc/kernel/cmdline /etc/modprobe.d/*.conf \
	/etc/modules /etc/modules-load.d/*.conf; do
	[ -f "$f" ] || continue
	if [ "$f" = /etc/modules-load.d/modules.conf ] && [ -L "$f" ]; then continue; fi
	echo "file $f"; sed 's/^/|/' "$f" || exit; echo
done
echo loaded $(ls /sys/module 2>/dev/null)
sed 's|.*/|builtin |' "/lib/modules/$(uname -r)/modules.builtin" 2>/dev/null
for m in zfs "$@" $(cat /etc/modprobe.d/*.conf 2>/dev/null | awk '$1 == "options" { print $2 }' | tr '-' _ | sort -u); do
	grep -asH '' "/sys/module/$m/parameters/"*
done
for m in $(awk '$1 == "blacklist" { print $2 }' @noteFile@ 2>/dev/null); do
	for h in $(ls "/sys/module/$m/holders" 2>/dev/null); do echo "holder:$m $h"; done
done
for m in "$@"; do echo "module $(modinfo -F name "$m" 2>/dev/null)"; done
for d in /sys/class/net/*; do
	if [ -L "$d/device/driver/module" ] && [ "$(cat "$d/operstate")" = up ]; then
		echo "driver ${d##*/} $(readlink "$d/device/driver/module")"
	fi
done
