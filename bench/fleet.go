package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The fleet: 30 clusters with 300 nodes and 10,000 guests, which one baseline declares.
const (
	fleetRow      = "fleet"
	fleetClusters = 30
	fleetNodes    = 10
	fleetGuests   = 334
	fleetRTT      = 50 * time.Millisecond
)

func fleetBase(cluster int) int { return 10_000 + 1000*cluster }

func fleetSite() string {
	var b strings.Builder
	for c := range fleetClusters {
		fmt.Fprintf(&b, "cluster \"c%d\" {\n  vars = { first = %d }\n", c, fleetBase(c))
		for n := range fleetNodes {
			fmt.Fprintf(&b, "  node \"c%d-%d\" { address = \"10.77.%d.%d\" }\n", c, n, c, 10+n)
		}
		b.WriteString("}\n")
	}
	fmt.Fprintf(&b, `runbook "baseline" {
  clusters = "*"
  task "user" "ops" { id = "ops@pve" }
  task "file" "motd" {
    path    = "/etc/motd"
    content = "Managed by pxrun\n"
  }
  task "vm" "guests" {
    for_each = { for i in range(%d) : "guest${i}" => i }
    id       = cluster.vars.first + each.value
    name     = each.key
    node     = "${cluster.name}-${each.value %% %d}"
  }
}
`, fleetGuests, fleetNodes)
	return b.String()
}

// fleet compares one command for all clusters with one for each, from here and from a distance.
func (r *report) fleet(ctx context.Context, dir string) error {
	s := site{r.options.program, filepath.Join(dir, fleetRow), filepath.Join(dir, "fleet-state")}
	if err := os.Mkdir(s.path, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.path, "site.hcl"), []byte(fleetSite()), 0o600); err != nil {
		return err
	}
	// In real time, since 300 nodes that share a few processors would reach the limits of their reads.
	return s.withLab(ctx, []string{"--formed", "--speed", "1"}, func() error {
		l, err := openLab(s.state)
		if err != nil {
			return err
		}
		if err := l.add(ctx, fleetClusters*fleetGuests, func(i int) (string, map[string]any) {
			c, i := i/fleetGuests, i%fleetGuests
			return fmt.Sprintf("c%d-%d", c, i%fleetNodes), map[string]any{"id": fleetBase(c) + i, "name": fmt.Sprint("guest", i), "memory_mib": 128}
		}); err != nil {
			return err
		}
		away, err := l.away(ctx, "127.79.9.1", fleetRTT, s.state+"-far")
		if err != nil {
			return err
		}
		defer away.relay.close()
		for _, command := range []string{"plan", "status --no-readiness", "drift"} {
			if err := r.measureFleet(ctx, command, s, site{s.program, s.path, away.state}); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *report) measureFleet(ctx context.Context, command string, near, far site) error {
	line := func(s site, cluster string) [][]string {
		return s.pxrun(append(strings.Fields(command), "-i", s.path, "--lab", "--cluster", cluster)...)
	}
	var each [][]string
	for c := range fleetClusters {
		each = append(each, line(near, fmt.Sprint("c", c))...)
	}
	var got []measure
	for _, lines := range [][][]string{each, line(near, "*"), line(far, "*"), line(near, "c0"), line(far, "c0")} {
		const differs = 2 // the baseline has not been applied
		m, err := run(ctx, lines, differs)
		if err != nil {
			return err
		}
		got = append(got, m)
	}
	singly, all := got[0], got[1]
	fmt.Fprintf(r.out, "%s of %d clusters: CPU %.1f s, one by one %.1f s: %.2f × (target 1.2) %s; %.0f MiB (target 500) %s\n", command,
		fleetClusters, cpu(all), cpu(singly), cpu(all)/cpu(singly), verdict(cpu(all) <= 1.2*cpu(singly)), memory(all), verdict(memory(all) <= 500))
	fmt.Fprintf(r.out, "  it takes %.1f s, and from %s away %.1f s; one cluster takes %.2f s and %.2f s\n",
		wall(all), fleetRTT, wall(got[2]), wall(got[3]), wall(got[4]))
	return nil
}
