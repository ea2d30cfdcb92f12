package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// What the benchmark creates on a cluster: users, and VMs without disks that are not started.
const (
	users      = 20
	guests     = 10
	firstGuest = 987650
	prefix     = "pxrun-bench-"
	apiUser    = prefix + "api@pve" // Ansible's
)

// cluster is a real one, which ssh reaches with the user's own configuration.
type cluster struct {
	site         // a folder with the imported site and the benchmark's runbooks
	login string // root@ADDRESS
	node  string // its name
}

// openCluster refuses a cluster that has one of the benchmark's names or IDs, since those are removed afterwards.
func openCluster(ctx context.Context, o options, dir string) (c *cluster, err error) {
	if !strings.HasPrefix(o.node, "root@") {
		return nil, fmt.Errorf("-node %s: write root@ADDRESS", o.node)
	}
	c = &cluster{site: site{o.program, filepath.Join(dir, "cluster"), filepath.Join(dir, "cluster-state")}, login: o.node}
	if c.node, err = c.ssh(ctx, "hostname -s"); err != nil {
		return nil, err
	}
	if err := errors.Join(c.expect(ctx, 0), os.Mkdir(c.path, 0o700)); err != nil {
		return nil, err
	}
	if _, err := run(ctx, c.pxrun("import", c.login, "-o", c.file("site.hcl"))); err != nil {
		return nil, err
	}
	imported, err := os.ReadFile(c.file("site.hcl"))
	if err != nil {
		return nil, err
	}
	name := regexp.MustCompile(`(?m)^cluster "(.+)"`).FindSubmatch(imported)
	if name == nil {
		return nil, fmt.Errorf("the import of %s has no cluster", c.login)
	}
	text := fmt.Sprintf(runbooks, name[1], c.node, prefix, users, firstGuest, firstGuest+guests)
	return c, os.WriteFile(c.file("bench.hcl"), []byte(text), 0o600) //nolint:gosec // its own temporary folder
}

func (c *cluster) file(name string) string { return filepath.Join(c.path, name) }

func (c *cluster) overSSH(script string) []string {
	return []string{"ssh", "-o", "BatchMode=yes", c.login, script}
}

func (c *cluster) ssh(ctx context.Context, script string) (string, error) {
	argv := c.overSSH(script)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", c.login, script, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// expect fails unless so many of the benchmark's users and guests exist.
func (c *cluster) expect(ctx context.Context, want int) error {
	text, err := c.ssh(ctx, "cd /etc/pve && cat .vmlist && { test ! -e user.cfg || cat user.cfg; }")
	if err != nil {
		return err
	}
	have := strings.Count(text, "\nuser:"+prefix)
	if want > 0 {
		have -= strings.Count(text, "\nuser:"+apiUser)
	}
	for i := range guests {
		have += strings.Count(text, fmt.Sprintf(`"%d":`, firstGuest+i))
	}
	if have != want {
		return fmt.Errorf("%s has %d of the users %s* and the guests %d to %d, not %d",
			c.login, have, prefix, firstGuest, firstGuest+guests-1, want)
	}
	return nil
}

// clean removes what was created, also after an interrupt.
func (c *cluster) clean(ctx context.Context) error {
	ctx, done := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Minute)
	defer done()
	// pxrun would refuse to remove Ansible's user where it is the only administrator besides root.
	_, removal := c.ssh(ctx, fmt.Sprintf("! grep -qs '^user:%[1]s:' /etc/pve/user.cfg || pveum user delete %[1]s", apiUser))
	_, err := run(ctx, c.pxrun("apply", "bench_clean", "-i", c.path, "--auto-approve", "--quiet"))
	if err := errors.Join(removal, err); err != nil {
		return err
	}
	return c.expect(ctx, 0)
}

const runbooks = `
locals {
  bench_users  = [for i in range(%[4]d) : "%[3]s${i}@pve"]
  bench_guests = { for id in range(%[5]d, %[6]d) : "%[3]s${id}" => id }
}
runbook "bench_users" {
  cluster = cluster.%[1]s
  task "user" "all" {
    for_each = local.bench_users
    id       = each.value
  }
}
runbook "bench_guests" {
  cluster = cluster.%[1]s
  task "vm" "all" {
    for_each = local.bench_guests
    id       = each.value
    name     = each.key
    node     = %[2]q
    memory   = "128M"
    state    = "stopped"
  }
}
runbook "bench_clean" {
  cluster = cluster.%[1]s
  task "vm" "guests" {
    for_each = local.bench_guests
    id       = each.value
    name     = each.key
    ensure   = "absent"
  }
  task "user" "users" {
    for_each = local.bench_users
    id       = each.value
    ensure   = "absent"
  }
}
`

// withPxrun plans all that an import finds, which is more than the users and VMs.
func (c *cluster) withPxrun(ctx context.Context, job string) ([][]string, error) {
	switch job {
	case createUsers:
		return c.pxrun("apply", "bench_users", "-i", c.path, "--auto-approve"), nil
	case createGuests:
		return c.pxrun("apply", "bench_guests", "-i", c.path, "--auto-approve"), nil
	case planSite:
		all := c.path + ".hcl"
		_, err := run(ctx, c.pxrun("import", c.login, "--guests", "--force", "-o", all))
		return c.pxrun("plan", all, "--detailed-exitcode"), err
	default:
		return c.pxrun("status", "--no-readiness", "-i", c.path), nil
	}
}

// withPvesh runs a loop on the node, after one login.
func (c *cluster) withPvesh(_ context.Context, job string) ([][]string, error) {
	script := map[string]string{
		createUsers: fmt.Sprintf("for i in $(seq 0 %d); do pvesh create /access/users --userid %s$i@pve; done", users-1, prefix),
		createGuests: fmt.Sprintf("for i in $(seq %d %d); do pvesh create /nodes/localhost/qemu --vmid $i --name %s$i --memory 128; done",
			firstGuest, firstGuest+guests-1, prefix),
		showStatus: "for p in status resources ha/status/current; do pvesh get /cluster/$p; done",
	}[job]
	if script == "" {
		return nil, nil
	}
	return [][]string{c.overSSH("set -e; " + script)}, nil
}
