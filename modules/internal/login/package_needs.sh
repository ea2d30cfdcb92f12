# find the packages that a login needs
shell=$(getent passwd "$1" | cut -d : -f 7)
set -- "$@" /usr/sbin/sshd "$shell" "$(readlink -m "$shell")"
[ "$1" = root ] || set -- "$@" /usr/bin/sudo
grep -q "^$1:" /etc/passwd || set -- "$@" /usr/sbin/sssd /usr/sbin/nslcd /usr/sbin/winbindd '/usr/lib/*/libnss_[slw][sdi]*'
for module in $(grep -E '^[a-z]+[[:space:]]+requi' /etc/pam.d/sshd | grep -oE 'pam_[a-z0-9_]+\.so'); do
	set -- "$@" "/usr/lib/*/security/$module"
done
for u in networking systemd-networkd NetworkManager openvswitch-switch; do
	if systemctl -q is-active $u; then set -- "$@" "$(systemctl show --value -p FragmentPath $u)"; fi
done
shift
for f; do shift; [ -z "$f" ] || set -- "$@" "$f" "${f#/usr}" "/usr$f"; done
dpkg-query -S "$@" 2>/dev/null
exit 0
