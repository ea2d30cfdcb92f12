# The steps that follow work in the current directory, so a link that replaces a directory cannot redirect them.
LC_ALL=C stage=
trap '[ -z "$stage" ] || rm -rf -- "$stage"' EXIT
trap 'exit 1' HUP INT TERM PIPE
fail() { printf '%s\n' "$1" >&2; exit 1; }
top=$(readlink -m -- "${1%/*}/") || exit
top=${top%/}/${1##*/}
# visit returns 1 for a directory that is gone: another host may have removed it from a share.
visit() {
	cd -P -- "$top$1" 2>/dev/null || { [ -e "$top$1" ] || return 1; fail "cannot enter $top$1"; }
	[ "$PWD" = "$top$1" ] || fail "$top$1 now leads through a link"
}
write_in() {
	visit "$1" || fail "$top$1 does not exist"
	mounted "$PWD" || exit
}
remove_files() { rm -f -- "$@" || exit; }
remove_directories() {
	complaint=$(rmdir -- "$@" 2>&1) || for name; do [ ! -e "$name" ] || fail "$PWD: $complaint"; done
}
# The other steps use $new_owner and $new_mode, which may be empty.
set_permissions() {
	[ -z "$new_owner" ] || chown -h -- "$new_owner" "$@" || exit
	[ -n "$new_mode" ] || return 0
	for name; do [ ! -L "$name" ] || fail "$PWD/$name has become a link"; done
	chmod "0$new_mode" "$@" || exit
}
make_directories() {
	mkdir -p -- "$@" || exit
	set_permissions "$@"
}
# make_links takes pairs of a name and a target.
make_links() {
	while [ $# -gt 0 ]; do
		ln -sT -- "$2" "$1" || [ -L "$1" ] || exit
		set_permissions "$1"
		shift 2
	done
}
# write_files takes names. For each, standard input has a line with the size, the content, and a line with a dot.
write_files() {
	stage=$(mktemp -d "$PWD/.pxrun.XXXXXXXX") && cd "$stage" || exit
	for name; do
		[ ! -L "../$name" ] || fail "${stage%/*}/$name has become a link"
		if [ -f "../$name" ]; then install -m 600 /dev/null "$name" 2>/dev/null || :; fi
		read -r size && head -c "$size" >"$name" && read -r end && [ "$end" = . ] || fail "$name was not written completely"
		[ ! -f "../$name" ] || inherit "../$name" "$name" || exit
	done
	set_permissions "$@"
	sync -- "$@" && mv -f -- "$@" .. && cd .. && rmdir -- "$stage" || exit
	stage=
}
