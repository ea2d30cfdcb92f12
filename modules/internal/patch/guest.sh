# Runs inside a guest. $1 names the step.
unit=pxrun-upgrade
# The services that ran before the installation. The file exists until the upgrade is verified.
baseline=/var/lib/pxrun-upgrade
# These are in memory, so that they can be written when the disk is full.
stamp=/run/$unit.refreshed
log=/run/$unit.log
result=/run/$unit.exit

list_services() { systemctl show '*.service' -p Id,SubState,NRestarts,UnitFileState,Type,TriggeredBy; }
upgrade() { apt-get -q -y -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confold --with-new-pkgs "$@" upgrade; }

case $1 in
state)
  if ! command -v apt-get || ! command -v systemd-run; then
    echo apt=missing
    exit
  fi
  echo "age=$(($(date +%s) - $(stat -c %Y /var/lib/apt/lists || echo 0)))"
  echo "refreshed=$(cat $stamp 2>/dev/null)"
  echo unfinished="$(dpkg-query -W -f '${Package}=${Status}\n' | grep -E 'half-|unpacked|triggers-' | cut -d= -f1 | xargs)"
  [ ! -e $baseline ] || echo begun=yes
  [ ! -e /run/reboot-required ] || echo reboot=yes
  upgrade -s -o Debug::NoLocking=1 -o Dir::Log::Planner= && echo simulated=yes
  exit 0
  ;;
refresh)
  echo "$2 failed" >$stamp
  apt-get -q -o APT::Update::Error-Mode=any update && touch /var/lib/apt/lists && echo "$2" >$stamp
  ;;
download)
  upgrade --download-only
  ;;
begin)
  systemctl is-active --quiet $unit || rm -f $log $result
  [ -e $baseline ] || { list_services >$baseline.new && mv $baseline.new $baseline; } || exit
  cat $baseline
  ;;
start)
  # A child of the guest agent would die with the agent. systemd expands ${NAME} in the script, so "install" must not use that form.
  shift
  systemctl is-active --quiet $unit || [ -e $result ] || systemd-run --quiet --collect --unit $unit --description $unit -- "$@"
  ;;
install)
  exec </dev/null >$log 2>&1
  dpkg --force-confold --configure -a
  upgrade
  status=$?
  # Debian's kernels do not ask for a reboot themselves.
  ! grep -q '^Setting up linux-image-' $log || touch /run/reboot-required
  echo "pxrun-exit=$status" >$result
  ;;
poll)
  echo "unit=$(systemctl is-active $unit)"
  [ ! -e $result ] || cat $result $log
  ;;
services)
  list_services
  ;;
end)
  echo "$2" >$stamp # A reboot has removed it.
  rm -f $baseline
  ;;
esac
