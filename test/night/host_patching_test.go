package night_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

type hostResults = map[string]module.PatchResult

// otherHostsToPatch makes a site without a cluster. Its hosts one, two and three have an update.
func (n *night) otherHostsToPatch() {
	hosts := []lab.HostSpec{{Name: "one", Address: subnet + "201"}, {Name: "two", Address: subnet + "202"}, {Name: "three", Address: subnet + "203"}}
	for i := range hosts {
		hosts[i].Updates = []string{"libc"}
	}
	n.site += n.addLab("host", hosts, nil)
}

// withOtherHosts runs a test with those hosts.
func withOtherHosts(t *testing.T, test func(t *testing.T, n *night)) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.otherHostsToPatch()
		test(t, n)
	})
}

func patchHosts(flags ...string) []string {
	return append([]string{"apply", "host_upgrade", "--auto-approve", "--json"}, flags...)
}

// expectHosts runs a command, and checks its exit code and all of its rows. Each row must agree with dpkg's log.
func (c *controller) expectHosts(command []string, code int, want hostResults) map[string]module.PatchedGuest {
	t := c.n.t
	t.Helper()
	got, out := c.run(command...)
	require.Equal(t, code, got, out)
	rows, results := map[string]module.PatchedGuest{}, hostResults{}
	for line := range strings.Lines(out) {
		var row module.PatchedGuest
		if json.Unmarshal([]byte(line), &row) == nil && row.Result != "" {
			rows[row.Guest], results[row.Guest] = row, row.Result
		}
	}
	require.Equal(t, want, results, out)
	for host, result := range results {
		switch result {
		case module.PatchUpdated:
			require.True(t, c.n.hasNewLibc(host), host)
			require.NotEmpty(t, rows[host].Packages, host)
			fallthrough
		case module.PatchUpToDate:
			require.NotEmpty(t, c.n.file(host, patch.DateFile), host)
			require.Empty(t, c.n.file(host, patch.BaselineFile), host)
		case module.PatchNotAttempted:
			require.False(t, c.n.hasNewLibc(host), host)
		default:
			require.Empty(t, c.n.file(host, patch.DateFile), host)
		}
	}
	return rows
}

func (n *night) hasNewLibc(host string) bool {
	return strings.Contains(n.file(host, "/var/log/dpkg.log"), " upgrade libc6")
}

func (n *night) asksForReboot(hosts ...string) {
	for _, host := range hosts {
		require.Zero(n.t, n.shell(n.t.Context(), host, "touch /run/reboot-required"))
	}
}

func allHosts(result module.PatchResult) hostResults {
	return hostResults{"one": result, "two": result, "three": result}
}

func TestOtherHostsArePatchedAndRebootedOnlyIfNeeded(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		ann, one, two := n.laptop("ann"), n.bootOf("one"), n.bootOf("two")
		n.asksForReboot("two")
		ann.must("plan", "host_upgrade")
		rows := ann.expectHosts(patchHosts("--limit", "two", "--arg", "reboot=never"), 0, hostResults{"two": module.PatchUpdated})
		require.True(t, rows["two"].NeedsReboot)
		require.Equal(t, two, n.bootOf("two"))
		require.False(t, n.hasNewLibc("one"))

		rows = ann.expectHosts(patchHosts(), 0, hostResults{"one": module.PatchUpdated, "two": module.PatchUpToDate, "three": module.PatchUpdated})
		require.False(t, rows["two"].NeedsReboot)
		require.NotEqual(t, two, n.bootOf("two"))
		require.Equal(t, one, n.bootOf("one"))
		ann.expectHosts(patchHosts(), 0, allHosts(module.PatchUpToDate))
	})
}

func TestAHostThatCannotBePatchedHoldsUpNoOther(t *testing.T) {
	fault := func(f lab.Fault) func(*night) { f.Target = "one"; return func(n *night) { n.fault(f) } }
	script := func(text string) func(*night) {
		return func(n *night) { require.Zero(n.t, n.shell(n.t.Context(), "one", text)) }
	}
	for name, c := range map[string]struct {
		cause  func(*night)
		reason string
	}{
		"switched off":      {fault(lab.Fault{Kind: "power-off"}), "unreachable"},
		"a dead repository": {fault(lab.Fault{Kind: "apt-away"}), "dead_repository"},
		"a held lock":       {fault(lab.Fault{Kind: "dpkg-lock"}), "locked"},
		"a failed download": {fault(lab.Fault{Kind: "fail", Match: "^apt-get .*--download-only", Every: true}), "download_failed"},
		"no apt":            {script("rm /usr/bin/apt-get"), "no_package_manager"},
		"a failing check":   {script("touch /root/ill"), "check_failed"},
		"the next release":  {script("echo 'deb http://deb.debian.org/debian forky main' >/etc/apt/sources.list.d/next.list"), "other_release"},
		"a removal":         {fault(lab.Fault{Kind: "apt-removes", Value: "cron"}), "removals"},
		"its base-files":    {func(n *night) { require.NoError(n.t, n.labs[0].AddUpdates([]string{"one"}, "base-files=14")) }, "other_release"},
	} {
		t.Run(name, func(t *testing.T) {
			withOtherHosts(t, func(t *testing.T, n *night) {
				c.cause(n)
				ann, check, problem := n.laptop("ann"), "--arg=check=test ! -e /root/ill", "patching:one:"+c.reason
				rows := ann.expectHosts(patchHosts(check), exitFailed, hostResults{"one": module.PatchNotPatched, "two": module.PatchUpdated, "three": module.PatchUpdated})
				require.Equal(t, problem, rows["one"].Problem)
				require.False(t, n.hasNewLibc("one"))
				ann.expectHosts(patchHosts(check, "--limit", "one"), exitFailed, hostResults{"one": module.PatchNotPatched})
				rows = ann.expectHosts(patchHosts(check, "--limit", "one", "--accept", problem), 0, hostResults{"one": module.PatchNotPatched})
				require.True(t, rows["one"].Accepted)
			})
		})
	}
}

func TestAHeldPackageOfAHostIsNamed(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.fault(lab.Fault{Kind: "apt-hold", Target: "one", Value: "libc6"})
		_, out := n.laptop("ann").run(patchHosts("--limit", "one")...)
		require.Contains(t, out, "held (libc6)")
		require.NotContains(t, out, module.PatchNotPatched)
		require.False(t, n.hasNewLibc("one"))
	})
}

func TestAHostWithAKeptBackPackageGetsTheRest(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.labs[0].Machine("one").Publish(machine.Package{Name: "sudo", Version: "1.9.17p2-1", Repo: "debian", Depends: []string{"libmissing"}})
		ann := n.laptop("ann")
		rows := ann.expectHosts(patchHosts(), exitFailed, hostResults{"one": module.PatchNotPatched, "two": module.PatchUpdated, "three": module.PatchUpdated})
		require.Equal(t, "patching:one:kept_back", rows["one"].Problem)
		require.NotEmpty(t, rows["one"].Packages)
		require.True(t, n.hasNewLibc("one"))
	})
}

func TestAFailedHostEndsThePatchingUntilItIsRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		fault  lab.Fault
		repair string
	}{
		"a package's script": {fault: lab.Fault{Kind: "apt-broken", Value: "libc6"}},
		"a service":          {fault: lab.Fault{Kind: "daemon-crash", Value: "app", Package: "libc6"}, repair: "systemctl restart app"},
	} {
		for _, next := range [][]string{{"resume", "--auto-approve", "--json"}, patchHosts()} {
			t.Run(name+"/"+next[0], func(t *testing.T) {
				withOtherHosts(t, func(t *testing.T, n *night) {
					two := n.labs[0].Machine("two")
					two.AddUnit(machine.Unit{Name: "app.service"})
					require.NoError(t, two.StartUnit(t.Context(), "app.service"))
					c.fault.Target = "two"
					added, err := n.labs[0].AddFault(c.fault)
					require.NoError(t, err)
					ann := n.laptop("ann")
					ann.expectHosts(patchHosts(), exitFailed, hostResults{"one": module.PatchUpdated, "two": module.PatchFailed, "three": module.PatchNotAttempted})
					code, out := ann.run(next...)
					require.Equal(t, exitFailed, code, out)
					require.False(t, n.hasNewLibc("three"))

					require.NoError(t, n.labs[0].ClearFault(added))
					require.Zero(t, n.shell(t.Context(), "two", c.repair))
					ann.must(next...)
					require.True(t, n.hasNewLibc("three"))
					ann.expectHosts(patchHosts(), 0, allHosts(module.PatchUpToDate))
				})
			})
		}
	}
}

func TestAHostThatStaysDownAfterItsRebootHasFailed(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.asksForReboot("one")
		one := n.labs[0].Machine("one")
		var once sync.Once
		one.BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if slices.Equal(p.Argv, []string{"systemctl", "reboot"}) {
				once.Do(func() { go n.fault(lab.Fault{Kind: "power-off", Target: "one"}) })
				return 0, true
			}
			return 0, false
		})
		ann := n.laptop("ann")
		ann.expectHosts(patchHosts("--arg", "return_within=2m"), exitFailed,
			hostResults{"one": module.PatchFailed, "two": module.PatchNotAttempted, "three": module.PatchNotAttempted})
		ann.expectHosts([]string{"resume", "--auto-approve", "--json"}, engine.ExitFailed,
			hostResults{"one": module.PatchFailed, "two": module.PatchNotAttempted, "three": module.PatchNotAttempted})
		one.PowerOn()
		n.pass(2 * time.Minute)
		ann.expectHosts([]string{"resume", "--auto-approve", "--json"}, 0, allHosts(module.PatchUpdated))
	})
}

func TestAHostThatWouldNotBootIsNotRebooted(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.asksForReboot("one")
		require.Zero(t, n.shell(t.Context(), "one", "echo '/dev/sdz1 /srv ext4 defaults' >>/etc/fstab"))
		ann, before := n.laptop("ann"), n.bootOf("one")
		require.Contains(t, ann.must("plan", "host_upgrade"), "next_boot:one:fstab:/srv")
		require.True(t, ann.expectHosts(patchHosts(), 0, allHosts(module.PatchUpdated))["one"].NeedsReboot)
		require.Equal(t, before, n.bootOf("one"))
	})
}

func TestTheTaskAloneTakesOneHostAtATime(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.site += "runbook \"own\" {\n hosts = \"all\"\n task \"host_upgrade\" \"all\" {}\n}\n"
		n.fault(lab.Fault{Kind: "apt-broken", Target: "two", Value: "libc6"})
		n.laptop("ann").expectHosts([]string{"apply", "own", "--auto-approve", "--json"}, exitFailed,
			hostResults{"one": module.PatchUpdated, "two": module.PatchFailed, "three": module.PatchNotAttempted})
	})
}

func TestPxrunDoesNotRebootItsOwnHost(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.asksForReboot("one")
		before := n.bootOf("one")
		rows := n.onNode("one", false).expectHosts(patchHosts(), 0, allHosts(module.PatchUpdated))
		require.True(t, rows["one"].NeedsReboot)
		require.Equal(t, before, n.bootOf("one"))
	})
}

func TestScenarioOtherHostsArePatchedFromASchedule(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.nightly("host_upgrade", `window = "10m"`)
		n.site += "notify \"results\" {\n url = secret.chat\n on = [\"changed\"]\n}\n"
		n.fault(lab.Fault{Kind: "slow", Target: "two", Phase: "apt:setup", Value: "11m"})
		n.server("ann")
		n.ends("nightly", "deferred")
		require.True(t, n.hasNewLibc("two"))
		require.False(t, n.hasNewLibc("three"))

		n.inbox = map[string][]string{}
		n.skipTo("2027-01-11 02:00")
		n.ends("nightly", "deferred", "changed")
		require.True(t, n.hasNewLibc("three"))
		n.received("chat", `three: updated`)

		n.skipTo("2027-01-12 02:00")
		n.ends("nightly", "deferred", "changed", "ok")
		n.received("chat", `weekly summary`)
		n.received("pager")

		n.fault(lab.Fault{Kind: "apt-away", Target: "two"})
		n.skipTo("2027-01-13 02:00")
		n.ends("nightly", "deferred", "changed", "ok", "failed")
		n.received("pager", `two: not patched`)
	})
}

func TestScenarioAKilledPatchingOfHostsIsResumed(t *testing.T) {
	for _, moment := range []string{"--download-only", "--force-confold", "--unit=pxrun-reboot", "observe", "unpatched", "patched"} {
		t.Run(moment, func(t *testing.T) {
			withOtherHosts(t, func(t *testing.T, n *night) {
				n.asksForReboot("two")
				ann, before := n.laptop("ann"), n.bootOf("two")
				var reached atomic.Bool
				killed := make(chan struct{})
				n.labs[0].Machine("two").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
					isMoment := func(word string) bool { return strings.TrimPrefix(word, "Dpkg::Options::=") == moment }
					if slices.ContainsFunc(p.Argv, isMoment) && reached.CompareAndSwap(false, true) {
						<-killed
					}
					return 0, false
				})
				ann.start(patchHosts()...)
				n.until(reached.Load)
				next := ann.kill()
				close(killed)
				n.pass(5 * time.Minute)
				out := next.must("resume", "--auto-approve")
				for _, host := range []string{"one", "two", "three"} {
					require.Regexp(t, host+`:? +updated`, out)
					require.NotEmpty(t, n.file(host, patch.DateFile))
				}
				require.NotEqual(t, before, n.bootOf("two"))
			})
		})
	}
}

func TestHostUpgradeLeavesNodesAndGuestsAlone(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		n.cluster("far", 1, "libc")
		n.site += "group \"apps\" {\n cluster = cluster.pve\n guests = { app = 300 }\n}\n"
		n.nightly("host_upgrade", `limit = [host.web]`)
		ann := n.laptop("ann")
		require.NotContains(t, ann.must("validate"), "arning")
		for _, flag := range []string{"--limit=far1", `--arg=hosts=far1`, `--arg=hosts=app`} {
			code, out := ann.run(patchHosts(flag)...)
			require.Contains(t, []int{engine.ExitInvalid, engine.ExitFailed}, code, out)
		}
		ann.expectHosts(patchHosts("--arg", "hosts=kind:other,!pbs"), 0,
			hostResults{"nas": module.PatchUpToDate, "arbiter": module.PatchUpdated, "web": module.PatchUpdated})
		require.False(t, n.hasNewLibc("far1"))
	})
}

func TestPatchingHostsSparesThoseWhoDependOnThem(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		require.NoError(t, n.labs[0].AddUpdates([]string{"nas"}, "libc"))
		n.asksForReboot("nas", "arbiter")
		n.fault(lab.Fault{Kind: "power-off", Target: "pve2"})
		n.pass(time.Minute)
		ann, nas, arbiter := n.laptop("ann"), n.bootOf("nas"), n.bootOf("arbiter")
		rows := ann.expectHosts(patchHosts(), exitFailed,
			hostResults{"nas": module.PatchUpdated, "arbiter": module.PatchNotPatched, "pbs": module.PatchUpToDate, "web": module.PatchUpdated})
		require.Equal(t, "patching:arbiter:vote", rows["arbiter"].Problem)
		require.False(t, n.hasNewLibc("arbiter"))
		require.Equal(t, arbiter, n.bootOf("arbiter"))
		require.True(t, rows["nas"].NeedsReboot)
		require.Contains(t, rows["nas"].Detail, "infrastructure:nas:clients")

		n.labs[0].Machine("pve2").PowerOn()
		n.pass(3 * time.Minute)
		ann.expectHosts(patchHosts("--limit", "nas,arbiter"), 0, hostResults{"nas": module.PatchUpToDate, "arbiter": module.PatchUpdated})
		require.NotEqual(t, arbiter, n.bootOf("arbiter"))
		require.Equal(t, nas, n.bootOf("nas"))
	})
}

func TestAPatchedBackupServerRebootsOnlyAfterItsTasks(t *testing.T) {
	for lasts, isRebooted := range map[string]bool{"8m": true, "50m": false} {
		t.Run(lasts, func(t *testing.T) {
			withServers(t, func(t *testing.T, n *night) {
				require.NoError(t, n.labs[0].AddUpdates([]string{"pbs"}, "libc"))
				n.asksForReboot("pbs")
				n.fault(lab.Fault{Kind: "slow", Target: "pve1", Phase: "backup:run", Value: lasts})
				backup, before := make(chan int, 1), n.bootOf("pbs")
				go func() { backup <- n.shell(t.Context(), "pve1", "vzdump 300 --storage vault") }()
				n.pass(10 * time.Second)
				rows := n.laptop("ann").expectHosts(patchHosts("--limit", "pbs"), 0, hostResults{"pbs": module.PatchUpdated})
				require.Equal(t, isRebooted, before != n.bootOf("pbs"))
				require.Equal(t, isRebooted, len(backup) == 1)
				require.Equal(t, !isRebooted, rows["pbs"].NeedsReboot)
				require.Zero(t, <-backup)
			})
		})
	}
}
