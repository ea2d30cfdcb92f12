# try an apt source
# Standard input is the source, an empty line and its key. $1 is the name of its file, $2 the later path of the key.
d=$(mktemp -d) || exit
trap 'rm -rf "$d"' EXIT
# apt verifies signatures as the user _apt. The source may hold a login.
chmod 755 "$d" && mkdir -p "$d/all" "$d/own" "$d/lists/partial" && chmod 700 "$d/all" "$d/own" && cat >"$d/all/input" || exit
for f in /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do [ ! -f "$f" ] || cp "$f" "$d/all/" || exit; done
sed '/^$/,$d' "$d/all/input" >"$d/all/$1" && sed '1,/^$/d' "$d/all/input" >"$d/key.asc" && chmod 644 "$d/key.asc" &&
	sed "s|^Signed-By: $2\$|Signed-By: $d/key.asc|" "$d/all/$1" >"$d/own/$1" && rm "$d/all/input" || exit
update() { apt-get -q -o "Dir::State::Lists=$d/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= "$@" update >/dev/null; }

# Beside the other sources apt must be able to read it, and alone it must fetch all of it.
update -o "Dir::Etc::SourceParts=$d/all" --print-uris || exit
update -o "Dir::Etc::SourceParts=$d/own" -o Dir::Etc::SourceList=/dev/null --error-on=any 2>"$d/said" &&
	! grep -q '^W: Skipping acquire' "$d/said" && exit
cat "$d/said" >&2
exit 1
