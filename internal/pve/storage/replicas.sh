date '+%s %z'
readlink /etc/localtime || echo
cat /proc/uptime
tr -d '\n' 2>/dev/null <@state@
echo
all=$(@list@) || exit
printf '%s\n' "$all" | grep -F @__replicate_
exit 0
