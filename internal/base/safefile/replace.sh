mounted() {
	! unmounted "$1" || { echo "$bare is not mounted, so nothing is written below it: mount it first" >&2; return 1; }
}
settle() {
	sync -- "$1/" 2>/dev/null || if [ -r "$1/" ]; then sync -f -- "$1/"; else sync; fi || return
	case $1/ in /etc/pve/*) set -- /var/lib/pve-cluster/config.db-wal; [ ! -r "$1" ] || sync -- "$1" ;; esac
}
inherit() {
	if [ -n "${3-}" ] || ! { [ -O "$1" ] && [ -G "$1" ] && [ -O "$2" ] && [ -G "$2" ]; }; then
		set -- "$1" "$2" "${3:-:}" "$(stat -L -c %u:%g -- "$1")"
		user=${3%:*} group=${3#*:}
		chown -- "${user:-${4%:*}}:${group:-${4#*:}}" "$2" || return
	fi
	cp --attributes-only --preserve=mode,xattr -- "$1" "$2" && return
	[ "$(id -u)" != 0 ] && cp --attributes-only --preserve=mode -- "$1" "$2" && return # only root may set some attributes
	! cp --version >/dev/null 2>&1 && chmod "$(stat -L -c %a -- "$1")" "$2" # BusyBox cannot copy more than the mode
}
replace() (
	file=$1 size=${2-} mode=${3-} owner=${4-} like=${5:-$1} temp=
	LC_ALL=C # each of the programs below would load a locale
	mounted "${file%/*}" || exit
	if [ -d "$file" ]; then echo "$file is a directory" >&2; exit 1; fi
	trap '[ -z "$temp" ] || rm -rf -- "$temp"' EXIT
	trap 'exit 1' HUP INT TERM PIPE
	case $real/ in /etc/pve/*) like= mode= owner= ;; esac
	if [ -f "$like" ] || [ -n "$mode$owner" ]; then
		temp=$(mktemp -d "$real/.pxrun.XXXXXXXX") && new=$temp/new || exit
	else
		temp=$(mktemp -u "$real/.pxrun.XXXXXXXX") && new=$temp || exit
	fi
	# install drops what the folder's default ACL gives. It fails where there are no modes, and then no ACLs either.
	if [ -f "$like" ]; then install -m 600 /dev/null "$new" 2>/dev/null || :; fi
	cat >"$new" || exit
	if [ -n "$size" ]; then
		n=$(wc -c <"$new")
		[ "$n" -eq "$size" ] || { echo "only $n of $size bytes arrived" >&2; exit 1; }
	fi
	if [ -f "$like" ]; then
		inherit "$like" "$new" "$owner" || exit
		mode=${mode%%new=*}
	elif [ -n "$owner" ]; then
		chown -- "${owner%:}" "$new" || exit
	fi
	[ -z "$mode" ] || chmod -- "${mode#new=}" "$new" || exit
	sync -- "$new" && mv -fT -- "$new" "$file" || exit
	[ "$new" = "$temp" ] || rmdir -- "$temp" || exit
	temp=
	settle "$real"
)
rewrite() (
	file=$(readlink -m -- "$1") && shift && text=$("$@" && echo .) || exit
	printf %s "${text%.}" | replace "$file"
)
