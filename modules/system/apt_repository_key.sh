d=$(mktemp -d) || exit
trap 'rm -rf "$d"' EXIT
chmod 755 "$d" && mkdir -m 700 "$d/in" "$d/gpg" || exit
chown _apt "$d/in" 2>/dev/null # or else apt downloads as root
/usr/lib/apt/apt-helper -qq download-file "$1" "$d/in/key" >&2 && cat "$d/in/key" >"$d/key" || exit
if [ -n "$2" ]; then
	gpg --homedir "$d/gpg" --batch -q --dearmor <"$d/key" >"$d/gpg/pubring.gpg"
	gpg --homedir "$d/gpg" --batch -q --export "$2" >"$d/key"
	[ -s "$d/key" ] || { echo "it has no key with the fingerprint $2" >&2; exit 1; }
fi
base64 <"$d/key"
