package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// startUp measures what every command pays. What package initialisers allocate does not depend on the machine.
func (r *report) startUp(ctx context.Context) error {
	var starts series
	for range 21 {
		m, err := run(ctx, [][]string{{r.options.program, "version"}})
		if err != nil {
			return err
		}
		starts = append(starts, m)
	}
	cmd := exec.CommandContext(ctx, r.options.program, "version")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	trace, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("trace the initialisers: %w", err)
	}
	allocated := 0
	for line := range strings.Lines(string(trace)) {
		_, value, _ := strings.Cut(line, "clock,")
		var size int
		if _, err := fmt.Sscan(value, &size); err == nil {
			allocated += size
		}
	}
	took := starts.median(wall) * 1000
	r.note("pxrun version: %.0f ms (target: under 20) %s; %.0f ms of CPU, %.0f MiB; initialisers allocate %d KiB",
		took, verdict(took < 20), starts.median(cpu)*1000, starts.median(memory), allocated>>10)
	return nil
}
