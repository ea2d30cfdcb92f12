package night_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const thinStorage = "\nlvmthin: thin\n\tthinpool data\n\tvgname pve\n\tcontent images,rootdir\n"

// patching adds a node with the example that patches guests: ct 200 and vm 201 can be patched, and the others cannot.
func (n *night) patching(check string) {
	const folder = "../../examples/everyday"
	n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
		thin, tags := []guest.Disk{{Storage: "thin", SizeGiB: 1}}, []string{"patch"}
		f.Files = map[string]string{"storage.cfg": "dir: local\n\tpath /var/lib/vz\n\tcontent images,rootdir\n" + thinStorage}
		f.Guests["pve1"] = []guest.Spec{
			{ID: 200, Type: "lxc", Running: true, Tags: tags, Disks: thin, System: "in200"},
			{ID: 201, Running: true, Tags: tags, Disks: thin, System: "in201"},
			{ID: 202, Type: "lxc", Running: true, Tags: tags, Disks: []guest.Disk{{Storage: "local", SizeGiB: 1}}, System: "in202"},
			{ID: 203, Tags: tags, Disks: thin},
			{ID: 204, Running: true, Tags: tags, Disks: thin},
			{ID: 205, Type: "lxc", Running: true, Disks: thin},
		}
		for id := 200; id <= 202; id++ {
			hosts = append(hosts, lab.HostSpec{Name: fmt.Sprint("in", id), Address: fmt.Sprint(subnet, id), Updates: []string{"libc"}})
		}
		return hosts
	}
	n.cluster("pve", 1)
	n.script("patch", n.read(folder, "container-updates.lua"), `argument "tag" { default = "patch" }`, `argument "check" { default = "`+check+`" }`)
	n.nightly("patch")
}

// requirePatched checks which of the guests 200 to 202 have updates left, and that nothing else remains of a run.
func (c *controller) requirePatched(want ...bool) {
	c.n.t.Helper()
	for i, patched := range want {
		inside := []string{"pct exec 200", "qm guest exec 201", "pct exec 202"}[i]
		left := c.ask("pve1", inside+" -- sh -c 'apt-get -qq update; apt-get -s upgrade'")
		require.Equal(c.n.t, patched, !installs.MatchString(left), left)
	}
	c.requireTidy()
}

func (c *controller) requireTidy() {
	c.n.t.Helper()
	require.NotRegexp(c.n.t, `before-patching|lock:`, c.ask("pve1", "cat /etc/pve/lxc/*.conf /etc/pve/qemu-server/*.conf"))
	require.Regexp(c.n.t, `(?s)running.*running`, c.ask("pve1", "pct status 200; qm status 201"))
}

var installs = regexp.MustCompile(`Inst \w`)

const (
	patchSummary = `(?s)200 +guest200 +updated: \d+\n201 +guest201 +updated: \d+\n202 +guest202 +skipped: does not support snapshots\n` +
		`203 +guest203 +skipped: not running\n204 +guest204 +skipped: no response[^\n]*\s*$`
	// untilUpgrade is a health check that an upgrade breaks.
	untilUpgrade   = "! grep -q ' upgrade libc6' /var/log/dpkg.log"
	failureSummary = `(?s)200 +guest200 +rolled back: the health check failed.*201 +guest201 +not attempted`
)

func TestScenarioGuestsArePatchedFromASchedule(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.patching("true")
		ann := n.server("ann")
		n.ends("nightly", "changed")
		n.received("pager", patchSummary)
		ann.requirePatched(true, true, false)
	})
}

func TestPatchingRollsBackAndStopsAfterAFailure(t *testing.T) {
	for name, c := range map[string]struct{ check, phase, want string }{
		"health check": {untilUpgrade, "", failureSummary},
		"upgrade":      {"true", "apt:setup", `(?s)200 +guest200 +rolled back: exit \d+.*201 +guest201 +not attempted`},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.patching(c.check)
				if c.phase != "" {
					n.fault(lab.Fault{Kind: "die", Phase: c.phase})
				}
				ann := n.server("ann")
				n.ends("nightly", "failed")
				n.received("pager", c.want, "patch on pve failed")
				require.Contains(t, ann.ask("pve1", "pvenode task list --vmid 200"), "vzrollback")
				require.NotContains(t, n.file("in201", "/var/log/dpkg.log"), " upgrade libc6")
				ann.requireTidy()
			})
		})
	}
}

func TestPatchingKeepsAGuestThatCouldNotBeChecked(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.patching("true")
		n.fault(lab.Fault{Kind: "cut-ssh", Target: "pve1", Match: `^\S*pct exec.*systemctl show`, Nth: 2})
		ann := n.laptop("ann")
		code, out := ann.run("apply", "patch", "--auto-approve")
		require.NotZero(t, code, out)
		ann.must("resume", "--auto-approve")
		require.NotContains(t, ann.ask("pve1", "pvenode task list --vmid 200"), "vzrollback")
		ann.requirePatched(true, true, false)
	})
}

func TestPatchingNeverReturnsToTheSnapshotOfAnEarlierRun(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.patching(untilUpgrade)
		ann := n.server("ann")
		ann.ask("pve1", "pct snapshot 200 before-patching && qm snapshot 201 before-patching")
		n.ends("nightly", "ok")
		n.received("pager", `200 +guest200 +skipped: an earlier run left`)
	})
}

func TestPatchingTriesTheFailedGuestAgainOnResume(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.patching(untilUpgrade + " || test -e /root/mended")
		ann := n.laptop("ann")
		ann.ask("pve1", "qm guest exec 201 -- touch /root/mended")
		code, out := ann.run("apply", "patch", "--auto-approve")
		require.Equal(t, 5, code, out)
		ann.ask("pve1", "pct exec 200 -- touch /root/mended")
		require.Regexp(t, `200 +guest200 +updated`, ann.must("resume", "--auto-approve"))
		ann.requirePatched(true, true, false)
	})
}

func TestPatchingInstallsACorrectedPackageOnResume(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.patching("true")
		n.fault(lab.Fault{Kind: "die", Phase: "apt:setup"})
		ann := n.laptop("ann")
		code, out := ann.run("apply", "patch", "--auto-approve")
		require.Equal(t, 5, code, out)
		require.NoError(t, n.labs[0].AddUpdates([]string{"in200"}, "libc6=2.41-99"))
		ann.must("resume", "--auto-approve")
		require.Contains(t, ann.ask("pve1", "pct exec 200 -- dpkg-query -W libc6"), "2.41-99")
	})
}

func TestPatchingJudgesAServiceThatCrashesAfterTheUpgrade(t *testing.T) {
	const rolledBack = `200 +guest200 +rolled back: app.service failed`
	for name, c := range map[string]struct {
		restartAfter  time.Duration
		crashedBefore bool
		want          string
	}{
		"stays down":          {want: rolledBack},
		"waits for a restart": {restartAfter: time.Hour, want: rolledBack},
		"was restarted":       {restartAfter: time.Second, want: rolledBack},
		"crashed before too":  {restartAfter: time.Second, crashedBefore: true, want: `200 +guest200 +updated`},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.patching("true")
				inside := n.labs[0].Machine("in200")
				inside.AddUnit(machine.Unit{Name: "app.service", RestartAfter: c.restartAfter})
				require.NoError(t, inside.StartUnit(t.Context(), "app.service"))
				if c.crashedBefore {
					inside.CrashUnit("app.service", machine.SIGSEGV)
				}
				n.fault(lab.Fault{Kind: "daemon-crash", Target: "in200", Value: "app", Package: "libc6", After: 12 * time.Second})
				_, out := n.laptop("ann").run("apply", "patch", "--auto-approve")
				require.Regexp(t, c.want, out)
			})
		})
	}
}

func (k *cutter) count() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.events)
}

// playPatching applies the example, and kills it after so many events; 0 is never. The run is then resumed with the state
// folder of that moment, or without it. It returns the types of the events of the first process.
func (n *night) playPatching(check string, after int, keepsState bool) []string {
	n.patching(check)
	ann, next := n.laptop("ann"), n.laptop("ann")
	var seen cutter
	count := seen.after(cut{}, ann)
	kill := sync.OnceFunc(func() {
		if keepsState {
			assert.NoError(n.t, os.CopyFS(next.state, os.DirFS(ann.state)))
		}
		ann.stop()
	})
	ann.onLine = func(line string) {
		count(line)
		if after > 0 && seen.count() >= after {
			kill()
		}
	}
	code, out := ann.run("apply", "patch", "--auto-approve", "--json")
	if after > 0 {
		if keepsState {
			require.NoError(n.t, os.Chmod(next.state, 0o700))
			next.site = ann.site
		}
		n.pass(3 * time.Minute)
		code, out = next.run("resume", "--auto-approve")
	}
	summaries := slices.DeleteFunc(n.inbox["pager"], func(m string) bool { return !strings.Contains(m, "Guest patching") })
	require.Len(n.t, summaries, 1, out)
	if check == untilUpgrade {
		require.Equal(n.t, 5, code, out)
		require.Regexp(n.t, failureSummary, summaries[0])
		require.Contains(n.t, next.ask("pve1", "pvenode task list --vmid 200"), "vzrollback")
		next.requireTidy()
		return seen.events
	}
	require.Zero(n.t, code, out)
	require.Regexp(n.t, patchSummary, summaries[0])
	next.requirePatched(true, true, false)
	return seen.events
}

// TestScenarioPatchingIsKilledAndResumed draws a few events; -cuts and -seed choose more and others.
func TestScenarioPatchingIsKilledAndResumed(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]string{"healthy": "true", "unhealthy": untilUpgrade} {
		var events []string
		simulate(t, sunday, func(_ *testing.T, n *night) { events = n.playPatching(check, 0, false) })
		first := slices.Index(events, "change_started")
		last := len(events) - 1
		for events[last] != "change_started" { // the summary, which a kill can repeat
			last--
		}
		drawn := rand.New(rand.NewPCG(*seedFlag, 0)).Perm(last - first)
		for i, offset := range drawn[:min(cmp.Or(*cutsFlag, 4), len(drawn))] {
			after := first + offset + 1
			keepsState := i%2 == 0 || offset == 0 // the nodes have no record before the first change
			t.Run(fmt.Sprintf("%s/%d-%s", name, after, events[after-1]), func(t *testing.T) {
				simulate(t, sunday, func(_ *testing.T, n *night) { n.playPatching(check, after, keepsState) })
			})
		}
	}
}

func TestAChangeOfAGuestWaitsForTheJobOfAKilledRun(t *testing.T) {
	for _, call := range []string{`snapshot("new")`, `delete_snapshot("old")`} {
		t.Run(call, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.patching("true")
				n.script("job", "cluster():guest(200):"+call)
				ann := n.laptop("ann")
				ann.ask("pve1", "pct snapshot 200 old")
				ann.start("apply", "job", "--auto-approve")
				n.until(func() bool { return strings.Contains(n.file("pve1", "/etc/pve/lxc/200.conf"), "lock: snapshot") })
				ann.kill().must("plan", "job")
			})
		})
	}
}

func TestARollbackIsRepeatedIfTheGuestHasChangedSinceAKilledOne(t *testing.T) {
	for _, change := range []string{`run("touch /root/new")`, `set({onboot = true})`} {
		t.Run(change, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.patching("true")
				n.script("job", `local g = cluster():guest(200)
if g.host:query("hostname; ls /root"):find("resumed") then g:`+change+` end -- another controller reads text again
g:rollback("old", {start = true})`)
				ann, bob := n.laptop("ann"), n.laptop("bob")
				ann.ask("pve1", "pct snapshot 200 old")
				ann.start("apply", "job", "--auto-approve")
				n.until(func() bool { return strings.Contains(n.file("pve1", "/var/log/pve/tasks/active"), "vzrollback") })
				ann.kill()
				n.pass(3 * time.Minute)
				bob.ask("pve1", "touch /root/resumed")
				bob.must("resume", "--auto-approve", "--on-doubt=continue") // the rollback might have altered the answer
				require.Equal(t, 2, strings.Count(bob.ask("pve1", "pvenode task list --vmid 200 --output-format json"), `"vzrollback"`))
			})
		})
	}
}

func TestAnotherControllerRecognisesTheAnswersOfAKilledScript(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.patching("true")
		n.script("job", `local g = cluster():guest(200)
local text = g.host:query("hostname") .. g:query("echo inside")
g:rollback("old", {start = true})
g.host:write("/root/seen", text)`)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.ask("pve1", "pct snapshot 200 old")
		ann.start("apply", "job", "--auto-approve")
		n.until(func() bool { return strings.Contains(n.file("pve1", "/var/log/pve/tasks/active"), "vzrollback") })
		ann.kill()
		n.pass(3 * time.Minute)
		bob.ask("pve1", "pct start 200 || true")
		bob.must("resume", "--auto-approve")
		require.Regexp(t, `pve1\s*inside`, n.file("pve1", "/root/seen"))
	})
}
