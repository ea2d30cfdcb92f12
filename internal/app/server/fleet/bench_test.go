package fleet_test

import (
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/stretchr/testify/require"
)

func heapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// cpuPercent is the share of one processor that this process uses during work.
func cpuPercent(b *testing.B, work func()) float64 {
	used := func() int64 {
		var usage syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return usage.Utime.Nano() + usage.Stime.Nano()
	}
	began, before := time.Now(), used()
	work()
	return 100 * float64(used()-before) / float64(time.Since(began))
}

// The targets are 50 ms for the page, and 80 MB for the idle server.
func Benchmark10000Runs(b *testing.B) {
	w := fleettest.New(b)
	empty := heapMiB()
	fleettest.Fill(b, w.Store.Dir, w.Dir, 10_000)
	w.Fleet.Reload(b.Context())
	require.Equal(b, 10_000, w.Fleet.Runs(fleet.RunQuery{}).Total)
	for name, q := range map[string]fleet.RunQuery{"first": {}, "last": {Before: must(w.Store.IDs())[50]}, "search": {Text: "nobody"}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				w.Fleet.Runs(q)
			}
		})
	}
	b.Run("idle", func(b *testing.B) {
		b.ReportMetric(cpuPercent(b, func() {
			for b.Loop() {
				<-time.After(time.Second)
			}
		}), "%CPU")
		b.ReportMetric(heapMiB()-empty, "index-MiB")
	})
}

// BenchmarkLive writes ten events a second to a journal of 5,000. What the subscribers cost is the difference to the case without any.
// The target for the server with one viewer is 2 % of a processor.
func BenchmarkLive(b *testing.B) {
	for _, subscribers := range []int{0, 1, 200} {
		b.Run(strconv.Itoa(subscribers), func(b *testing.B) {
			w := fleettest.New(b)
			r := w.Begin()
			for i := range 5000 {
				e := event.Event{Time: time.Now(), Step: "greeting", Host: fmt.Sprint("pve", i%3+1), Body: event.HostDone{Status: event.Changed}}
				require.NoError(b, r.Handle(b.Context(), e))
			}
			var readers sync.WaitGroup
			for range subscribers {
				updates := must(w.Fleet.Follow(b.Context(), r.ID(), ""))
				readers.Go(func() {
					for range updates {
						must(w.Fleet.Report(r.ID()))
					}
				})
			}
			b.ReportMetric(cpuPercent(b, func() {
				for b.Loop() {
					r.Emit("greeting", "pve1", event.Note{Text: "progress"})
					<-time.After(100 * time.Millisecond)
				}
			}), "%CPU")
			r.End(event.OK)
			readers.Wait()
		})
	}
}
