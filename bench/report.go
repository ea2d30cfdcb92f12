package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
)

// report prints rows as they are measured, and the targets at the end.
type report struct {
	out     io.Writer
	options options
	rows    map[string]map[string]series
	notes   []string
	bad     int // looks of status that count for nothing
}

func (r *report) header() {
	fmt.Fprintf(r.out, "%-22s %-14s %9s %9s %9s %9s   %s\n", "workload/hosts", "client", "wall ms", "CPU ms", "MiB", "× session", "× shell, × batch")
}

// row measures one workload with every client, in turn, so that all see the same machine.
func (r *report) row(ctx context.Context, f *farm, w workload, name string) error {
	if !strings.Contains(name, r.options.only) {
		return nil
	}
	return r.compare(ctx, f, w, name, func(way) bool { return true })
}

// compare measures one workload with the wanted clients.
func (r *report) compare(ctx context.Context, f *farm, w workload, name string, wanted func(way) bool) error {
	if err := w.prepare(f); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	got := map[string]series{}
	var order []string
	for round := range r.options.rounds {
		for _, c := range ways(self, r.options.program, r.options.baseline) {
			if !wanted(c) {
				continue
			}
			lines := c.argv(f, w)
			if lines == nil || c.peer && (round > 0 || !r.options.peers) {
				continue
			}
			m, err := run(ctx, lines)
			if err != nil {
				return fmt.Errorf("%s: %s: %w", name, c.name, err)
			}
			if round == 0 {
				order = append(order, c.name)
			}
			got[c.name] = append(got[c.name], m)
		}
	}
	r.record(name, order, got)
	return nil
}

// record keeps and prints what the clients of a row took.
func (r *report) record(name string, order []string, got map[string]series) {
	if r.options.best {
		for c, s := range got {
			got[c] = s.best()
		}
	}
	if r.rows == nil {
		r.rows = map[string]map[string]series{}
	}
	r.rows[name] = got
	for _, c := range order {
		s := got[c]
		fmt.Fprintf(r.out, "%-22s %-14s %9.0f %9.0f %9.1f %9s   %s, %s\n", name, c, s.median(wall)*1000, s.median(cpu)*1000, s.median(memory),
			s.against(got["bare session"]), s.against(got["bare shell"]), s.against(got["bare batch"]))
	}
	if len(got["baseline"]) > 0 && len(got["pxrun"]) > 0 {
		r.note("%s: %.3f × the wall time of the baseline", name, got["pxrun"].ratio(got["baseline"], wall))
	}
}

func (r *report) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

// targets holds the figures against what pxrun promises.
// The records on nodes may add 3 % to a task; -baseline measures that.
func (r *report) targets() {
	fmt.Fprintln(r.out)
	for _, line := range r.notes {
		fmt.Fprintln(r.out, line)
	}
	for _, t := range []struct {
		row, client, to string
		of              func(measure) float64
		unit            string
		limit           float64
	}{
		{"true/32", "pxrun", "bare session", wall, "wall", 1.15},
		{"true/100", "pxrun", "bare session", wall, "wall", 1.15},
		{"true/32", "pxrun", "bare session", cpu, "CPU", 1.5},
		{"true/100", "pxrun", "bare session", cpu, "CPU", 1.5},
		{"tasks/32", "pxrun", "bare shell", wall, "wall", 2.1},
		{"tasks/100", "pxrun", "bare shell", cpu, "CPU", 2},
		{"tasks/100", "pxrun", "bare shell", wall, "wall", 1.15},
		{"tasks/10 at " + r.options.rtt.String(), "pxrun", "bare shell", wall, "wall", 1.3},
		{"unchanged/32", "pxrun", "bare batch", wall, "wall", 1.3},
	} {
		row := r.rows[t.row]
		if len(row[t.client]) == 0 || len(row[t.to]) == 0 {
			continue
		}
		ratio := row[t.client].ratio(row[t.to], t.of)
		fmt.Fprintf(r.out, "%-20s %-10s %s × %s: %.2f (target %.2f) %s\n",
			t.row, t.client, t.unit, t.to, ratio, t.limit, verdict(ratio <= t.limit))
	}
	if s := r.rows["tasks/100"]["pxrun"]; len(s) > 0 {
		fmt.Fprintf(r.out, "%-20s %-10s memory: %.1f MiB (target 35) %s; %.1f MiB without the pages of the program file\n", "tasks/100", "pxrun",
			s.median(memory), verdict(s.median(memory) <= 35), s.median(private))
	}
}

// against is the ratio of wall times, or a dash if the other client was not measured.
func (s series) against(other series) string {
	if len(other) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", s.ratio(other, wall))
}

func verdict(met bool) string {
	if met {
		return "met"
	}
	return "MISSED"
}
