# lock_of CONFIG sets $id, and $lock to the file that Proxmox VE locks while it writes a guest's config.
lock_of() {
	id=${1##*/}
	id=${id%.conf}
	case $1 in
	*/lxc/*) lock=/run/lock/lxc/pve-config-$id.lock ;;
	*) lock=/var/lock/qemu-server/lock-$id.conf ;;
	esac
	mkdir -p "${lock%/*}"
}
