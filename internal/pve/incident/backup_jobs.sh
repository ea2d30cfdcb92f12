grep -aqsF :vzdump: /var/log/pve/tasks/index.1 /var/log/pve/tasks/index /var/log/pve/tasks/active || exit 0
grep -s '^storage:' /etc/vzdump.conf
@tasks@ | grep -aF :vzdump: | awk '
	{ split($1, upid, ":"); file[NR] = substr(upid[5], 8) "/" $1 }
	!failed && NF > 2 && $NF != "OK" && $0 !~ / WARNINGS/ { failed = NR }
	END { for (i = 1; i <= NR; i++) if (i > NR - 10 || (failed && i >= failed)) print file[i] }' | sort -u |
	while read -r file; do
		echo "task $file"
		grep -as -e '^INFO: starting new backup job' -e '^INFO: Finished Backup of VM' -e '^ERROR: Backup of VM' "$file"
	done
exit 0
