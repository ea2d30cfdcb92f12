# Passes the newest entries of journalctl. Of the older ones, it passes the newest and the oldest of each message and boot.
# Messages of the kernel are the same if they differ only in long numbers, such as sectors, addresses and PIDs.
function field(name) { return match($0, "\"" name "\":\"([^\"\\\\]|\\\\.)*\"") ? substr($0, RSTART, RLENGTH) : "" }
BEGIN { status = 1 }
/^exit [0-9]+$/ { status = $2; next }
NR <= lines { print; next }
{
	key = field("MESSAGE")
	if (index($0, "\"_TRANSPORT\":\"kernel\"")) gsub(/[[ =#+,](0x)?[0-9a-f][0-9a-f][0-9a-f][0-9a-f]+/, "", key)
	key = key field("_BOOT_ID")
	if (seen[key]++) oldest[key] = $0; else print
}
END { for (key in oldest) print oldest[key]; exit status }
