
	set --
	for f in /run/qemu-server/[1-9]*.pid; do
		[ -r "$f" ] || [ ! -e "$f" ] || exit 1
		p=
		read -r p <"$f" || :
		[ -z "$p" ] || set -- "$@" "/proc/$p/cmdline"
	done 2>/dev/null
	complete=
	for m in $(grep -ahosE "/run/qemu-server/[0-9]{3,}[.]pid|@/var/lib/lxc/[0-9]{3,}/command\$|^Num " "$@" /proc/net/unix); do
		case $m in
		*.pid) m=${m%.pid}; echo "vm:${m##*/}";;
		*/command) m=${m%/command}; echo "ct:${m##*/}";;
		Num) complete=1;;
		esac
	done
	[ -n "$complete" ]
