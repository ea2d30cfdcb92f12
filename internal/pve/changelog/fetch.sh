# shellcheck shell=sh
way=$1 what=$2 file=$3 bytes=$4
extract() {
	dpkg-deb --fsys-tarfile "$1" | tar -xOf - --wildcards --occurrence=1 "*usr/share/doc/*/$file" | head -c "$bytes"
}
if [ "$way" = archive ]; then
	extract "$what"
	exit
fi
# apt fetches only into files, and leaves them behind when it is killed.
folder=$(mktemp -d) || exit
trap 'cd /; rm -rf "$folder"' EXIT
trap 'trap "" TERM PIPE; exit 1' HUP INT PIPE TERM
cd "$folder" || exit
chown _apt . 2>/dev/null
export TMPDIR="$folder"
apt-get "$way" -qq -o Acquire::Retries=0 -- "$what" | head -c "$bytes" &
wait # unlike a command in the foreground, this gives way to a trap
for archive in ./*.deb; do
	[ ! -f "$archive" ] || extract "$archive"
done
