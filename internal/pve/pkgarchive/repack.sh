# keep the installed versions for a rollback
# Arguments: the record's folder, the bytes that must stay free, and the most that the archives may take.
# Each line of the file "wanted" is a package, its version, its archive and its installed size.
dir=$1 reserve=$2 budget=$3
work=$dir/work root=$dir/work/root
umask 022
cd / || exit 1

# leaves prints two lines for each path that has none below it: the path, and where a diversion has put it.
# The others become directories, even if they are links here, as /lib is.
leaves() {
	awk '/^\/\.$/ { next }
		/^\// { n++; path[n] = $0; at[n] = $0; sub(/\/[^\/]*$/, ""); parent[$0] = 1; next }
		/^(locally diverted|diverted by [^ ]*) to: / { at[n] = substr($0, index($0, "/")) }
		END { for (i = 1; i <= n; i++) if (!(path[i] in parent)) { print path[i]; print at[i] } }' "$work/list"
}

# copy_folders makes empty copies of some folders. Most need no other owner or mode than mkdir gives them.
copy_folders() {
	stat -c '%u:%g:%a %n' "$root/DEBIAN" "$@" >"$work/folders"
	read -r usual _ <"$work/folders"
	for path in "$@"; do
		shift
		set -- "$@" "$root$path"
	done
	mkdir -p "$@"
	while IFS= read -r line; do
		[ "${line%% *}" != "$usual" ] || continue
		copy_folder "${line#* }" "$root${line#* }"
	done <"$work/folders"
}

copy_folder() {
	[ -d "$2" ] || mkdir -p "$2"
	chown --reference="$1" "$2"
	chmod --reference="$1" "$2"
}

copy_files() {
	dpkg-query -L "$name" >"$work/list"
	leaves >"$work/leaves"
	while IFS= read -r path && IFS= read -r at; do
		if [ ! -L "$at" ] && [ ! -e "$at" ]; then
			continue
		elif [ ! -L "$at" ] && [ -d "$at" ]; then
			if [ "$at" = "$path" ]; then set -- "$@" "$path"; else copy_folder "$at" "$root$path"; fi
		elif [ "$at" != "$path" ]; then
			mkdir -p "$root${path%/*}"
			cp -a "$at" "$root$path"
		else
			printf '%s\n' "${path#/}"
		fi
	done <"$work/leaves" >"$work/plain"
	[ $# = 0 ] || copy_folders "$@"
	xargs -r -d '\n' cp -a --parents -t "$root" -- <"$work/plain"
}

copy_control() {
	dpkg-query -s "$name" >"$work/status"
	awk '/^[^ ]/ { own = /^(Status|Config-Version|Conffiles|Triggers-[A-Za-z]*):/ } !own' "$work/status" >"$root/DEBIAN/control"
	dpkg-query --control-path "$name" >"$work/scripts"
	while read -r path; do cp -p "$path" "$root/DEBIAN/${path##*.}"; done <"$work/scripts"
}

# note_conffiles prints those that are not as the package shipped them. dpkg must never take them for the package's.
note_conffiles() {
	dpkg-query -W -f '${Conffiles}\n' "$name" >"$work/conffiles"
	while read -r line; do
		path=${line% *} sum=${line##* }
		case $sum in
		'') continue ;;
		obsolete | remove-on-upgrade)
			path=${path% obsolete}
			rm -f "$root${path% *}"
			continue
			;;
		esac
		printf '%s\n' "$path" >>"$root/DEBIAN/conffiles"
		if [ -L "$root$path" ] || [ ! -f "$root$path" ]; then
			rm -rf "${root:?}$path"
			mkdir -p "$root${path%/*}"
			: >"$root$path"
			printf 'deleted %s\n' "$path"
		elif [ "$(md5sum <"$root$path")" != "$sum  -" ]; then
			printf 'edited %s\n' "$path"
		fi
	done <"$work/conffiles"
}

repack() {
	set -e
	mkdir -p "$root/DEBIAN"
	copy_files
	copy_control
	note_conffiles >"$dir/$file.local"
	TMPDIR=$work dpkg-deb --nocheck -Zgzip -z1 -b "$root" "$work/$file" >/dev/null
	if [ "$(dpkg-query -W -f '${Version}' "$name")" != "$version" ]; then
		echo "another version was installed meanwhile"
		exit 1
	fi
	mv "$work/$file" "$dir/$file"
	sync "$dir/$file" "$dir/$file.local"
	sha256sum "$dir/$file" "$dir/$file.local" >"$work/sum"
	sync "$work/sum"
	mv "$work/sum" "$dir/$file.sum"
}

[ ! -e "$work" ] || rm -rf "$work"
while read -r name version file size; do
	if [ ! -e "$dir/$file.sum" ] || ! sha256sum --status -c "$dir/$file.sum" 2>/dev/null; then
		if [ -e "$dir/$file" ] || [ -e "$dir/$file.sum" ]; then rm -f "$dir/$file" "$dir/$file.sum"; fi
		space=$(df -PB1 "$dir")
		{ read -r _; read -r _ _ _ free _; } <<EOF
$space
EOF
		# For a moment there are a copy of the files, dpkg-deb's temporary file, and the archive.
		if [ $((${free:-0} - 3 * size)) -lt "$reserve" ] || [ "$size" -gt "$budget" ]; then
			echo "failed $name not enough space"
			continue
		fi
		said=$(repack 2>&1 </dev/null)
		rm -rf "$work"
		if [ ! -s "$dir/$file.sum" ]; then
			echo "failed $name $(printf '%s\n' "$said" | tail -n 1)"
			continue
		fi
	fi
	budget=$((budget - $(stat -c %s "$dir/$file")))
done <"$dir/wanted"
echo complete >>"${dir%/*}/current"
