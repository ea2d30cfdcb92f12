# Checks a prepared file, unpacks it, and moves it into place. It follows imageHead.
part=$dir/$1 want=$2 how=$3 unpacker=$4 pin=$5 origin=$6
if [ -n "$pin" ]; then
	got=$(sum sha256 "$part") want=$got
	[ ! -s "$pin" ] || want=$(cut -d' ' -f1 "$pin")
	[ "$got" = "$want" ] || fail "$origin has changed: it is $got, and the first download was $want." \
		"If you trust the new file, set checksum to its digest, or remove $pin"
elif [ "$how" = upload ]; then
	got=$(sum "$want" "$part")
	[ "$got" = "$want" ] || fail "the source has the checksum $got, not $want"
fi
if [ -n "$unpacker" ]; then
	"$unpacker" -dc <"$part" >"$part.$$"
	part=$part.$$
fi
case $file:$(head -c 3 "$part" | tr -cd A-Z) in
*.qcow2:QFI) ;;
*.qcow2:*) fail "it is not a qcow2 image: set name with the ending of its format, such as .raw" ;;
*.raw:QFI) fail "it is a qcow2 image: set name with the ending .qcow2" ;;
esac
[ -z "$pin" ] || [ -s "$pin" ] || echo "$want $origin" >"$pin"
[ ! -f "$file" ] || inherit "$file" "$part"
sync "$part"
rm -f -- "$stamp"
mv -fT -- "$part" "$file"
echo "$want $(stat -c '%s %Y' "$file")" >"$stamp"
tidy
sync "$stamp"
settle "$dir"
