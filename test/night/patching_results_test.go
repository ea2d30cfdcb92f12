package night_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// addService gives the system of a guest a service that restarts after a crash.
func (n *night) addService(id int, name string) {
	n.t.Helper()
	const script = `printf '[Service]\nExecStart=/usr/bin/sleep infinity\nRestart=always\nRestartSec=5\n[Install]\nWantedBy=multi-user.target\n' ` +
		`>/etc/systemd/system/%[1]s.service && systemctl daemon-reload && systemctl enable --now %[1]s`
	require.Zero(n.t, n.shell(n.t.Context(), fmt.Sprint("in", id), fmt.Sprintf(script, name)))
}

func rowOf(t *testing.T, out string, id int) module.PatchedGuest {
	t.Helper()
	row, found := lists.Find(patchRows(out), func(r module.PatchedGuest) bool { return strings.Fields(r.Guest)[1] == fmt.Sprint(id) })
	require.True(t, found, out)
	return row
}

func TestAGuestThatCannotBePatchedFailsTheRunButNotTheOthers(t *testing.T) {
	fault := func(f lab.Fault) func(*night) { return func(n *night) { n.fault(f) } }
	inside := func(host, script string) func(*night) {
		return func(n *night) { require.Zero(n.t, n.shell(n.t.Context(), host, script)) }
	}
	const installs = "^apt-get .*confold --with-new-pkgs upgrade"
	for name, c := range map[string]struct {
		id            int
		cause         func(*night)
		problem       string
		getsTheOthers bool // the guest gets the updates that it can get
	}{
		"no agent":              {id: 204, problem: "vm204:no_agent"},
		"a hung agent":          {id: 201, problem: "vm201:no_agent", cause: fault(lab.Fault{Kind: "guest-agent-silent", Target: "pve1", Value: "201"})},
		"forbidden commands":    {id: 201, problem: "vm201:commands_forbidden", cause: fault(lab.Fault{Kind: "fail", Match: "qm guest exec", Value: frozenAgent, Every: true})},
		"no package manager":    {id: 205, problem: "ct205:no_package_manager"},
		"no snapshots":          {id: 202, problem: "ct202:no_snapshot"},
		"a failed snapshot":     {id: 200, problem: "ct200:snapshot_failed", cause: fault(lab.Fault{Kind: "fail", Match: "pct snapshot", Every: true})},
		"a dead repository":     {id: 200, problem: "ct200:dead_repository", cause: fault(lab.Fault{Kind: "apt-away", Target: "in200"})},
		"a failed download":     {id: 200, problem: "ct200:download_failed", cause: fault(lab.Fault{Kind: "fail", Target: "in200", Match: "^apt-get .*--download-only", Every: true})},
		"a held lock":           {id: 200, problem: "ct200:locked", cause: fault(lab.Fault{Kind: "dpkg-lock", Target: "in200"})},
		"a stale lock":          {id: 200, problem: "ct200:busy", cause: inside("pve1", "pct set 200 --lock snapshot")},
		"a failed first check":  {id: 200, problem: "ct200:check_failed", cause: inside("in200", "touch /root/broken")},
		"apt fails before dpkg": {id: 200, problem: "ct200:install_refused", cause: fault(lab.Fault{Kind: "fail", Target: "in200", Match: installs, Every: true})},
		"apt does nothing":      {id: 200, problem: "ct200:still_pending", cause: fault(lab.Fault{Kind: "fail", Target: "in200", Match: installs, Value: "0:", Every: true})},
		"a kept-back package":   {id: 200, problem: "ct200:kept_back", cause: fault(lab.Fault{Kind: "apt-removes", Target: "in200", Value: "cron"}), getsTheOthers: true},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				if c.cause != nil {
					c.cause(n)
				}
				ann, other := n.laptop("ann"), cmp.Or(map[int]int{201: 200}[c.id], 201)
				command := []string{
					"apply", "guest_upgrade", fmt.Sprintf("--arg=guests=[%d,%d]", c.id, other), "--arg=check=test ! -e /root/broken", withRollbacks, "--auto-approve",
				}
				out := ann.expectPatch(append(command, "--json"), exitFailed, module.PatchNotPatched, module.PatchUpdated)
				require.Equal(t, "patching:"+c.problem, rowOf(t, out, c.id).Problem)
				require.True(t, n.isPatched(other))
				require.False(t, n.hasSnapshot())
				require.Equal(t, 1, n.bootsOf(c.id))
				if c.id <= 202 {
					require.Equal(t, c.getsTheOthers, n.isPatched(c.id))
				}

				code, out := ann.run(command...)
				require.Equal(t, exitFailed, code, out)
				require.NotContains(t, out, "pxrun resume")
				ann.expectPatch(append(command, "--json", "--accept", "patching:"+c.problem), 0)
			})
		})
	}
}

func TestTheTasksAfterThePatchingFollowAnUnpatchedGuestButNoClosedWindow(t *testing.T) {
	for name, c := range map[string]struct {
		fault   lab.Fault
		status  string
		follows bool
	}{
		"not patched": {lab.Fault{Kind: "apt-away", Target: "in200"}, "failed", true},
		"no time":     {lab.Fault{Kind: "slow", Target: "in200", Phase: "apt:setup", Value: "11m"}, "deferred", false},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				n.site += "runbook \"patch\" {\n cluster = cluster.pve\n task \"guest_upgrade\" \"all\" { guests = [200, 201] }\n" +
					" task \"command\" \"next\" { run = \"echo yes >/root/next\" }\n}\n"
				n.nightly("patch", `window = "10m"`)
				n.fault(c.fault)
				n.server("ann")
				n.ends("nightly", c.status)
				require.Equal(t, c.follows, n.file("pve1", "/root/next") != "")
				require.Contains(t, strings.Join(n.subjects("pager"), "\n"), c.status+" (1 not ")
			})
		})
	}
}

func TestAScriptContinuesAfterAnUnpatchedGuestAndFailsAtItsEnd(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.script("patch", `for _, id in ipairs({204, 200, 201}) do task("guest_upgrade", {guests = {id}}) end`, "cluster = cluster.pve")
		n.laptop("ann").expectPatch([]string{"apply", "patch", "--auto-approve", "--json"}, exitFailed, module.PatchNotPatched, module.PatchUpdated, module.PatchUpdated)
	})
}

func TestARowNamesWhatIsHeldAndWhatWasInstalled(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		ann.ask("pve1", "pct exec 200 -- apt-mark hold libc6")
		row := rowOf(t, ann.expectPatch(patchCommand(), 0, module.PatchUpdated), 200)
		require.Contains(t, row.Detail, "libc6")
		require.Equal(t, []string{"patch"}, row.Tags)
		require.Equal(t, []string{"base-files"}, lists.Map(row.Packages, func(p module.PatchedPackage) string { return p.Name }))
		require.Contains(t, rowOf(t, ann.expectPatch(patchCommand(), 0, module.PatchUpToDate), 200).Detail, "libc6")
		require.NotContains(t, ann.ask("pve1", "pct exec 200 -- ls /var/cache/apt/archives"), ".deb")
	})
}

func TestPatchingJudgesTheServicesOfAGuest(t *testing.T) {
	for name, c := range map[string]struct {
		kind, value, within string
		want                module.PatchResult
	}{
		"a restart":                {kind: "service-restart", want: module.PatchUpdated},
		"one crash":                {kind: "daemon-crash", want: module.PatchUpdated},
		"a new name":               {kind: "service-renamed", value: ":store", want: module.PatchUpdated},
		"a crash loop":             {kind: "service-loop", want: module.PatchRolledBack},
		"a failed start":           {kind: "service-broken", want: module.PatchRolledBack},
		"a slow start":             {kind: "service-slow", value: ":5m", want: module.PatchFailed},
		"a slow start within time": {kind: "service-slow", value: ":5m", within: "6m", want: module.PatchUpdated},
		"a short limit":            {kind: "service-restart", within: "1s", want: module.PatchUpdated},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				n.addService(200, "shop")
				n.fault(lab.Fault{Kind: c.kind, Target: "in200", Value: "shop" + c.value, Package: "libc6"})
				code := map[bool]int{false: exitFailed}[c.want == module.PatchUpdated]
				n.laptop("ann").expectPatch(patchCommand(withRollbacks, "--arg=healthy_within="+cmp.Or(c.within, "90s")), code, c.want)
				require.Equal(t, c.want != module.PatchRolledBack, n.isPatched(200))
				require.Equal(t, c.want == module.PatchFailed, n.hasSnapshot())
			})
		})
	}
}

func TestOutdatedProcessesAreNamedAndRebootedOnRequest(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.addService(200, "shop")
		ann := n.laptop("ann")
		require.Contains(t, rowOf(t, ann.expectPatch(patchCommand("--arg=reboot=needed"), 0, module.PatchUpdated), 200).Detail, "shop")
		require.Equal(t, 1, n.bootsOf(200))
		require.NotContains(t, rowOf(t, ann.expectPatch(patchCommand("--arg=reboot=outdated"), 0, module.PatchUpdated), 200).Detail, "shop")
		ann.expectPatch(patchCommand("--arg=reboot=outdated"), 0, module.PatchUpToDate)
		require.Equal(t, 2, n.bootsOf(200))
	})
}

func TestAGuestThatCouldNotStartAgainIsNotRebooted(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		ann.ask("pve1", "sed -i '/^net0:/d' /etc/pve/lxc/200.conf; echo 'net0: name=eth0,bridge=vmbr9' >>/etc/pve/lxc/200.conf")
		out := ann.expectPatch(patchCommand("--arg=reboot=outdated"), 0, module.PatchUpdated, module.PatchUpdated)
		require.True(t, rowOf(t, out, 200).NeedsReboot)
		require.Equal(t, []int{1, 2}, []int{n.bootsOf(200), n.bootsOf(201)})
		ann.requirePatched()
	})
}

func TestOnlyTheNextTwoGuestsDownloadAheadAndOnlyADisturbedGuestIsWatched(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			f.Files = map[string]string{"storage.cfg": thinStorage}
			for id := 200; id < 205; id++ {
				system, disks := fmt.Sprint("in", id), []guest.Disk{{Storage: "thin", SizeGiB: 1}}
				f.Guests["pve1"] = append(f.Guests["pve1"], guest.Spec{ID: id, Type: "lxc", Running: true, Tags: []string{"patch"}, Disks: disks, System: system})
				hosts = append(hosts, lab.HostSpec{Name: system, Address: fmt.Sprint(subnet, id), Updates: []string{"libc"}})
			}
			return hosts
		}
		n.cluster("pve", 1)
		n.addService(201, "shop")
		n.fault(lab.Fault{Kind: "service-restart", Target: "in201", Value: "shop", Package: "libc6"})
		var withArchives []int
		n.onInstallation(201, func(ctx context.Context) {
			withArchives = lists.Filter([]int{200, 201, 202, 203, 204}, func(id int) bool {
				return n.shell(ctx, fmt.Sprint("in", id), "ls /var/cache/apt/archives/*.deb") == 0
			})
		})
		out := n.laptop("ann").expectPatch(patchCommand(), 0)
		require.Equal(t, []int{201, 202, 203}, withArchives)
		require.Equal(t, []string{"ct 201"}, lists.SortedSet(lists.Map(regexp.MustCompile(`(ct \d+) \S+ is healthy`).FindAllStringSubmatch(out, -1),
			func(match []string) string { return match[1] })))
	})
}

func TestOneInterruptFinishesTheGuestThatInstalls(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.addService(200, "shop")
		n.fault(lab.Fault{Kind: "slow", Target: "in200", Phase: "apt:setup", Value: "2m"})
		n.fault(lab.Fault{Kind: "service-restart", Target: "in200", Value: "shop", Package: "libc6"})
		ann := n.laptop("ann")
		var interrupt sync.Once
		ann.onLine = func(line string) {
			if strings.Contains(line, "has installed its updates") {
				interrupt.Do(func() { go ann.Signal(os.Interrupt) })
			}
		}
		ann.expectPatch(patchCommand("--arg=reboot=outdated"), engine.ExitInterrupted, module.PatchUpdated, module.PatchNotAttempted)
		require.False(t, n.hasSnapshot() || n.isPatched(201))
		require.Equal(t, 1, n.bootsOf(200), "no reboot begins after an interrupt")
	})
}

func TestAResumeRollsBackToItsOwnSnapshot(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.fault(lab.Fault{Kind: "apt-broken", Target: "in200", Value: "libc6"})
		n.fault(lab.Fault{Kind: "apt-broken", Target: "in201", Value: "libc6"})
		ann := n.laptop("ann")
		ann.expectPatch(patchCommand(withRollbacks), exitFailed, module.PatchRolledBack, module.PatchNotAttempted)
		require.NoError(t, n.labs[0].ClearFault(1))
		out := ann.expectPatch([]string{"resume", "--auto-approve", "--json"}, exitFailed)
		require.Equal(t, module.PatchUpdated, rowOf(t, out, 200).Result)
		require.Equal(t, module.PatchRolledBack, rowOf(t, out, 201).Result)
		require.False(t, n.hasSnapshot() || n.isPatched(201))
	})
}

func TestThePlanOfPatchingSaysWhatASnapshotCosts(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		plan := func(flags ...string) string {
			return strings.Join(strings.Fields(ann.must(append([]string{"plan", "guest_upgrade", `--arg=tags=["patch"]`}, flags...)...)), " ")
		}
		require.NotRegexp(t, `qcow2|FUSE|unknown time|guests? stops`, plan())
		require.Contains(t, plan("--arg=reboot=needed"), "stops only if")

		ann.ask("pve1", "qm set 201 --scsi1 local:1,format=qcow2; echo 'features: nesting=1,fuse=1' >>/etc/pve/lxc/200.conf")
		require.Regexp(t, `ct 200[^.]* FUSE.*vm 201[^.]* qcow2 \(scsi1\)`, plan())
		ann.ask("pve1", "echo 'mp0: /srv/media,mp=/media' >>/etc/pve/lxc/200.conf")
		require.Regexp(t, `mp0 \(/srv/media\).*patching:ct200:no_snapshot`, plan())
	})
}

func TestALeftSnapshotStopsNoOtherGuest(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.fault(lab.Fault{Kind: "fail", Match: "pct delsnapshot", Every: true})
		ann := n.laptop("ann")
		ann.expectPatch(patchCommand(), 0, module.PatchUpdated, module.PatchUpdated)
		require.Equal(t, "patching:ct200:snapshot_failed", rowOf(t, ann.expectPatch(patchCommand(), exitFailed), 200).Problem)
		require.NoError(t, n.labs[0].ClearFault(1))
		ann.expectPatch(patchCommand(), 0, module.PatchUpToDate, module.PatchUpToDate)
		ann.requirePatched()
	})
}

func TestAReplicatedGuestKeepsNoSnapshotAfterItsRollback(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			f.Files = map[string]string{"storage.cfg": "zfspool: tank\n\tpool tank\n\tcontent images,rootdir\n"}
			for i := range hosts {
				hosts[i].Pools = []string{"tank"}
			}
			return append(hosts, lab.HostSpec{Name: "in200", Address: subnet + "200", Updates: []string{"libc"}})
		}
		n.cluster("pve", 2)
		ann := n.laptop("ann")
		require.NoError(t, n.labs[0].AddGuest(t.Context(), "pve1", guest.Spec{
			ID: 200, Type: "lxc", Running: true, Tags: []string{"patch"}, Disks: []guest.Disk{{Storage: "tank", SizeGiB: 1}}, System: "in200",
		}))
		ann.ask("pve1", "pvesr create-local-job 200-0 pve2 --schedule '1-1 00:00' && pvesr run --id 200-0")
		n.fault(lab.Fault{Kind: "apt-broken", Target: "in200", Value: "libc6"})
		n.onInstallation(200, func(ctx context.Context) { assert.Zero(t, n.shell(ctx, "pve1", "pvesr run --id 200-0")) })
		ann.expectPatch(patchCommand(withRollbacks), exitFailed, module.PatchRolledBack)
		require.False(t, n.hasSnapshot())
	})
}

// onInstallation calls act when the system of a guest starts its installation for the first time.
func (n *night) onInstallation(id int, act func(context.Context)) {
	var once sync.Once
	n.labs[0].Machine(fmt.Sprint("in", id)).BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
		if p.Argv[0] == "systemd-run" && slices.Contains(p.Argv, "install") {
			once.Do(func() { act(ctx) })
		}
		return 0, false
	})
}
