package night_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	thinStorage = "\nlvmthin: thin\n\tthinpool data\n\tvgname pve\n\tcontent images,rootdir\n"
	// untilUpgrade is a health check that an upgrade breaks.
	untilUpgrade  = "! grep -q ' upgrade libc6' /var/log/dpkg.log"
	frozenAgent   = "255:Agent error: Command guest-exec-status has been disabled: the command is not allowed"
	withRollbacks = "--arg=rollback_within=30m"
	exitFailed    = engine.ExitPartly
	exitRefused   = engine.ExitRefused
)

// guestsToPatch adds a node. Of the guests with the tag "patch", ct 200 and vm 201 have updates, and vm 203 is stopped. Of those with
// the tag "odd", ct 202 has updates but no snapshots, vm 204 has no agent, and ct 205 has no package manager.
func (n *night) guestsToPatch() {
	n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
		thin, tags, odd := []guest.Disk{{Storage: "thin", SizeGiB: 1}}, []string{"patch"}, []string{"odd"}
		f.Files = map[string]string{"storage.cfg": "dir: local\n\tpath /var/lib/vz\n\tcontent images,rootdir,backup\n" + thinStorage}
		f.Guests["pve1"] = []guest.Spec{
			{ID: 200, Type: "lxc", Running: true, Tags: tags, Disks: thin, System: "in200"},
			{ID: 201, Running: true, Tags: tags, Disks: thin, System: "in201"},
			{ID: 202, Type: "lxc", Running: true, Tags: odd, Disks: []guest.Disk{{Storage: "local", SizeGiB: 1}}, System: "in202"},
			{ID: 203, Tags: tags, Disks: thin},
			{ID: 204, Running: true, Tags: odd, Disks: thin},
			{ID: 205, Type: "lxc", Running: true, Tags: odd, Disks: thin},
		}
		for id := 200; id <= 202; id++ {
			hosts = append(hosts, lab.HostSpec{Name: fmt.Sprint("in", id), Address: fmt.Sprint(subnet, id), Updates: []string{"libc"}})
		}
		return hosts
	}
	n.cluster("pve", 1)
}

// patching runs a test with those guests.
func patching(t *testing.T, test func(t *testing.T, n *night)) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.guestsToPatch()
		test(t, n)
	})
}

func patchCommand(flags ...string) []string {
	return append([]string{"apply", "guest_upgrade", "--arg", `tags=["patch"]`, "--auto-approve", "--json"}, flags...)
}

// expectPatch runs a command, and checks its exit code and the results of the first guests. It returns the output.
func (c *controller) expectPatch(command []string, code int, results ...module.PatchResult) string {
	c.n.t.Helper()
	got, out := c.run(command...)
	require.Equal(c.n.t, code, got, out)
	rows := patchRows(out)
	require.GreaterOrEqual(c.n.t, len(rows), len(results), out)
	for i, want := range results {
		require.Equal(c.n.t, want, rows[i].Result, out)
	}
	return out
}

// patchRows returns the last row of each guest in the output of --json.
func patchRows(out string) (rows []module.PatchedGuest) {
	for line := range strings.Lines(out) {
		var row module.PatchedGuest
		if strings.Contains(line, `"guest_patched"`) && json.Unmarshal([]byte(line), &row) == nil && row.Result != "" {
			rows = row.AddTo(rows)
		}
	}
	return rows
}

func (n *night) isPatched(id int) bool {
	return strings.Contains(n.file(fmt.Sprint("in", id), "/var/log/dpkg.log"), " upgrade libc6")
}

// tasksOf counts a guest's Proxmox VE tasks of a kind, such as "rollback".
func (n *night) tasksOf(id int, kind string) int {
	log := n.file("pve1", "/var/log/pve/tasks/index") + n.file("pve1", "/var/log/pve/tasks/active")
	found := regexp.MustCompile(fmt.Sprintf(`UPID:\S*:(vz|qm)%s:%d:`, kind, id)).FindAllString(log, -1)
	slices.Sort(found)
	return len(slices.Compact(found))
}

func (n *night) bootsOf(id int) int {
	guests := n.labs[0].Guests().List()
	return guests[slices.IndexFunc(guests, func(s guest.State) bool { return s.ID == id })].Boots
}

func (n *night) hasSnapshot() bool {
	return strings.Contains(n.file("pve1", "/etc/pve/lxc/200.conf")+n.file("pve1", "/etc/pve/qemu-server/201.conf"), "pxrun-patch")
}

// requirePatched asks apt in both guests whether updates are left, and checks that nothing else remains of a run.
func (c *controller) requirePatched() {
	c.n.t.Helper()
	for _, inside := range []string{"pct exec 200", "qm guest exec 201"} {
		left := c.ask("pve1", inside+" -- sh -c 'apt-get -qq update; apt-get -s upgrade; dpkg --audit; ls /var/lib'")
		require.NotRegexp(c.n.t, `Inst \w|half configured|pxrun-upgrade`, left)
	}
	require.False(c.n.t, c.n.hasSnapshot())
}

// afterUpgrade changes what a program of ct 200 does once libc6 is upgraded.
func (n *night) afterUpgrade(program string, code int) {
	n.labs[0].Machine("in200").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		return code, p.Argv[0] == program && n.isPatched(200)
	})
}

func TestScenarioGuestsArePatchedFromASchedule(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.nightly("guest_upgrade", `arguments = { tags = ["patch"] }`)
		n.site += "notify \"results\" {\n url = secret.chat\n on = [\"changed\"]\n}\n"
		ann := n.server("ann")
		n.ends("nightly", "changed")
		n.received("chat", `ct 200 .*: updated.*\nvm 201 .*: updated.*\nvm 203 .*: skipped`)
		ann.requirePatched()
		require.False(t, n.isPatched(202))

		out := ann.expectPatch(patchCommand(), 0, module.PatchUpToDate, module.PatchUpToDate)
		require.Regexp(t, `"run_done".*"status":"ok","summary"`, out, "a refresh is no change")
		require.Equal(t, 1, n.tasksOf(200, "snapshot"), "a guest with nothing to install gets no snapshot")
		require.Equal(t, 1, n.bootsOf(200))
	})
}

func TestNoGuestIsPatchedAfterTheWindow(t *testing.T) {
	for phase, firstIsPatched := range map[string]bool{"apt:setup": true, "apt:download": false} {
		t.Run(phase, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				n.nightly("guest_upgrade", `arguments = { tags = ["patch"] }`, `window = "10m"`)
				n.fault(lab.Fault{Kind: "slow", Target: "in200", Phase: phase, Value: "11m"})
				ann := n.server("ann")
				run := n.ends("nightly", "deferred").Run
				require.Equal(t, firstIsPatched, n.isPatched(200))
				require.Zero(t, n.tasksOf(201, "snapshot"))
				require.False(t, n.isPatched(201) || n.hasSnapshot())

				ann.must("resume", run, "--auto-approve")
				ann.requirePatched()
			})
		})
	}
}

func TestAWaitForALockEndsWithTheWindow(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.nightly("guest_upgrade", `arguments = { tags = ["patch"] }`, `window = "10m"`)
		n.laptop("bob").ask("pve1", "pct set 200 --lock snapshot")
		n.server("ann")
		require.Less(t, n.until(func() bool { return len(n.entry("nightly").History) > 0 }), 15*time.Minute)
		require.False(t, n.isPatched(200))
		require.True(t, n.isPatched(201), "a busy guest lets the others go first")
	})
}

func TestAGuestThatStopsBeforeItsTurnIsSkipped(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		var stop sync.Once
		n.labs[0].Machine("in200").BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
			if p.Argv[0] == "systemd-run" {
				stop.Do(func() {
					n.labs[0].Machine("pve1").Exec(ctx, machine.Proc{Argv: []string{"qm", "stop", "201"}, Dir: "/"})
				})
			}
			return 0, false
		})
		ann.expectPatch(patchCommand(withRollbacks), 0, module.PatchUpdated, module.PatchSkipped)
	})
}

func TestPatchingNeedsAGuest(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		for _, selection := range []string{`tags=[]`, `tags=["typo"]`, `guests=[999]`} {
			code, out := n.laptop("ann").run("plan", "guest_upgrade", "--arg", selection)
			require.Equal(t, 1, code, out)
		}
	})
}

func TestAGuestWithoutSnapshotsNeedsAnAcceptance(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		command := []string{"apply", "guest_upgrade", "--arg", "guests=[202]", "--auto-approve"}
		code, out := ann.run(command...)
		require.Equal(t, exitRefused, code, out)
		require.False(t, n.isPatched(202))

		command = append(command, "--accept", "patching:ct202:no_snapshot", "--arg")
		ann.expectPatch(append(command, "check="+untilUpgrade), exitFailed)
		require.True(t, n.isPatched(202))
		ann.expectPatch(append(command, "check="+untilUpgrade), exitFailed) // No update is left, but the guest is still broken.
		ann.expectPatch(append(command, "check=true"), 0)
	})
}

func TestAFailedUpgradeIsRolledBackOnlyByTheRule(t *testing.T) {
	fault := func(f lab.Fault) func(*night) { return func(n *night) { n.fault(f) } }
	breaksApt := fault(lab.Fault{Kind: "apt-broken", Target: "in200", Value: "libc6"})
	for name, c := range map[string]struct {
		cause                    func(*night)
		argument, within         string
		rollsBack, keepsSnapshot bool
	}{
		"a failing postinst": {cause: breaksApt, rollsBack: true},
		"a failing check":    {argument: "check=" + untilUpgrade, rollsBack: true},
		"an old snapshot":    {cause: breaksApt, within: "1s", keepsSnapshot: true},
		"no answer":          {cause: func(n *night) { n.afterUpgrade("systemctl", 1) }, keepsSnapshot: true},
		"a refused rollback": {cause: fault(lab.Fault{Kind: "fail", Match: "pct rollback", Every: true}), argument: "check=" + untilUpgrade, keepsSnapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				if c.cause != nil {
					c.cause(n)
				}
				ann, result := n.laptop("ann"), module.PatchFailed
				if c.rollsBack {
					result = module.PatchRolledBack
				}
				within := "rollback_within=" + cmp.Or(c.within, "30m")
				ann.expectPatch(patchCommand("--arg", within, "--arg", cmp.Or(c.argument, "check=true")), exitFailed, result, module.PatchNotAttempted)
				require.Equal(t, c.rollsBack, n.bootsOf(200) > 1)
				require.Equal(t, c.keepsSnapshot, n.hasSnapshot())
				require.False(t, n.isPatched(201))
			})
		})
	}
}

func TestPatchingDiscardsNoWritesByDefault(t *testing.T) {
	for name, command := range map[string][]string{
		"the built-in runbook": patchCommand(),
		"a task of the site":   {"apply", "patch", "--auto-approve", "--json"},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				n.site += "runbook \"patch\" {\n cluster = cluster.pve\n task \"guest_upgrade\" \"all\" { guests = [200] }\n}\n"
				n.fault(lab.Fault{Kind: "apt-broken", Target: "in200", Value: "libc6"})
				n.laptop("ann").expectPatch(command, exitFailed, module.PatchFailed)
				require.Zero(t, n.tasksOf(200, "rollback"))
				require.Equal(t, 1, n.bootsOf(200))
				require.True(t, n.hasSnapshot())
			})
		})
	}
}

func TestABrokenGuestIsVerifiedFirstByEachRun(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann, check := n.laptop("ann"), "--arg=check=test -e /root/repaired || "+untilUpgrade
		ann.ask("pve1", "qm guest exec 201 -- touch /root/repaired")
		out := ann.expectPatch(patchCommand(check), exitFailed, module.PatchFailed)
		snapshot := regexp.MustCompile(`pct rollback 200 (pxrun-patch-\w+) --start 1`).FindStringSubmatch(out)[1]
		_, status := ann.run("status", "--json")
		require.Regexp(t, snapshot+`.*\n?.*\n?.*\n?.*patching:ct200:unfinished`, status)

		ann.expectPatch(patchCommand(check, withRollbacks, "--arg=guests=[201]"), exitFailed, module.PatchNotAttempted, module.PatchFailed)
		require.False(t, n.isPatched(201))
		ann.ask("pve1", "pct stop 200")
		ann.expectPatch(patchCommand(check), exitFailed, module.PatchFailed, module.PatchNotAttempted)
		ann.expectPatch(patchCommand(check, "--accept", "patching:ct200:unfinished"), 0, module.PatchNotPatched, module.PatchUpdated)
		require.True(t, n.hasSnapshot())

		ann.ask("pve1", "pct start 200; pct exec 200 -- touch /root/repaired")
		require.NoError(t, n.labs[0].AddUpdates([]string{"in200"}, "libc6=2.41-99"))
		require.Contains(t, ann.must("plan", "guest_upgrade", "--arg", "guests=[200]"), snapshot)
		ann.expectPatch(patchCommand(check), 0, module.PatchUpdated, module.PatchUpToDate)
		ann.requirePatched()
		require.Zero(t, n.tasksOf(200, "rollback"))
		_, status = ann.run("status", "--json")
		require.NotContains(t, status, "patching:")
	})
}

func TestAResumeInstallsACorrectedPackage(t *testing.T) {
	for _, within := range []string{"30m", "0s"} {
		t.Run(within, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				n.fault(lab.Fault{Kind: "apt-broken", Target: "in200", Value: "libc6"})
				ann := n.laptop("ann")
				ann.expectPatch(patchCommand("--arg", "rollback_within="+within), exitFailed)
				require.NoError(t, n.labs[0].ClearFault(1))
				require.NoError(t, n.labs[0].AddUpdates([]string{"in200"}, "libc6=2.41-99"))
				require.Equal(t, module.PatchUpdated, rowOf(t, ann.expectPatch([]string{"resume", "--auto-approve", "--json"}, 0), 200).Result)
				require.Contains(t, ann.ask("pve1", "pct exec 200 -- dpkg-query -W libc6"), "2.41-99")
				ann.requirePatched()
			})
		})
	}
}

func TestAResumeNeverReturnsToAnOldSnapshot(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.fault(lab.Fault{Kind: "slow", Target: "in200", Phase: "apt:setup", Value: "1m"})
		ann := n.laptop("ann")
		ann.start(patchCommand(withRollbacks, "--arg", "check="+untilUpgrade)...)
		n.until(func() bool { return n.isPatched(200) })
		ann = ann.kill()
		n.pass(3 * time.Minute)
		require.NoError(t, n.labs[0].AddUpdates([]string{"in200"}, "libc6=2.41-99")) // so that dpkg has work in the resume too
		ann.expectPatch([]string{"resume", "--auto-approve", "--json"}, exitFailed)
		require.Equal(t, 1, n.bootsOf(200))
		require.True(t, n.hasSnapshot())
	})
}

func TestAGuestIsRebootedOnlyIfAskedAndNeeded(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		ann.ask("pve1", "pct exec 200 -- touch /run/reboot-required")
		ann.expectPatch(patchCommand(), 0, module.PatchUpdated, module.PatchUpdated)
		require.Equal(t, 1, n.bootsOf(200))
		ann.expectPatch(patchCommand("--arg", "reboot=needed"), 0, module.PatchUpdated, module.PatchUpToDate)
		require.Equal(t, []int{2, 1}, []int{n.bootsOf(200), n.bootsOf(201)})
		ann.requirePatched()
	})
}

func TestPatchingOutlastsOrdinaryTrouble(t *testing.T) {
	for name, cause := range map[string]func(*night, *controller){
		"a backup": func(n *night, ann *controller) {
			n.fault(lab.Fault{Kind: "slow", Phase: "backup:run", Value: "20m"})
			ann.ask("pve1", "systemd-run vzdump 200 --storage local; sleep 5")
		},
		"a lost connection": func(n *night, _ *controller) {
			n.fault(lab.Fault{Kind: "cut-ssh", Target: "pve1", Match: `(?s)^\S*pct exec.* poll$`})
		},
		"one failed refresh": func(n *night, _ *controller) {
			n.fault(lab.Fault{Kind: "fail", Target: "in200", Match: "^apt-get .*update"})
		},
		"a lost connection during the download": func(n *night, _ *controller) {
			n.fault(lab.Fault{Kind: "cut-ssh", Target: "pve1", Match: `(?s)^\S*pct exec.* download$`})
		},
		"a frozen agent": func(n *night, _ *controller) {
			n.fault(lab.Fault{Kind: "fail", Target: "pve1", Match: `(?s)^\S*qm guest exec.* (refresh \w+|download)$`, Value: frozenAgent})
		},
		"one failed snapshot": func(n *night, _ *controller) {
			n.fault(lab.Fault{Kind: "fail", Target: "pve1", Match: "pct snapshot"})
		},
		"an interrupted installation": func(n *night, ann *controller) {
			n.fault(lab.Fault{Kind: "apt-broken", Target: "in200", Value: "libc6"})
			ann.ask("pve1", "pct exec 200 -- sh -c 'apt-get update; ! apt-get -y upgrade'")
			require.NoError(n.t, n.labs[0].ClearFault(1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(_ *testing.T, n *night) {
				ann := n.laptop("ann")
				cause(n, ann)
				ann.expectPatch(patchCommand(), 0, module.PatchUpdated, module.PatchUpdated)
				ann.requirePatched()
			})
		})
	}
}

func TestPatchingAsksTheGatesBeforeAndAfterEachGuest(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.files = map[string]string{"members.lua": `local probe = "test ! -e /root/closed && ` + untilUpgrade + `"
if cluster():guest(200):run(probe, {changes = false, check = false}).exit ~= 0 then fail("closed") end
pass("open")`}
		n.site += "gate \"service\" {\n guests = tag(\"patch\")\n script = \"members.lua\"\n}\n"
		ann := n.laptop("ann")
		ann.ask("pve1", "pct exec 200 -- touch /root/closed")
		ann.expectPatch(patchCommand(), exitRefused)
		require.False(t, n.isPatched(200))

		ann.ask("pve1", "pct exec 200 -- rm /root/closed")
		code, out := ann.run(patchCommand(withRollbacks)...)
		require.NotZero(t, code, out)
		require.True(t, n.isPatched(200) && n.hasSnapshot())
		require.False(t, n.isPatched(201))
		require.Equal(t, 1, n.bootsOf(200), "another member may have closed the gate")
	})
}

func (k *cutter) count() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.events)
}

// playPatching kills the run after so many events; 0 is never. The run is then resumed with the state folder of that moment,
// or without it. It returns the types of the events of the first process.
func (n *night) playPatching(check string, after int, keepsState bool) []string {
	n.guestsToPatch()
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
	code, out := ann.run(patchCommand(withRollbacks, "--arg", "check="+check)...)
	if after > 0 {
		if keepsState {
			require.NoError(n.t, os.Chmod(next.state, 0o700))
			next.site = ann.site
		}
		n.pass(3 * time.Minute)
		snapshots, rollbacks := n.tasksOf(200, "snapshot"), n.tasksOf(200, "rollback")
		code, out = next.run("resume", "--auto-approve")
		require.LessOrEqual(n.t, n.tasksOf(200, "rollback")-rollbacks, n.tasksOf(200, "snapshot")-snapshots, "the resume has returned to an old snapshot")
	}
	require.Regexp(n.t, `(?s)running.*running`, next.ask("pve1", "pct status 200; qm status 201"))
	if check == untilUpgrade {
		require.NotZero(n.t, code, out)
		require.False(n.t, n.isPatched(201))
		return seen.events
	}
	require.Zero(n.t, code, out)
	require.Equal(n.t, []int{1, 1}, []int{n.bootsOf(200), n.bootsOf(201)})
	next.requirePatched()
	return seen.events
}

// TestScenarioPatchingIsKilledAndResumed draws a few events; -cuts and -seed choose more and others.
func TestScenarioPatchingIsKilledAndResumed(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]string{"healthy": "true", "unhealthy": untilUpgrade} {
		var events []string
		simulate(t, sunday, func(_ *testing.T, n *night) { events = n.playPatching(check, 0, false) })
		first, last := slices.Index(events, "change_started"), slices.Index(events, "run_done")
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
