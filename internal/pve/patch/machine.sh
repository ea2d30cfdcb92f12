# The steps of patching, for any package manager. $1 names the step. The other scripts come before this one.
# Each of apt.sh, apk.sh and dnf.sh defines NAME_packages, NAME_lists, NAME_pending, NAME_sizes, NAME_refresh, NAME_download, NAME_install
# and NAME_clean.
unit=pxrun-upgrade
# The services and packages before the installation. The file exists until the upgrade is verified.
baseline=/var/lib/$unit
patched=/var/lib/pxrun-patched
# These are in memory, so that they can be written when the disk is full. Without the log, the machine has booted since the baseline.
stamp=/run/$unit.refreshed
log=/run/$unit.log
result=/run/$unit.exit
started=/run/$unit.started
process=/run/$unit.pid

section() { printf '\n@@pxrun %s\n' "$1"; }
has() { command -v "$1" >/dev/null 2>&1; }

# A second package manager may be installed as a tool, so the distribution decides.
manager=
if has apt-get && [ -e /etc/debian_version ]; then
  manager=apt
elif has apk && [ -s /lib/apk/db/installed ]; then
  manager=apk
elif has dnf && has rpm; then
  manager=dnf
fi
init=
if has systemd-run && [ -d /run/systemd/system ]; then
  init=systemd
elif has rc-status && has setsid; then
  init=openrc
fi

# attempt SECTION COMMAND... prints the output of a command and its exit status.
attempt() {
  name=$1
  shift
  section "$name"
  "$@" 2>&1
  status=$?
  section "$name-exit"
  echo $status
  return $status
}

# A systemd that hangs must not cost the rest of the answer.
ask_systemd() {
  TZ=UTC timeout -k 5 30 systemctl "$@" && return
  answered=$?
  [ $answered != 124 ] || echo "systemctl has not answered within 30 seconds" >&2
  return $answered
}

show_units() {
  ask_systemd show -p Id,Names,LoadState,ActiveState,SubState,NRestarts,MainPID,InvocationID,UnitFileState,Type,TriggeredBy \
    -p WantedBy,ConditionResult,Job,ActiveEnterTimestamp -- "$@"
}

list_services() {
  if [ $init = openrc ]; then
    rc-status --all --nocolor || [ $? = 1 ] # 1 means that a service has crashed
    return
  fi
  units=$(show_units '*.service') || return
  echo "$units"
  [ -e $baseline ] || return 0
  # The pattern matches only loaded units. By its name, a stopped unit differs from a removed one.
  unloaded=$(grep '^Id=' $baseline | grep -vxF -e "$(echo "$units" | grep '^Id=')" | cut -d= -f2-)
  echo
  # shellcheck disable=SC2086 # names of units have no spaces
  [ -z "$unloaded" ] || show_units $unloaded
}

show_kernels() {
  [ ! -e /run/reboot-required ] || { section reboot-flag && cat /run/reboot-required.pkgs 2>/dev/null; }
  if [ -e /run/systemd/container ] || grep -qsa container= /proc/1/environ; then return; fi
  section kernel
  echo "running=$(uname -r)"
  echo "now=$(date +%s)"
  echo "uptime=$(cat /proc/uptime)"
  echo "pin=$(cat /etc/kernel/proxmox-boot-pin 2>/dev/null)"
  section kernel-files
  stat -c '%Z %n' /boot/vmlinuz-* 2>/dev/null
}

show_outdated() {
  section maps
  maps=$(grep -HE -m 1 ' r-xp [^/]* /(usr|lib|lib64|bin|sbin|opt)/.* \(deleted\)$' /proc/[0-9]*/maps 2>&1)
  echo "$maps"
  pids=$(echo "$maps" | sed -n 's|^/proc/\([0-9]*\)/maps:.*|\1|p')
  [ -n "$pids" ] || return 0
  set --
  for pid in $pids; do set -- "$@" "/proc/$pid/comm" "/proc/$pid/cgroup"; done
  section processes
  grep -sH . "$@"
  # pxrun's own shells and SSH session may have begun before the installation.
  set --
  for pid in $pids; do set -- "$@" "/proc/$pid/cmdline"; done
  section own-processes
  grep -lsa "$unit" "$@"
  section own-session
  grep -s '/session-.*\.scope$' /proc/$$/cgroup
}

show_state() {
  dates=$("${manager}_lists" 2>/dev/null)
  section lists
  echo "$dates"
  attempt packages "${manager}_packages"
  [ -z "$dates" ] || "${manager}_pending" # Without lists, apk and dnf would write.
  section os
  cat /etc/os-release 2>/dev/null
  show_kernels
}

# systemd-boot keeps a copy of each kernel beside its entries.
show_space() {
  section free
  for folder in /usr /opt /boot /boot/efi/loader/entries /efi/loader/entries; do
    [ ! -d $folder ] || echo "$folder $(df -Pk $folder 2>&1 | tail -n 1)"
  done
  section boot-files
  stat -c '%s %n' /boot/vmlinuz-* /boot/initrd.img-* /boot/initramfs-* 2>/dev/null
  "${manager}_sizes"
}

show_health() {
  if [ -e $baseline ]; then
    section before-services
    cat $baseline
    [ -e $log ] || section rebooted
  fi
  attempt services list_services
  attempt packages "${manager}_packages"
  [ $manager != dnf ] || dnf_reboot
  show_kernels
  show_outdated
}

write_baseline() {
  list_services || return
  section before-time
  date +%s
  section before-packages
  "${manager}_packages"
}

begin() {
  if [ ! -e $baseline ]; then
    # A shell ignores a failed write in the middle of a function, so the text is written at once.
    text=$(write_baseline) && echo "$text" >$baseline.new && mv $baseline.new $baseline || return
    sync $baseline 2>/dev/null
  elif [ ! -e $log ]; then
    section rebooted >>$baseline
  fi
  : >>$log
}

# The process is asked first, because an update can leave systemd unreachable.
installing() {
  grep -qsaF /run/$unit.sh "/proc/$(cat $process 2>/dev/null || echo 0)/cmdline" || { [ $init = systemd ] && ask_systemd is-active --quiet $unit; }
}

# start TOKEN SCRIPT STEP detaches the installation, because a child of the guest agent would die with the agent.
start() {
  if [ -e $result ] && installing; then sleep 1; fi # The last installation is just ending.
  if installing || [ "$(cat $started 2>/dev/null)" = "$1" ]; then return; fi
  begin && rm -f $result && printf '%s\n' "$2" >/run/$unit.sh || return
  if [ $init = systemd ]; then
    systemd-run --quiet --collect --unit $unit --description $unit -- sh /run/$unit.sh "$3" || return
  else
    setsid sh /run/$unit.sh "$3" </dev/null >/dev/null 2>&1 &
    echo $! >$process
  fi
  echo "$1" >$started
}

finish() {
  [ -z "$1" ] || [ -e $stamp ] || echo "$1" >$stamp # A reboot has removed it.
  "${manager}_clean"
  if [ "$2" = patched ]; then
    date +%s >$patched.new && mv $patched.new $patched || return
  fi
  rm -f $baseline $baseline.new $started $result
}

step=$1
if [ "$step" = refresh ] && [ -n "$manager" ] && [ -n "$init" ]; then
  echo "$2 failed" >$stamp
  attempt refresh "${manager}_refresh" && echo "$2" >$stamp
fi
section facts
echo "manager=$manager"
echo "init=$init"
echo "now=$(date +%s)"
echo "refreshed=$(cat $stamp 2>/dev/null)"
echo "patched=$(cat $patched 2>/dev/null)"
[ ! -e $baseline ] || echo begun=yes
[ ! -e $result ] || echo ended=yes
# SELinux hides the programs that a domain may not run, but not their names.
case $(cat /proc/self/attr/current 2>/dev/null) in
*:virt_qemu_ga_t:*) echo confined= /usr/bin/dn[f] /usr/bin/apt-ge[t] ;;
esac
[ -n "$manager" ] || step=none
[ -n "$init" ] || [ "$step" = status ] || step=none

case $step in
status)
  # shellcheck disable=SC2034 # apt.sh reads it
  read_only=yes
  show_state
  [ $manager != apt ] || attempt repositories apt_repositories
  show_outdated
  ;;
inspect | refresh)
  show_state
  show_space
  show_outdated
  ;;
download)
  attempt step "${manager}_download" || "${manager}_clean"
  ;;
begin)
  attempt step begin || [ -e $baseline ] || section no-baseline
  ;;
start)
  attempt step start "$2" "$3" "${4:-install}" || [ -e $baseline ] || section no-baseline
  ;;
install | repair)
  exec </dev/null >$log 2>&1
  echo $$ >$process
  "${manager}_$step"
  echo "pxrun-exit=$?" >$result.new
  mv $result.new $result
  exit
  ;;
poll)
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    if [ -e $result ] || ! installing; then break; fi
    sleep 1
  done
  if [ ! -e $result ] && installing; then
    section running
  else
    show_health
    section result
    cat $result 2>/dev/null
    section log
    cat $log 2>/dev/null
  fi
  ;;
observe)
  show_health
  ;;
finish)
  attempt step finish "$2" "$3"
  ;;
esac
section end
