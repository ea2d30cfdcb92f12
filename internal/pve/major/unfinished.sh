command -v dpkg-query >/dev/null || exit 0
for f in /var/lib/dpkg/updates/[0-9]*; do if [ -e "$f" ]; then echo interrupted; fi; break; done
{ dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n'; echo "exit $?"; } | grep -E '^(exit|half-|unpacked|triggers-|installed pve-manager )'
[ -e @backup@ ] || exit 0
echo "kernel $(uname -r) $(cat /proc/version)"
@pinned@
[ -e @switched@ ] || exit 0
echo switched
if @list_packages@ | grep -qvxFf @switched@; then echo begun; fi
