# Ask modprobe what it will do. This script follows loader.sh, which defines show.
modprobe -c 2>/dev/null | grep -E '^(blacklist|install|options) ' | show modprobe
for f in /run/modprobe.d/*.conf /usr/local/lib/modprobe.d/*.conf /usr/lib/modprobe.d/*.conf; do
	if [ -f "$f" ] && [ ! -e "/etc/modprobe.d/${f##*/}" ]; then show "vendor $f" <"$f"; fi
done
cat /etc/initramfs-tools/modules 2>/dev/null | show initramfs
