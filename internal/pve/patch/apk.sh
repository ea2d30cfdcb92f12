# Alpine. See machine.sh.
apk_packages() { grep -E '^[PVf]:' /lib/apk/db/installed; }

apk_lists() { stat -c %Y /var/cache/apk/APKINDEX.* /etc/apk/cache/APKINDEX.*; }

# apk would refresh lists that are older than four hours.
apk_cached() { apk --no-progress --cache-max-age 5000000 "$@"; }

apk_pending() {
  attempt plan apk_cached upgrade --simulate
  section upgradable
  # This command would fetch a missing list.
  apk_cached --no-network version -l '<' 2>/dev/null
  section world
  cat /etc/apk/world
}

apk_sizes() {
  section old-sizes
  sed -n 's/^I://p' /lib/apk/db/installed
}

# Some releases of apk 2 exit with 0 if a repository is missing, and 2.14.12 keeps lists that are younger than four hours.
apk_refresh() {
  said=$(apk --no-progress --force-refresh update 2>&1)
  code=$?
  echo "$said"
  [ $code = 0 ] && ! echo "$said" | grep -qE '^(WARNING|ERROR): '
}

# apk installs while it downloads. A trial shows that each archive is available.
apk_download() {
  names=$(apk_cached upgrade --simulate | sed -nE 's/^\([ 0-9/]*\) (Upgrading|Installing) ([^ @]*).*/\2/p')
  # shellcheck disable=SC2086 # names of packages have no spaces
  [ -z "$names" ] || apk_cached fetch --quiet --stdout $names >/dev/null
}

# The repair comes last. It reinstalls the broken version, and apk 2 removes a package whose archive has left the repository.
apk_install() {
  broken=$(grep '^f:.*[fs]' /lib/apk/db/installed)
  apk_cached upgrade || { [ -n "$broken" ] && apk_cached fix; }
}

# apk keeps archives only in a cache that the admin has set up.
apk_clean() { :; }
