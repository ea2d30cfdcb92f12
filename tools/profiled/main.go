// Command profiled is pxrun with Go's profiler. With PXRUN_PROFILE=NAME it writes NAME.cpu, and NAME.heap of the largest heap that it has seen.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/metrics"
	"runtime/pprof"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/base/memory"
	"github.com/pxrun/pxrun/internal/base/wait"
)

func main() {
	memory.Tune(os.Args[1:])
	code := 0
	run := func() { code = cli.Main(os.Args[1:], cli.SystemStreams()) }
	if name := os.Getenv("PXRUN_PROFILE"); name == "" {
		run()
	} else if err := profile(name, run); err != nil {
		fmt.Fprintln(os.Stderr, "profiled:", err)
		code = 1
	}
	os.Exit(code)
}

func profile(name string, run func()) error {
	var cpu bytes.Buffer
	if err := errors.Join(os.Unsetenv("PXRUN_PROFILE"), pprof.StartCPUProfile(&cpu)); err != nil { // a child must not overwrite the files
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	heap := make(chan []byte)
	go func() { heap <- largestHeap(ctx) }()
	run()
	stop()
	pprof.StopCPUProfile()
	return errors.Join(os.WriteFile(name+".cpu", cpu.Bytes(), 0o600), os.WriteFile(name+".heap", <-heap, 0o600)) //nolint:gosec // the caller's own files
}

// largestHeap takes a new profile whenever the live heap has grown by a quarter, until ctx ends.
func largestHeap(ctx context.Context) []byte {
	var heap bytes.Buffer
	var largest uint64
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for wait.Sleep(ctx, 100*time.Millisecond) == nil {
		if metrics.Read(live); live[0].Value.Uint64() > largest+largest/4 {
			largest = live[0].Value.Uint64()
			heap.Reset()
			_ = pprof.WriteHeapProfile(&heap) // a buffer takes everything
		}
	}
	return heap.Bytes()
}
