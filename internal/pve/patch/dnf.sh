# Fedora, Red Hat and its relatives, with dnf 4 or 5. See machine.sh.
dnf_packages() { rpm -qa --qf '%{NAME} %{ARCH} %{EVR}\n'; }

dnf_lists() {
  stat -c %Y /var/cache/dnf/*/repodata/repomd.xml /var/cache/libdnf5/*/repodata/repomd.xml | grep . && stat -c %Y /var/cache/pxrun-refreshed
}

# dnf cannot run without a folder for its logs.
dnf_read() {
  logs=$(mktemp -d /run/pxrun-dnf.XXXXXX) || return
  COLUMNS=400 dnf --cacheonly --setopt=logdir="$logs" '--setopt=*.skip_if_unavailable=0' "$@"
  code=$?
  rm -rf "$logs"
  return $code
}

dnf_upgrades() { dnf_read -q repoquery --upgrades --latest-limit 1 --qf 'update %{name} %{arch} %{evr}\n' "$@"; }

dnf_without_holds() { "$@" '--setopt=disable_excludes=all,*' --disableplugin=versionlock; }

dnf_simulate() { dnf_read upgrade --assumeno --nobest "$@"; }

# dnf 5 would load the file lists of the repositories, which are not in its cache.
dnf_reboot() { attempt needs-restarting dnf_read '--disablerepo=*' needs-restarting -r; }

dnf_pending() {
  dnf_reboot
  all=$(attempt upgradable dnf_without_holds dnf_upgrades)
  echo "$all"
  echo "$all" | grep -q '^update ' || return 0
  unheld=$(attempt unheld dnf_upgrades)
  echo "$unheld"
  attempt preferred dnf_read -q check-update # Unlike repoquery, it follows the repositories' priorities.
  attempt security dnf_upgrades --security
  attempt plan dnf_simulate
  [ "$(echo "$all" | grep '^update ')" = "$(echo "$unheld" | grep '^update ')" ] || attempt plan-all dnf_without_holds dnf_simulate
}

# rpm checks the space for its own files before it changes any.
dnf_sizes() { :; }

dnf_refresh() { dnf -y makecache --refresh '--setopt=*.skip_if_unavailable=0' && touch /var/cache/pxrun-refreshed; }

# --nobest installs what can be installed. The lists stay those of the plan.
dnf_change() { dnf -y '--setopt=*.metadata_expire=-1' upgrade --nobest "$@"; }

dnf_download() { dnf_change --downloadonly; }

dnf_install() { dnf_change; }

dnf_clean() { dnf -q clean packages >/dev/null 2>&1; }
