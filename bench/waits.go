package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const waitsRow = "waits"

// waits measures the elapsed time of everyday commands: small tasks on loopback, and work on the cluster of -node.
func (r *report) waits(ctx context.Context, dir string) error {
	if err := r.smallTasks(ctx, dir); err != nil {
		return err
	}
	if r.options.node == "" {
		r.note("no cluster was measured: name one with -node")
		return nil
	}
	c, err := openCluster(ctx, r.options, dir)
	if err != nil {
		return err
	}
	return r.onCluster(ctx, c)
}

func (r *report) smallTasks(ctx context.Context, dir string) error {
	rows := slices.DeleteFunc([]workload{once(32), twenty(10)}, func(w workload) bool { return w.hosts > r.options.most })
	if len(rows) == 0 {
		return nil
	}
	f, err := newFarm(ctx, dir, netip.MustParseAddr("127.77.0.2"), rows[0].hosts)
	if err != nil {
		return err
	}
	defer f.stop()
	if err := f.ready(ctx); err != nil {
		return err
	}
	for _, w := range rows {
		if err := r.compare(ctx, f, w, w.key(), func(c way) bool { return !strings.HasPrefix(c.name, "bare ") }); err != nil {
			return err
		}
	}
	return nil
}

// The jobs on a cluster, in their order.
const (
	createUsers  = "create users"
	createGuests = "create VMs"
	planSite     = "plan"
	showStatus   = "status"
)

var jobs = []string{createUsers, createGuests, planSite, showStatus}

// tool does the jobs. It prepares one, which is not timed, and gives its command line; nil if it has none.
type tool struct {
	name    string
	rounds  int
	prepare func(ctx context.Context, job string) ([][]string, error)
}

// onCluster lets each tool do all jobs, from a cluster without the benchmark's objects.
func (r *report) onCluster(ctx context.Context, c *cluster) error {
	tools := []tool{{"pxrun", min(r.options.rounds, longRounds), c.withPxrun}}
	if r.options.peers {
		tools = append(tools, tool{"pvesh", 1, c.withPvesh})
		if has("ansible-playbook") {
			tools = append(tools, tool{"Ansible", 1, c.withAnsible})
		}
	}
	for _, t := range tools {
		got := map[string]series{}
		for range t.rounds {
			if err := errors.Join(t.round(ctx, c, got), c.clean(ctx)); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
		for _, job := range jobs {
			if len(got[job]) > 0 {
				r.record(job, []string{t.name}, map[string]series{t.name: got[job]})
			}
		}
	}
	return nil
}

func (t tool) round(ctx context.Context, c *cluster, got map[string]series) error {
	for _, job := range jobs {
		lines, err := t.prepare(ctx, job)
		if err != nil {
			return err
		}
		if lines == nil {
			continue
		}
		m, err := run(ctx, lines)
		if err != nil {
			return err
		}
		got[job] = append(got[job], m)
	}
	return c.expect(ctx, users+guests)
}
