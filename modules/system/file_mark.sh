mark_of() {
	if [ -O /var ]; then own=/var/lib/pxrun/secret$1; else own=$HOME/.local/state/pxrun/secret$1; fi
	mark=$own
	case $1 in
	/etc/pve/*) mark=/etc/pve/priv/pxrun-secret${1#/etc/pve};;
	/mnt/pve/*) [ ! -O /etc/pve/priv ] || mark=/etc/pve/priv/pxrun-secret/mounts${1#/mnt/pve};;
	esac
}
