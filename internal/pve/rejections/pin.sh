# set or end the lasting kernel pin
set -e
pin=$1 kernels=$2 before=$3 stays=$4 once=$5 f=@pin_file@
note() { printf 'kernels %s\nbefore %s\n%s\n' "$1" "$before" "$2" >"$f.new"; sync "$f.new"; mv "$f.new" "$f"; }
mkdir -p "${f%/*}"
note "$kernels" begun
sync "${f%/*}"
if [ -n "$pin" ]; then proxmox-boot-tool kernel pin "$pin"; else proxmox-boot-tool kernel unpin; fi
if [ -n "$once" ]; then
	proxmox-boot-tool kernel pin "$once" --next-boot
elif [ -s /etc/kernel/next-boot-pin ]; then
	proxmox-boot-tool kernel unpin --next-boot
fi
proxmox-boot-tool refresh
[ "$(head -n 1 /etc/kernel/proxmox-boot-pin 2>/dev/null)" = "$pin" ]
sync -f /etc/kernel /boot
if [ "$stays" = true ]; then note "$pin" done; else rm -f "$f"; fi
