package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// measure is one run of one client. CPU is the client's, with its child processes.
type measure struct {
	wall, cpu time.Duration
	memory    int64 // KiB, the largest process
	private   int64 // KiB of it that are not pages of files; sampled
}

// run measures command lines that run one after the other. They may also end with one of codes.
func run(ctx context.Context, lines [][]string, codes ...int) (measure, error) {
	var all measure
	for _, argv := range lines {
		m, _, err := runOne(ctx, argv, codes...)
		if err != nil {
			return all, err
		}
		all = measure{all.wall + m.wall, all.cpu + m.cpu, max(all.memory, m.memory), max(all.private, m.private)}
	}
	return all, nil
}

// runOne is run for one command line. It also returns the output.
func runOne(ctx context.Context, argv []string, codes ...int) (_ measure, output string, _ error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	out := &strings.Builder{}
	cmd.Stdout, cmd.Stderr = out, out
	began := time.Now()
	private, err := runSampled(cmd)
	state := cmd.ProcessState
	if err != nil && !slices.Contains(codes, state.ExitCode()) {
		return measure{}, "", fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, tail(out.String()))
	}
	return measure{time.Since(began), state.UserTime() + state.SystemTime(), maxRSS(state), private}, out.String(), nil
}

func tail(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return strings.Join(lines[max(0, len(lines)-5):], "\n")
}

// series are the runs of one client in one row.
type series []measure

func (s series) median(of func(measure) float64) float64 {
	var list []float64
	for _, m := range s {
		list = append(list, of(m))
	}
	return median(list)
}

func median(list []float64) float64 {
	if len(list) == 0 {
		return 0
	}
	list = slices.Clone(list)
	slices.Sort(list)
	return list[len(list)/2]
}

// best is one run with the least of everything.
func (s series) best() series {
	least := s[0]
	for _, m := range s[1:] {
		least.wall, least.cpu, least.memory = min(least.wall, m.wall), min(least.cpu, m.cpu), min(least.memory, m.memory)
		least.private = min(least.private, m.private)
	}
	return series{least}
}

// ratio compares two clients run by run: what disturbs the machine for a while disturbs both.
func (s series) ratio(to series, of func(measure) float64) float64 {
	var list []float64
	for i := range min(len(s), len(to)) {
		list = append(list, of(s[i])/of(to[i]))
	}
	return median(list)
}

func wall(m measure) float64    { return m.wall.Seconds() }
func cpu(m measure) float64     { return m.cpu.Seconds() }
func private(m measure) float64 { return float64(m.private) / 1024 }
func memory(m measure) float64  { return float64(m.memory) / 1024 }
