package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const (
	clustersRow   = "clusters"
	clustersLimit = 12
)

var clustersCommands = []string{"plan baseline", "plan rolling_upgrade", "drift", "status --no-readiness"}

// clustersSite has clusters of three nodes, a runbook for each, and one for all.
func clustersSite(clusters int) string {
	var b strings.Builder
	for c := range clusters {
		fmt.Fprintf(&b, "cluster \"c%d\" {\n  vars = { first = %[1]d }\n", c)
		for n := range 3 {
			fmt.Fprintf(&b, "  node \"c%d-%d\" { address = \"10.77.%[1]d.1%[2]d\" }\n", c, n)
		}
		fmt.Fprintf(&b, "}\nrunbook \"own%d\" {\n  cluster = cluster.c%[1]d\n", c)
		for user := range 5 {
			fmt.Fprintf(&b, "  task \"user\" \"u%d\" { id = \"u%[1]d@pve\" }\n", user)
		}
		b.WriteString("}\n")
	}
	return b.String() + `runbook "baseline" {
  clusters = "*"
  task "user" "ops" { id = "ops@pve" }
  task "file" "motd" {
    path    = "/etc/motd"
    content = "${self.name} of ${cluster.name}\n"
  }
}
`
}

// clusters compares commands on a site of 100 clusters with those on one of 10.
func (r *report) clusters(ctx context.Context, dir string) error {
	few, err := r.measureClusters(ctx, dir, 10)
	if err != nil {
		return err
	}
	many, err := r.measureClusters(ctx, dir, 100)
	if err != nil {
		return err
	}
	for _, command := range clustersCommands {
		growth := func(unit string, of func(measure) float64) string {
			from, to := few[command].median(of), many[command].median(of)
			return fmt.Sprintf("%.2f and %.2f %s: %.1f × (target %d) %s",
				from, to, unit, to/from, clustersLimit, verdict(to <= clustersLimit*from))
		}
		fmt.Fprintf(r.out, "%s of 10 and 100 clusters: %s; %s\n", command, growth("s of CPU", cpu), growth("MiB", memory))
	}
	return nil
}

func (r *report) measureClusters(ctx context.Context, dir string, clusters int) (map[string]series, error) {
	path := filepath.Join(dir, fmt.Sprint(clustersRow, clusters))
	s, got := site{r.options.program, path, path + "-state"}, map[string]series{}
	if err := os.Mkdir(path, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(path, "site.hcl"), []byte(clustersSite(clusters)), 0o600); err != nil {
		return nil, err
	}
	return got, s.withLab(ctx, []string{"--formed", "--speed", "1"}, func() error {
		for range r.options.rounds {
			for _, command := range clustersCommands {
				const differs = 2 // the runbooks have not been applied
				words := append(strings.Fields(command), "-i", path, "--lab", "--cluster", "*")
				m, err := run(ctx, s.pxrun(words...), differs)
				if err != nil {
					return err
				}
				got[command] = append(got[command], m)
			}
		}
		return nil
	})
}
