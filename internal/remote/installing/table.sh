# look for package installations
cd /proc 2>/dev/null || exit 0
found=$(grep -lE '^(ssh|@managers@)$' [0-9]*/comm 2>/dev/null)
[ -n "$found" ] || exit 0
cat [0-9]*/stat 2>/dev/null | cut -c 1-120
for file in $found $(grep -l '^sh$' [0-9]*/comm 2>/dev/null); do
	printf 'args %s ' "${file%/*}"
	tr '\000\n' '  ' <"${file%/*}/cmdline"
	echo
done 2>/dev/null
