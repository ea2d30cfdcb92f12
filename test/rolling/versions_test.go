package rolling_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// ownUpgrade is a site's runbook without packages_download. It waits on pve1 until the test lets it go on.
const ownUpgrade = `runbook "own" {
  cluster = cluster.lab
  argument "other" {
    type    = list(string)
    default = []
  }
  rolling "nodes" {
    over = cluster.lab.nodes
    task "upgrade" "packages" { allow_other_versions = arg.other }
    task "command" "pause" { run = "touch /root/through; [ $(hostname) != pve1 ] || until [ -e /root/go ]; do sleep 1; done" }
  }
}
`

const (
	shownLibc    = "2.41-12+deb13u1"
	shownManager = "9.2.2"
)

func (w *world) version(node, name string) string {
	p, _ := w.lab.Machine(node).Installed(name)
	return p.Version
}

// publishMore lets Debian replace its libc6 and Proxmox add to its packages. The nodes then do their nightly housekeeping.
func (w *world) publishMore(nodes ...string) {
	require.NoError(w.t, w.lab.AddUpdates(nil, "libc6=2.41-12+deb13u2", "pve-manager=9.2.99", "proxmox-kernel-6.17=6.17.99-1", "sed=5.0-1"))
	for _, node := range nodes {
		w.must(node, "apt-get -qq update && apt-get clean")
	}
}

func (w *world) requireShownVersions(nodes ...string) {
	w.t.Helper()
	for _, node := range nodes {
		require.Equal(w.t, shownLibc, w.version(node, "libc6"), node)
		require.Equal(w.t, shownManager, w.version(node, "pve-manager"), node)
		require.Equal(w.t, "4.9-2", w.version(node, "sed"), node)
		w.must(node, "! ls /boot | grep 6.17.99 && [ ! -e /var/cache/pxrun-packages ] && apt-mark showauto | grep -q 6.17.4-1-pve")
	}
}

func behindWithLibc(t *testing.T, s shape, fetched bool, test func(*testing.T, *world)) {
	t.Helper()
	inWorld(t, s, func(t *testing.T, w *world) {
		require.NoError(t, w.lab.AddUpdates(nil, "libc"))
		for _, node := range s.names() {
			if fetched {
				w.must(node, "apt-get -qq update")
			}
		}
		test(t, w)
	})
}

func TestARunInstallsItsVersionsWhateverIsPublished(t *testing.T) {
	for name, c := range map[string]struct{ fetched, killed bool }{
		"known to the plan":               {fetched: true},
		"fetched by the run, and resumed": {killed: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := shape{nodes: 2, pve: nine, arbiter: true, out: 1}
			behindWithLibc(t, s, c.fetched, func(t *testing.T, w *world) {
				ann, site := w.controller(), w.elsewhere()
				wait := ann.start("apply", "rolling_upgrade", "--arg", "soak=1s", "--arg", `canary_nodes=["pve1"]`)
				w.until(w.has("pve1", "/var/lib/pxrun/rolling.json"))
				w.publishMore("pve1", "pve2")
				if c.killed {
					ann.kill()
					wait()
					w.pass(3 * time.Minute)
					w.controller().expect(done, "resume", "--auto-approve", "-i", site)
				} else {
					code, _ := wait()
					require.Equal(t, done, code)
				}
				w.requireShownVersions("pve1", "pve2")
				shown := w.controller().expect(done, "runs", "show", "-i", site)
				require.Regexp(t, `(?s)Package versions of \S*packages on pve1, pve2.*libc6 +2.41-12 +2.41-12\+deb13u1\n`, shown)
			})
		})
	}
}

func TestASitesOwnRunbookGivesAllNodesTheVersionsOfTheFirst(t *testing.T) {
	behindWithLibc(t, bare(ownUpgrade), false, func(t *testing.T, w *world) {
		wait := w.controller().start("apply", "own")
		w.until(w.has("pve1", "/root/through"))
		w.publishMore("pve2", "pve3")
		w.must("pve3", "apt-get -qqy install pve-manager=9.2.99")
		w.must("pve1", "touch /root/go")
		code, out := wait()
		require.Equal(t, done, code)
		w.requireShownVersions("pve1", "pve2")
		require.Equal(t, shownLibc, w.version("pve3", "libc6"))
		require.Equal(t, "9.2.99", w.version("pve3", "pve-manager"), "nothing is downgraded")
		require.Contains(t, out, "pve-manager 9.2.99 (this run: 9.2.2)")
	})
}

func TestADownloadFixesTheVersionsIfNoCheckFollows(t *testing.T) {
	const runbook = `
runbook "own" {
  cluster = cluster.lab
  task "packages_download" "fetch" { hosts = cluster.lab.nodes }
  task "command" "pause" {
    hosts = [cluster.lab.pve1]
    run   = "touch /root/through; until [ -e /root/go ]; do sleep 1; done"
  }
  rolling "nodes" {
    over = cluster.lab.nodes
    task "upgrade" "packages" {}
  }
}
`
	for name, early := range map[string]bool{"all fetch the same": false, "one fetched before a publication": true} {
		t.Run(name, func(t *testing.T) {
			behindWithLibc(t, bare(runbook), false, func(t *testing.T, w *world) {
				if early {
					w.must("pve2", "apt-get -qq update")
					require.NoError(t, w.lab.AddUpdates(nil, "pve-manager=9.2.50"))
					w.must("pve2", "touch /var/lib/apt/lists") // the lab ages the lists when it publishes
				}
				ann := w.controller()
				saved := t.TempDir() + "/own.plan" // without it, apply would refresh the lists first
				ann.run("plan", "own", "-i", w.path("site.hcl"), "--out", saved)
				wait := ann.start("apply", saved)
				w.until(w.has("pve1", "/root/through"))
				w.publishMore("pve1", "pve2", "pve3")
				w.must("pve1", "touch /root/go")
				code, out := wait()
				require.Equal(t, done, code, out)
				w.requireShownVersions("pve1", "pve2", "pve3")
			})
		})
	}
}

func TestAVersionThatIsGoneIsRefusedBeforeTheFirstDrain(t *testing.T) {
	behindWithLibc(t, shape{nodes: 2, pve: nine, arbiter: true, out: 1}, true, func(t *testing.T, w *world) {
		w.publishMore()
		for _, node := range w.shape.names() {
			w.must(node, "touch /var/lib/apt/lists")
		}
		ann := w.controller()
		saved := t.TempDir() + "/upgrade.plan" // without it, apply would refresh the lists first
		ann.runbook("plan", "--arg", "soak=1s", "--out", saved)
		code, out := ann.run("apply", saved, "-i", w.path("site.hcl"))
		require.Equal(t, refused, code, out)
		require.Contains(t, out, "libc6 2.41-12+deb13u1 is not available, apt would install 2.41-12+deb13u2")
		require.Contains(t, out, "allow_other_versions")
		drained, _ := w.watch.turns("pve1")
		require.False(t, drained)

		ann.expect(done, "resume", "--auto-approve", "--arg", `allow_other_versions=["libc6"]`)
		for _, node := range w.shape.names() {
			require.Equal(t, "2.41-12+deb13u2", w.version(node, "libc6"))
			require.Equal(t, shownManager, w.version(node, "pve-manager"), "the override lets only libc6 pass")
		}
	})
}

func TestScenarioAMajorUpgradeInstallsItsVersionsAfterAKill(t *testing.T) {
	inWorld(t, eights(2), func(t *testing.T, w *world) {
		ann := w.controller()
		args := []string{"apply", "major_upgrade"}
		for _, a := range w.shape.args {
			args = append(args, "--arg", a)
		}
		_, err := w.lab.AddFault(lab.Fault{Kind: "apt-slow", Target: "pve2", Value: "300"})
		require.NoError(t, err)
		wait := ann.start(args...)
		w.until(w.has("pve1", "/var/cache/pxrun-packages/set"))
		w.until(w.has("pve2", "/var/cache/pxrun-major/fetched"))
		ann = ann.kill()
		wait()
		require.NoError(t, w.lab.ClearFault(0))
		require.NoError(t, w.lab.AddUpdates(nil, "pve-manager=9.9.9"))
		w.must("pve2", "rm /var/cache/pxrun-major/fetched")
		w.pass(20 * time.Minute)
		ann.expect(done, "resume", "--auto-approve")
		require.NotEqual(t, "9.9.9", w.version("pve1", "pve-manager"))
		require.Equal(t, w.version("pve1", "pve-manager"), w.version("pve2", "pve-manager"))
		require.Equal(t, "trixie", w.lab.Machine("pve2").BootedDebian())
	})
}
