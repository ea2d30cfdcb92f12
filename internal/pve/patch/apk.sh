# Alpine. See machine.sh.
apk_packages() { grep -E '^[PVf]:' /lib/apk/db/installed; }

apk_lists() {
  section lists
  stat -c %Y /var/cache/apk/APKINDEX.* /etc/apk/cache/APKINDEX.* 2>/dev/null
}

# apk would refresh lists that are older than four hours.
apk_cached() { apk --no-progress --cache-max-age 5000000 "$@"; }

apk_pending() {
  attempt plan apk_cached upgrade --simulate
  section upgradable
  apk_cached version -l '<' 2>/dev/null
  section world
  cat /etc/apk/world
}

# apk 2 exits with 0 if a repository is missing.
apk_refresh() {
  said=$(apk --no-progress update 2>&1)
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

apk_install() {
  ! grep -q '^f:' /lib/apk/db/installed || apk_cached fix
  apk_cached upgrade
}

# apk keeps archives only in a cache that the admin has set up.
apk_clean() { :; }
