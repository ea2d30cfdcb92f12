# ask sshd about its configuration
PATH=$PATH:/usr/sbin
command -v sshd >/dev/null || exit 0
file=$1 text=$(cat)
shift
if ! said=$(printf '%s\n' "$text" | sshd -t -f "$file" 2>&1); then printf 'rejected %s\n' "$said"; exit 0; fi
for connection; do echo "@ $connection"; printf '%s\n' "$text" | sshd -T -f "$file" -C "$connection" 2>/dev/null; done
exit 0
