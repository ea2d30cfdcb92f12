package rolling_test

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// From Proxmox VE 9.3 on, a guest gets a uid, and can then go to no older node.

const created = "meta: creation-qemu=9.0.2,ctime=1700000000"

func toNineThree(s *shape) { s.pve, s.current = lastNineTwo, 0 }

// stampVMs gives the VMs the meta that Proxmox VE writes at their creation.
func (w *world) stampVMs() {
	w.must("pve1", `for f in /etc/pve/nodes/*/qemu-server/*.conf; do echo '`+created+`' >>"$f"; done`)
}

// requireOldMeta wants the guests of the nodes without the update as the upgrade has found them.
func (w *world) requireOldMeta(out string) {
	for _, node := range w.shape.names() {
		if w.hasUpdate(node) {
			continue
		}
		require.Empty(w.t, w.must(node, "grep -ls uid= /etc/pve/local/*/*.conf; true"), out)
		require.Empty(w.t, w.must(node, `for f in /etc/pve/local/qemu-server/*.conf; do [ ! -e "$f" ] || grep -qx '`+created+`' "$f" || echo "$f"; done`), out)
	}
}

func TestScenarioARollbackFromNineThree(t *testing.T) {
	for name, c := range map[string]struct {
		ha   bool
		only []string
	}{
		"of all nodes": {ha: true}, "of all nodes without HA": {},
		"of a canary": {ha: true, only: []string{"--limit", "pve1"}}, "of a canary without HA": {only: []string{"--limit", "pve1"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := three(toNineThree)
			if !c.ha {
				noHA(&s)
			}
			inWorld(t, s, func(t *testing.T, w *world) {
				w.stampVMs()
				admin := w.controller()
				admin.expect(done, slices.Concat(upgradeWords(w), c.only, []string{"--auto-approve", "-i", w.path("site.hcl")})...)
				require.Contains(t, w.must("pve1", "cat /etc/pve/local/qemu-server/100.conf"), "uid=")
				out := admin.expect(done, "apply", "rollback", "--auto-approve", "--arg", "containers=restart_container", "--arg", "bring_home=moved", "-i", w.path("site.hcl"))
				require.False(t, slices.ContainsFunc(s.names(), w.hasUpdate), out)
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(100), out)
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(101), out)
				w.requireOldMeta(out)
				admin.requireFinished(out)
			})
		})
	}
}

func TestScenarioAContainerLeavesABrokenNineThree(t *testing.T) {
	for name, ha := range map[string]bool{"without HA": false, "under HA": true} {
		t.Run(name, func(t *testing.T) {
			s := three(toNineThree, noHA)
			s.guests[2].ha = ha
			inWorld(t, s, func(t *testing.T, w *world) {
				w.stampVMs()
				w.watch.addExcuse(102, "it does not start")
				w.arm(lab.Fault{Kind: "fail", Value: "255:startup for container failed", Phase: "guest:start:ct", Package: "pve-manager=" + s.next(), Every: true})
				code, out := w.controller().upgrade()
				require.Equal(t, partly, code, out)
				where := w.lab.Guests().Where(102)
				require.Len(t, where, 1, out)
				require.False(t, w.hasUpdate(where[0]), out)
				w.requireOldMeta(out)
			})
		})
	}
}

func TestScenarioAnInterruptReturnsContainersFromNineThree(t *testing.T) {
	s := three(toNineThree, noHA)
	s.guests[2].node = "pve2"
	inWorld(t, s, func(t *testing.T, w *world) {
		admin := w.controller()
		var person sync.WaitGroup
		person.Go(func() {
			w.until(w.runs("pve1", 102))
			admin.interrupt()
		})
		code, out := admin.upgrade()
		person.Wait()
		require.Equal(t, interrupted, code, out)
		require.True(t, w.hasUpdate("pve1") && !w.hasUpdate("pve2"), out)
		require.Equal(t, []string{"pve2"}, w.lab.Guests().Where(102), out)
	})
}

func TestScenarioOnlyAWayBackRemovesAUID(t *testing.T) {
	inWorld(t, three(toNineThree, noHA), func(t *testing.T, w *world) {
		admin := w.controller()
		admin.expect(done, append(upgradeWords(w), "--limit", "pve1", "--auto-approve", "-i", w.path("site.hcl"))...)
		out := admin.expect(refused, "plan", "rolling_reboot", "--arg", "reboot=always", "--arg", "containers=restart_container", "--limit", "pve1", "-i", w.path("site.hcl"))
		require.True(t, strings.Contains(out, "9.2.33"), out)
	})
}

func TestScenarioAHalfUpgradedClusterIsReady(t *testing.T) {
	inWorld(t, three(toNineThree, with("containers=restart_container")), func(t *testing.T, w *world) {
		admin := w.controller()
		admin.expect(done, append(upgradeWords(w), "--limit", "pve1,pve2", "--auto-approve", "-i", w.path("site.hcl"))...)
		_, out := admin.run("status", "-i", w.path("site.hcl"))
		require.Contains(t, out, "Readiness")
		require.NotContains(t, out, "guest:vm")
	})
}

func TestScenarioARollbackKeepsTheStoragesReadable(t *testing.T) {
	inWorld(t, three(toNineThree, noHA), func(t *testing.T, w *world) {
		admin := w.controller()
		admin.expect(done, append(upgradeWords(w), "--auto-approve", "-i", w.path("site.hcl"))...)
		w.must("pve1", "pvesm set local --content iso,vm-vol,ct-vol")
		rollback := []string{"apply", "rollback", "--auto-approve", "--arg", "containers=restart_container", "-i", w.path("site.hcl")}
		out := admin.expect(refused, rollback...)
		w.must("pve1", regexp.MustCompile(`pvesm set .*`).FindString(out))
		admin.requireFinished(admin.expect(done, rollback...))
	})
}
