# export the keys of OSDs
set -e
umask 077
mkdir -p @folder@
while [ $# -gt 0 ]; do
	@ceph@ config-key get "$1" -o "$2" </dev/null
	[ -s "$2" ]
	shift 2
done
