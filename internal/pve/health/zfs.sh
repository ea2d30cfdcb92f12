command -v zpool >/dev/null || exit 0
set -- zpool status -p
out=$({ @alone@; } 2>&1)
rc=$?
case $out in "no pools available"|*"ZFS modules"*|"/dev/zfs and"*) exit 0;; esac
printf '%s\n' "$out"
[ $rc = 0 ] || exit $rc
echo "@list_mark@"
zpool list -Hpo name,capacity
