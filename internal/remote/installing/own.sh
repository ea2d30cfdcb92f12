# Patching's installation also counts between two calls of the package manager.
for file in $(grep -ls '^sh$' /proc/[0-9]*/comm); do
	tr '\000' ' ' <"${file%/*}/cmdline" | grep -qE 'sh /run/pxrun-upgrade[.]sh (install|repair) $' && echo @patching@
done 2>/dev/null
(
@table@
)
echo @complete@
