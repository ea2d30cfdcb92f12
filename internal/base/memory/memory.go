// Package memory tunes the garbage collector.
package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
)

// How much garbage may lie about. A collection scans the stacks of all connections, so it is not worth less than minGarbage. A process that
// collects often, such as the upgrade of a large cluster, may have more each time. A large heap is collected earlier than
// usual, so that a controller of many hosts stays small.
const (
	minGarbage  = 8 << 20
	garbageStep = 256 << 10
	maxGarbage  = 64 << 20
	gcPercent   = 25
)

// runtimeMinimum is the heap below which Go does not collect at 100 percent; it goes with the percentage.
const runtimeMinimum = 4 << 20

// tickPercent lets a tick read a large site without a collection. It runs every minute and keeps nothing.
const tickPercent = 800

// Above smallHeap, the garbage grows with the heap up to siteGarbage. With a fixed amount, the number of collections and the cost
// of each would both grow with the site.
const (
	smallHeap   = 24 << 20
	siteGarbage = 96 << 20
)

// A command that does little besides loading a site collects seldom, until it nears siteLimit. Only a limit also makes Go return
// the gaps that the tokens of large files leave. It keeps an import of 3,000 guests below 400 MB.
const (
	sitePercent = 200
	siteLimit   = 296 << 20
)

// Tune suits the collector to the command.
func Tune(args []string) {
	has := func(word string) bool { return slices.Contains(args, word) }
	switch {
	case has("schedule") && has("tick"):
		debug.SetGCPercent(tickPercent)
	case has("import"), has("init"), has("validate"):
		usersLimit := debug.SetMemoryLimit(-1)
		keepSmall(func(scanned, _ uint64) int {
			debug.SetMemoryLimit(min(usersLimit, limitFor(scanned)))
			return sitePercent
		})
	default:
		keepSmall(percentFor)
	}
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

// limitFor leaves a larger site enough garbage, or the collector would run all the time.
func limitFor(scanned uint64) int64 { return int64(max(siteLimit, scanned*4/3)) }

// percentFor is the percentage of the scanned bytes that allows the garbage due after so many collections.
func percentFor(scanned, collections uint64) int {
	forSize := min(scanned-min(scanned, smallHeap), siteGarbage)
	garbage := max(min(minGarbage+collections*garbageStep, maxGarbage), forSize)
	return max(gcPercent, int(garbage*100/max(scanned, runtimeMinimum)))
}
