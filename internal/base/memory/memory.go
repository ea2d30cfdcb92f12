// Package memory tunes the garbage collector.
package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
)

// How much garbage may lie about. A collection scans the stacks of all connections, so it is not worth less than minGarbage. A process that
// collects often, such as one that receives a gigabyte of output, may have more each time. A large heap is collected earlier than
// usual, so that a controller of many hosts stays small.
const (
	minGarbage  = 8 << 20
	garbageStep = 64 << 10
	maxGarbage  = 16 << 20
	gcPercent   = 25
)

// runtimeMinimum is the heap below which Go does not collect at 100 percent; it goes with the percentage.
const runtimeMinimum = 4 << 20

// tickPercent lets a tick read a large site without a collection. It runs every minute and keeps nothing.
const tickPercent = 800

// importPercent keeps the collector's share of an import the same at each size. It holds a whole site, and ends soon.
const importPercent = 200

// validateGarbage is how far the garbage of validate may grow with its heap. With a fixed amount, the number of collections
// and the cost of each would both grow with the site.
const validateGarbage = 40 << 20

// Tune suits the collector to the command.
func Tune(args []string) {
	if slices.Contains(args, "schedule") && slices.Contains(args, "tick") {
		debug.SetGCPercent(tickPercent)
		return
	}
	if len(args) > 0 && slices.Contains([]string{"import", "init"}, args[0]) {
		debug.SetGCPercent(importPercent)
		return
	}
	if slices.Contains(args, "validate") {
		keepSmall(percentForValidate)
		return
	}
	keepSmall(percentFor)
}

// keepSmall sets the collector's percentage, and again after every collection.
func keepSmall(percent func(scanned, collections uint64) int) {
	debug.SetGCPercent(percent(0, 0))
	afterCollection(0, percent)
}

// afterCollection adjusts the percentage when the next collection has ended: an object that nobody holds is gone then.
func afterCollection(collections uint64, percent func(scanned, collections uint64) int) {
	type canary struct{ _ *byte }
	runtime.AddCleanup(&canary{}, func(struct{}) {
		debug.SetGCPercent(percent(scanned(), collections))
		afterCollection(collections+1, percent)
	}, struct{}{})
}

// scanned is the number of bytes that Go applies the percentage to.
func scanned() (bytes uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		bytes += s.Value.Uint64()
	}
	return bytes
}

// percentForValidate is percentFor with up to validateGarbage.
func percentForValidate(scanned, collections uint64) int {
	return max(percentFor(scanned, collections), min(importPercent, int(validateGarbage*100/max(scanned, runtimeMinimum))))
}

// percentFor is the percentage of the scanned bytes that allows the garbage due after so many collections.
func percentFor(scanned, collections uint64) int {
	garbage := min(minGarbage+collections*garbageStep, maxGarbage)
	return max(gcPercent, int(garbage*100/max(scanned, runtimeMinimum)))
}
