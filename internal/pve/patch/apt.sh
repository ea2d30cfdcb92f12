# Debian and Ubuntu. See machine.sh.
apt_archives=/var/cache/apt/archives
# The archives that were there before pxrun's download.
apt_foreign=/var/cache/pxrun-upgrade

apt_packages() { dpkg-query -W -f '${Package} ${Architecture} ${Version} ${Status}\n'; }

apt_lists() {
  set -- /var/lib/apt/lists/*Packages*
  [ ! -e "$1" ] || stat -c %Y /var/lib/apt/lists /var/lib/apt/periodic/update-success-stamp
}

# Without its cache, apt needs some seconds more.
apt_read() {
  program=$1
  shift
  [ -z "${read_only-}" ] || set -- -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= "$@"
  "$program" -o Debug::NoLocking=1 -o Dir::Log::Planner= "$@"
}

apt_simulate() { apt_read apt-get -q -s --with-new-pkgs "$@" upgrade; }

# The default solver of apt 3.1 and later takes no notice of --ignore-hold.
apt_without_holds() { apt_simulate --ignore-hold -o APT::Solver=internal "$@"; }

apt_pending() {
  plan=$(attempt plan apt_simulate)
  echo "$plan"
  case $plan in *" and 0 not upgraded"*) return ;; esac
  attempt plan-all apt_without_holds -o APT::Get::Always-Include-Phased-Updates=true
  attempt plan-unheld apt_without_holds
  section upgradable
  apt_read apt list --upgradable 2>/dev/null
}

# shellcheck disable=SC2086 # names of packages have no spaces
apt_sizes() {
  names=$(echo "${plan-}" | sed -n 's/^Inst \([^ ]*\) .*/\1/p')
  [ -n "$names" ] || return 0
  section new-sizes
  apt_read apt-cache show --no-all-versions $names 2>/dev/null | grep -E '^(Package: |Architecture: |Installed-Size: |$)'
  section old-sizes
  dpkg-query -W -f '${Package}:${Architecture} ${Installed-Size}\n' $names 2>/dev/null
  section initramfs-builders
  grep -ls update-initramfs /var/lib/dpkg/info/*.triggers /var/lib/dpkg/info/*.postinst
}

# A failed refresh also changes the date of the folder, and one without news does not.
apt_refresh() {
  before=$(stat -c %Y /var/lib/apt/lists)
  if apt-get -q -o APT::Update::Error-Mode=any update; then
    touch /var/lib/apt/lists
  else
    touch -d "@$before" /var/lib/apt/lists
    return 100
  fi
}

apt_change() {
  [ -e $apt_foreign ] || ls $apt_archives >$apt_foreign 2>/dev/null
  apt-get -q -y -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

apt_is_interrupted() { [ -n "$(ls /var/lib/dpkg/updates 2>/dev/null)" ] || apt_packages | grep -qE ' (half-[a-z]*|unpacked|triggers-[a-z]*)$'; }

# apt refuses even a download after an interrupted dpkg. The repair runs the packages' scripts, so it waits for the snapshot.
apt_download() { apt_is_interrupted || apt_change --with-new-pkgs --download-only upgrade; }

apt_repair() {
  ! apt_is_interrupted || dpkg --force-confdef --force-confold --configure -a
  ! apt_is_interrupted || apt_change --fix-broken --no-remove install
}

apt_install() {
  apt_repair
  apt_change --with-new-pkgs upgrade
}

apt_clean() {
  [ -e $apt_foreign ] || return 0
  for file in "$apt_archives"/*.deb "$apt_archives"/partial/*.deb; do
    [ ! -e "$file" ] || grep -qxF -- "${file##*/}" $apt_foreign || rm -f "$file"
  done
  rm -f $apt_foreign
}
