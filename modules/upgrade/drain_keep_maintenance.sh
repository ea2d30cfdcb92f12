moved=$(read_file /etc/pve/ha/manager_status | tr -d ' \n' | grep "\"$node\":{\"maintenance\":1}" |
	tr '}' '\n' | grep "\"maintenance_node\":\"$node\"" | grep -v '"state":"stopped"')
case $moved in *'"failed_nodes"'* | *'"error"'* | *'"fence"'* | *'"recovery"'*) moved= ;; esac
for other in $(echo "$moved" | sed 's/.*"node":"\([^"]*\).*/\1/' | sort -u); do
	older_major "$node" "$other" "$was_older" || continue
	echo "@message@" >&2
	exit 1
done
