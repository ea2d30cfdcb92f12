while read -r source at kind rest; do
	is_share "$kind" || continue
	case $at in *040*) at=$(printf '%s\n' "$at" | sed 's/\\040/ /g');; esac
	printf 'asked %s\n' "$at"
	(
		timeout -s KILL @seconds@ sh -c @alone@ sh \
			stat -f -c %T -- "$at" >/dev/null </dev/null
		printf '%s %s\n' "$?" "$at"
	) &
done </proc/mounts
wait
