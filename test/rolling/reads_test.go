package rolling_test

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/sshd"
	"github.com/stretchr/testify/require"
)

const (
	readsPage = "../../docs/internals/reads.md"
	// hookMountPoint is where the kernel hook of proxmox-boot-tool mounts the lab's EFI system partition.
	hookMountPoint = "/var/tmp/espmounts/3C2A-91F4"
	useBootTool    = "echo 3C2A-91F4 >/etc/kernel/proxmox-boot-uuids && proxmox-boot-tool refresh && mkdir -p " + hookMountPoint
)

// auditedCommands returns the words of each command in the first column of the page's table.
func auditedCommands(t *testing.T) (commands [][]string) {
	t.Helper()
	page, err := os.ReadFile(readsPage)
	require.NoError(t, err)
	code := regexp.MustCompile("`([^`]+)`")
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(string(page), -1) {
		for _, m := range code.FindAllStringSubmatch(cell, -1) {
			commands = append(commands, strings.Fields(m[1]))
		}
	}
	return commands
}

func matchesCommand(p *machine.Proc, words []string) bool {
	if variable, _, assigns := strings.Cut(words[0], "="); assigns {
		return p.Env[variable] != "" && matchesCommand(p, words[1:])
	}
	missing := func(word string) bool { return !slices.Contains(p.Args(), word) }
	return p.Name() == words[0] && !slices.ContainsFunc(words[1:], missing)
}

// recordPrograms returns a function that lists the selected command lines which SSH sessions have run since its last call.
func (w *world) recordPrograms(selected func(*machine.Proc) bool) func() []string {
	var mu sync.Mutex
	var lines []string
	for _, host := range w.lab.Spec().Hosts {
		w.lab.Machine(host.Name).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if _, bySSH := p.Tag.(*sshd.Exec); bySSH && selected(p) {
				line := strings.Join(p.Argv, " ")
				mu.Lock()
				defer mu.Unlock()
				lines = lists.AppendNew(lines, line[:min(len(line), 100)])
			}
			return 0, false
		})
	}
	return func() (recorded []string) {
		mu.Lock()
		defer mu.Unlock()
		recorded, lines = lines, nil
		return recorded
	}
}

func TestStatusAndPlansRunOnlyAuditedPrograms(t *testing.T) {
	audited := auditedCommands(t)
	for name, s := range map[string]shape{
		"rolling": three(func(s *shape) { s.ceph, s.zfs, s.twins = true, true, true }),
		"major":   eights(2),
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, s, func(w *world, c *controller) {
				w.must("pve1", useBootTool+" && apt-get update")
				unaudited := w.recordPrograms(func(p *machine.Proc) bool {
					return !slices.ContainsFunc(audited, func(words []string) bool { return matchesCommand(p, words) })
				})
				code, out := c.run("status", "-i", w.path("site.hcl"))
				require.Zero(w.t, code, out)
				code, out = c.runbook("plan")
				require.Zero(w.t, code, out)
				require.Empty(w.t, strings.Join(unaudited(), "\n"), "audit these programs, and list them in %s", readsPage)
				w.must("pve1", "test -d "+hookMountPoint)
				require.Empty(w.t, w.must("pve1", "ls /tmp"))
			})
		})
	}
}

func TestStatusBesideAnUpgrade(t *testing.T) {
	for name, s := range map[string]shape{"cluster": three(), "single node": {nodes: 1, pve: nine, lone: true}} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, s, func(w *world, c *controller) {
				w.must("pve1", useBootTool)
				reader := w.controller()
				status := func() string {
					_, out := reader.run("status", "-i", w.path("site.hcl"), "--json")
					return out
				}
				planned := w.recordPrograms(func(p *machine.Proc) bool { return p.Name() == "ifquery" })
				require.Contains(w.t, status(), `"readiness"`)
				require.NotEmpty(w.t, planned(), "ifquery shows that a readiness plan has run")

				installing, proceed := w.pauseInstallation("pve1")
				defer proceed()
				exit := make(chan int, 1)
				var out string
				go func() {
					var code int
					code, out = c.upgrade()
					exit <- code
				}()
				for paused := false; ; {
					select {
					case <-time.After(30 * time.Second):
						status()
					case <-installing:
						paused, installing = true, nil
						planned()
						require.Contains(w.t, status(), `"state":"unknown"`)
						require.Empty(w.t, planned())
						proceed()
					case code := <-exit:
						require.Zero(w.t, code, out)
						require.True(w.t, paused)
						require.Empty(w.t, c.pending())
						w.must("pve1", "test -d "+hookMountPoint)
						return
					}
				}
			})
		})
	}
}

// pauseInstallation holds the apt that installs on a host until proceed is called.
func (w *world) pauseInstallation(host string) (paused <-chan struct{}, proceed func()) {
	reached, pause := context.WithCancel(w.t.Context())
	released, release := context.WithCancel(w.t.Context())
	w.lab.Machine(host).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		if matchesCommand(p, []string{"apt-get", "Dpkg::Options::=--force-confold", "dist-upgrade"}) {
			pause()
			<-released.Done()
		}
		return 0, false
	})
	return reached.Done(), release
}
