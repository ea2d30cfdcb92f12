info=/var/lib/dpkg/info
packaged=$(grep -hsE '/(proxmoxlib|pvemanagerlib|ext-all)[.]js$' \
	$info/proxmox-widget-toolkit.md5sums $info/pve-manager.md5sums $info/libjs-extjs.md5sums)
set -- $(md5sum /usr/share/javascript/proxmox-widget-toolkit/proxmoxlib.js /usr/share/pve-manager/js/pvemanagerlib.js \
	/usr/share/javascript/extjs/ext-all.js 2>/dev/null)
while [ $# -ge 2 ]; do
	case $packaged in
	*"$1 "*) ;;
	*) printf '%s%s\n' '@marker@' "$2"; cat "$2" ;;
	esac
	shift 2
done
