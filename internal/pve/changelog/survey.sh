# look up the source packages of an update
# shellcheck shell=sh
stock=$1
shift
dpkg-query -W -f 'Has: ${db:Status-Status} ${Package} ${Version} ${source:Package} ${source:Version}\n'
printf 'Archive: %s\n' /var/cache/apt/archives/*.deb "$stock"/archives/*.deb
fields='^(Package|Source|Version|Size): '
records=$(apt-cache show "$@" | grep -E "$fields")
printf '%s\n' "$records"
if [ -d "$stock/lists" ] && [ "$(printf '%s\n' "$records" | grep -c '^Package: ')" -lt $# ]; then
	apt-cache -o "Dir::State::Lists=$stock/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= show "$@" |
		grep -E "$fields"
fi
apt-get changelog --print-uris -- "$@" | sed 's/^/Address: /'
