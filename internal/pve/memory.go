package pve

import (
	"strconv"
	"strings"
)

// MemoryScript prints what ParseMemory reads. It has no single quote.
const MemoryScript = `cat /proc/meminfo && { arc=/proc/spl/kstat/zfs/arcstats; [ ! -e $arc ] || grep -sE "^(size|c_min) " $arc; :; }`

// ParseMemory gives a node's memory, what programs could get of it, and the size of ZFS's cache, in bytes. The kernel
// counts that cache as used, although it shrinks to its minimum when memory is needed.
func ParseMemory(text string) (total, available, arc int64) {
	values := map[string]int64{}
	for line := range strings.Lines(text) {
		if f := strings.Fields(strings.TrimSuffix(strings.TrimSpace(line), " kB")); len(f) > 1 {
			values[f[0]], _ = strconv.ParseInt(f[len(f)-1], 10, 64) // what is no number counts as 0
		}
	}
	return values["MemTotal:"] << 10, values["MemAvailable:"]<<10 + max(values["size"]-values["c_min"], 0), values["size"]
}
