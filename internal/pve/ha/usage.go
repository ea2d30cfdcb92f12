package ha

import (
	"math"
	"strconv"
)

// Load is an amount of processors and of memory in bytes.
type Load struct{ CPUs, Memory float64 }

// Usage is what a node or guest has, and how much of it is in use.
type Usage struct{ Max, Used Load }

// parseUsage reads the columns of .rrd that the schedulers use (pve-ha-manager 5.2.0, Env/PVE2.pm, RRD_NODE_INDEX_* and RRD_VM_INDEX_*).
func parseUsage(nodeRows, guestRows map[string][]string) (nodes map[string]Usage, guests map[int]Usage) {
	nodes, guests = map[string]Usage{}, make(map[int]Usage, len(guestRows))
	for name, f := range nodeRows {
		if len(f) >= 9 {
			nodes[name] = usageOf(f[4], f[5], f[7], f[8])
		}
	}
	for name, f := range guestRows {
		if id, err := strconv.Atoi(name); err == nil && len(f) >= 9 {
			guests[id] = usageOf(f[5], f[6], f[7], f[8])
		}
	}
	return nodes, guests
}

func usageOf(cpus, busyShare, memory, usedMemory string) Usage {
	return Usage{Max: Load{amount(cpus), amount(memory)}, Used: Load{amount(cpus) * amount(busyShare), amount(usedMemory)}}
}

// amount reads a column. "U", for unknown, counts as 0.
func amount(column string) float64 {
	n, err := strconv.ParseFloat(column, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0
	}
	return n
}
