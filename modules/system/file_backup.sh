place_copy() {
	beside=$real/${1##*/}.pxrun~ copy= away=/var/backups/pxrun/files
	[ -O /var ] || away=$HOME/.local/state/pxrun/files
	# Some folders are read whole, so that a copy in them would be in effect. The readers of the first kind skip its name.
	case $real in
	*/sudoers.d | */cron.d | */logrotate.d | */profile.d | */rsyslog.d | */limits.d | */grub.d | /etc/apt/*.d) ;;
	*/sysctl.d | */modprobe.d | */modules-load.d | */tmpfiles.d | /etc/udev/*.d | /etc/systemd/*.d | /etc/ssh/*_config.d) ;;
	*.d | *.d/* | *-enabled | /etc/network/*) copy=$away$beside ;;
	esac
	set -f
	for pattern in $(set +f; sed -nE 's,^\s*(source|[Ii]nclude)\s+,,p' /etc/network/interfaces /etc/network/interfaces.d/* \
		/etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf 2>/dev/null); do
		case $pattern in /*) ;; */*) pattern=/etc/*/$pattern ;; *) continue ;; esac
		for name in "$beside" "$1.pxrun~"; do
			case $name in $pattern) copy=$away$beside ;; esac
		done
	done
	set +f
}
