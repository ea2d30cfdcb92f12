# restore the sources of bookworm
set -e
backup=@SourcesBackup@
[ -e @switchedFile@ ] || exit 0
case $(systemctl show -p SubState --value @unit@) in
running | start) echo "the upgrade is still running" >&2; exit 1 ;;
esac
now=$(@listPackages@)
if printf '%s\n' "$now" | grep -qvxFf @switchedFile@; then
	echo @caveat@
	exit 0
fi
cd /etc/apt
cp -Rp "$backup"/sources.list* .
for f in sources.list.d/*.sources; do
	[ -e "$backup/$f" ] || rm -f "$f"
done
rm -f @liveLists@/*_@newSuite@*
touch -c -d @0 @liveLists@
sync -f /etc/apt
rm @switchedFile@
rm -rf "$backup"
