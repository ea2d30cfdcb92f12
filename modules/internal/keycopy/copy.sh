# copy a key
set -e
umask 077
[ -d "$2" ] || mkdir "$2" || [ -d "$2" ]
[ -f "$1" ] || exit 0
part=$2/part.$(uname -n).$$
cat "$1" >"$part"
sum=$(sha256sum <"$part")
copy=$2/$(echo "$sum" | cut -c 1-16)-${1##*/}
mv -f "$part" "$copy"
case $2 in /etc/pve/*) ;; *) sync "$copy" "$2" ;; esac
echo "$copy"
