# Prints how others know this machine, which clients are connected to its storage and QDevice services, and the running tasks
# of its Backup Server. A line "connections" says that the clients are complete.
PATH=$PATH:/usr/sbin:/sbin
ip -o addr | awk '$4 { sub("/.*", "", $4); print "address", $4 }'
cat /sys/class/net/*/address 2>/dev/null | sed 's/^/mac /'
if clients=$(ss -Htn state established "$1"); then
	printf '%s\n' "$clients" | sed 's/^/client /'
	echo connections
fi
command -v proxmox-backup-manager >/dev/null || exit 0
# The default limit is 50 tasks, and 1000 is the highest. The proxy runs the tasks, so a stopped one has none.
if tasks=$(timeout -s KILL 30 proxmox-backup-manager task list --limit 1000 --output-format json); then
	printf 'tasks %s\n' "$(printf '%s' "$tasks" | tr -d '\n')"
elif systemctl is-active --quiet proxmox-backup-proxy; then
	echo "tasks unread"
fi
exit 0
