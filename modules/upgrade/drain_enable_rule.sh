rule=$1 node=$2
present /etc/pve/ha/rules.cfg || exit 0
rules=$(read_file /etc/pve/ha/rules.cfg) || exit 1
section=$(printf '%s\n' "$rules" | sed -n "/^resource-affinity: *$rule *\$/,/^\$/p") || exit 1
printf '%s\n' "$section" | grep -q '^[[:space:]]*disable' || exit 0
ha_manager rules set resource-affinity "$rule" --delete disable || exit 1
[ -n "$node" ] || exit 0
members=$(printf '%s\n' "$section" | sed -n 's/^[[:space:]]*resources[[:space:]]*//p' | tr , ' ')
together() {
	status=$(read_file /etc/pve/ha/manager_status | tr -d ' \n' | tr '}' '\n')
	printf '%s\n' "$status" | grep -q "\"$node\":\"online\"" || return 1
	taken=
	for sid in $members; do
		at=$(printf '%s\n' "$status" | grep "\"$sid\":{" | grep -E '"state":"(started|migrate|relocate)"' | sed 's/.*"node":"\([^"]*\).*/\1/')
		[ -n "$at" ] || continue
		case "$taken " in *" $at "*) return 0 ;; esac
		taken="$taken $at"
	done
	return 1
}
i=0
while together; do
	i=$((i + 1))
	if [ $i -gt 150 ]; then echo "@caveat@two guests of HA rule $rule still share a node (check: ha-manager status)"; break; fi
	sleep 2
done
