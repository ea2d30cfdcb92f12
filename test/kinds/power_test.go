package kinds_test

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/ceph"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/upgrade"
	"github.com/stretchr/testify/require"
)

// plant is a cluster whose guests and nodes are watched.
type plant struct {
	*site
	nodes []string
	ran   map[int][]string

	mu   sync.Mutex
	seen []string // "-100", "+100", "-pve1", in order
}

const ownUUID = "5f0c2a0e-7d0b-4c53-9d58-0a8f5b6a1c11"

func powerGuests(nodes int) map[string][]guest.Spec {
	order := func(n int) map[string]string { return map[string]string{"startup": fmt.Sprint("order=", n)} }
	all := map[string][]guest.Spec{}
	for i, g := range []guest.Spec{
		{ID: 100, Running: true, Options: order(1)},
		{ID: 101, Running: true, Options: order(2), OnBoot: true},
		{ID: 102, Running: true, Options: order(3)}, // under HA
		{ID: 103, OnBoot: true},
		{ID: 104, Running: true, Type: "lxc"}, // under HA
		{ID: 105, Running: true, Type: "lxc"},
		{ID: 106, Running: true, Options: map[string]string{"smbios1": "uuid=" + ownUUID}},
	} {
		node := fmt.Sprint("pve", i%min(nodes, 3)+1)
		all[node] = append(all[node], g)
	}
	return all
}

// withCeph puts monitors and OSDs on the first three nodes.
func withCeph(spec *lab.Spec, f *lab.Formed) {
	c := &ceph.Formed{Packages: map[string]string{}, ActiveManager: "pve1", Flags: []string{"noscrub"}}
	c.Conf = "[global]\n\tfsid = 6c5f1f43-5c3d-4f0e-9a53-0f6f3a1d9b21\n\tmon_host = 192.0.2.11 192.0.2.12 192.0.2.13\n\tpublic_network = 192.0.2.0/24\n"
	for i := range 3 {
		h := &spec.Hosts[i]
		h.Disks = []disk.Spec{{ID: "ata-SSD_" + h.Name}}
		c.Conf += fmt.Sprintf("\n[mon.%s]\n\tpublic_addr = %s\n", h.Name, h.Address)
		c.Packages[h.Name] = "19.2.3-pve2"
		c.Mons, c.Mgrs = append(c.Mons, ceph.FormedDaemon{ID: h.Name, Node: h.Name}), append(c.Mgrs, ceph.FormedDaemon{ID: h.Name, Node: h.Name})
		c.OSDs = append(c.OSDs, ceph.FormedOSD{ID: i, Node: h.Name, Host: h.Name, Class: "ssd", Device: "/dev/disk/by-id/ata-SSD_" + h.Name, Up: true, In: true})
	}
	c.Pools = []ceph.FormedPool{{ID: 1, Name: ".mgr", Size: 3, MinSize: 2, PGs: 1, Rule: "replicated_rule", Applicant: "mgr"}}
	f.Ceph = c
}

func withHA(_ *lab.Spec, f *lab.Formed) {
	f.HA = map[string]string{"resources.cfg": "vm: 102\n\tstate started\n\nct: 104\n\tstate started\n"}
	f.Files = map[string]string{"datacenter.cfg": "ha: shutdown_policy=migrate\n"}
}

type fitting = func(*lab.Spec, *lab.Formed)

func onPlant(t *testing.T, nodes int, fittings []fitting, story func(p *plant)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &plant{site: newSiteWith(t, 0, nodes, func(spec *lab.Spec, f *lab.Formed) {
			if f.Guests = powerGuests(nodes); nodes == 1 {
				f.Corosync = ""
			}
			for _, fit := range fittings {
				fit(spec, f)
			}
		})}
		defer p.close()
		p.write("site.hcl", p.inventory)
		for i := range nodes {
			p.nodes = append(p.nodes, fmt.Sprint("pve", i+1))
		}
		p.ran = p.lab.Guests().Places()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		p.pipes.Go(func() { p.watch(ctx) })
		story(p)
	})
}

func (p *plant) there() (names []string) {
	for _, id := range slices.Sorted(maps.Keys(p.lab.Guests().Places())) {
		names = append(names, fmt.Sprint(id))
	}
	return append(names, p.powered()...)
}

func (p *plant) powered() []string {
	return slices.DeleteFunc(slices.Clone(p.nodes), func(n string) bool { return !p.lab.Machine(n).Powered() })
}

func (p *plant) watch(ctx context.Context) {
	for before := p.there(); p.lab.Clock().Sleep(ctx, 500*time.Millisecond) == nil; {
		now := p.there()
		p.mu.Lock()
		for sign, lists := range map[string][2][]string{"-": {before, now}, "+": {now, before}} {
			for _, name := range lists[0] {
				if !slices.Contains(lists[1], name) {
					p.seen = append(p.seen, sign+name)
				}
			}
		}
		p.mu.Unlock()
		before = now
	}
}

// inOrder requires that each of the events happened once, and in this order.
func (p *plant) inOrder(events ...string) {
	p.t.Helper()
	p.pass(time.Second)
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Equal(p.t, events, slices.DeleteFunc(slices.Clone(p.seen), func(e string) bool { return !slices.Contains(events, e) }), "%v", p.seen)
}

func (p *plant) pass(d time.Duration) { require.NoError(p.t, p.lab.Clock().Sleep(p.t.Context(), d)) }

func (p *plant) fault(f lab.Fault) int {
	id, err := p.lab.AddFault(f)
	require.NoError(p.t, err)
	return id
}

func (p *plant) apply(code int, runbook string, args ...string) string {
	p.t.Helper()
	words := []string{"apply", runbook, "-i", p.dir}
	for _, arg := range args {
		words = append(words, "--arg", arg)
	}
	if !strings.Contains(strings.Join(args, " "), "deadline") {
		words = append(words, "--auto-approve")
	}
	out := p.expect(code, words...)
	p.t.Log(out)
	return out
}

// gate declares a gate block for a guest of pve1.
func (p *plant) gate(name, script, more string) {
	p.shell("qm set 106 --tags db")
	p.write(name+".lua", script)
	p.write(name+".hcl", fmt.Sprintf("gate %[1]q {\nguests = tag(\"db\")\nscript = \"%[1]s.lua\"\n%s\n}\n", name, more))
}

// offBy waits until only some nodes have power.
func (p *plant) offBy(limit time.Time, but ...string) {
	p.t.Helper()
	for !slices.Equal(p.powered(), but) && time.Now().Before(limit) {
		p.pass(time.Second)
	}
	require.ElementsMatch(p.t, but, p.powered())
}

func (p *plant) switchOn(nodes ...string) {
	p.pass(time.Second)
	for _, n := range nodes {
		p.lab.Machine(n).PowerOn()
	}
}

// runsOn gives the machine of pxrun one file, by which it recognizes itself.
func (p *plant) runsOn(file string, content []byte) {
	p.modules = upgrade.AllOn(func(name string) ([]byte, error) {
		if name == file {
			return content, nil
		}
		return nil, fs.ErrNotExist
	})
}

// asBefore requires the same guests in the same places, and nothing left of the stop.
func (p *plant) asBefore() {
	p.t.Helper()
	require.Equal(p.t, p.ran, p.lab.Guests().Places())
	p.shell(`grep -q 'onboot: 1' /etc/pve/nodes/*/qemu-server/103.conf; grep -q 'onboot: 1' /etc/pve/nodes/*/qemu-server/101.conf
if grep -s stopped /etc/pve/ha/resources.cfg; then exit 1; fi`)
	for _, n := range p.nodes {
		_, err := p.lab.Machine(n).FS.ReadFile(power.File)
		require.ErrorIs(p.t, err, fs.ErrNotExist)
	}
}

func TestAPlannedStopAndStartKeepTheOrder(t *testing.T) {
	onPlant(t, 4, []fitting{withCeph, withHA}, func(p *plant) {
		require.Contains(p.t, p.apply(0, "cluster_start"), "no shutdown record was found on")
		p.expect(engine.ExitInvalid, "apply", "cluster_stop", "-i", p.dir) // nobody can approve
		p.shell("for n in 2 3 4; do echo wakeonlan: bc:24:11:00:00:0$n >/etc/pve/nodes/pve$n/config; done")
		boot, err := p.lab.Machine("pve2").FS.ReadFile("/proc/sys/kernel/random/boot_id")
		require.NoError(p.t, err)
		p.runsOn("/proc/sys/kernel/random/boot_id", boot)
		require.NotContains(p.t, p.apply(0, "cluster_stop"), "lease")
		require.Equal(p.t, p.nodes, p.powered(), "the run ends before its nodes")
		p.shell("ceph osd dump | grep noout")
		p.offBy(time.Now().Add(2 * time.Minute))
		p.inOrder("-104", "-102", "-101", "-100", "-pve4", "-pve3", "-pve2")

		defer time.AfterFunc(time.Minute, p.lab.Machine("pve1").PowerOn).Stop()
		p.apply(0, "cluster_start")
		p.inOrder("+100", "+101", "+102", "+104")
		require.NotContains(p.t, p.seen, "+103")
		p.asBefore()
		p.shell("ceph osd dump | grep flags | grep noscrub | grep -v noout")
	})
}

func TestADeadlineIsKept(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.fault(lab.Fault{Kind: "guest-deaf", Value: "102"})
		p.fault(lab.Fault{Kind: "guest-lock", Target: "pve3", Value: "105"})
		p.runsOn("/sys/class/dmi/id/product_uuid", []byte(ownUUID))
		p.gate("behind", `retry("the replica is behind")`, "")
		p.gate("stuck", `self:run("sleep 9999", {changes = false})`, `limit = "1h"`)
		limit := time.Now().Add(4 * time.Minute)
		out := p.apply(0, "cluster_stop", "deadline=4m")
		require.Contains(p.t, out, `pve1: continuing although the gate "behind" is closed: the replica is behind`)
		require.Contains(p.t, out, `pve1: continuing although the gate "stuck" is closed: no response within 5s`)
		require.Regexp(p.t, `vm 102 .* was forced to stop`, out)
		require.Equal(p.t, 1, strings.Count(out, "forced to stop"))
		require.Regexp(p.t, `continuing although ct 105 .* backup`, out)
		require.Equal(p.t, map[int][]string{106: {"pve1"}}, p.lab.Guests().Places(), "its own guest outlasts the run")
		p.offBy(limit)
		p.inOrder("-105", "-101", "-100", "-102", "-106", "-pve1") // the deaf guest has had all the time there was

		p.switchOn(p.nodes...) // at night
		p.pass(4 * time.Minute)
		require.Equal(p.t, map[int][]string{101: {"pve2"}, 102: {"pve3"}, 104: {"pve2"}}, p.lab.Guests().Places())
		_, status := p.run("status", "-i", p.dir)
		require.Contains(p.t, status, "pxrun apply cluster_start")
		require.Contains(p.t, p.apply(0, "cluster_start"), "the cluster stop forced vm 102")
		p.asBefore()
	})
}

func TestScenarioNothingHoldsUpADeadline(t *testing.T) {
	for name, c := range map[string]struct {
		faults []lab.Fault
		with   []fitting
		says   string
		stays  []string
		code   int
	}{
		"Ceph hangs":    {faults: []lab.Fault{{Kind: "hang", Match: `^\S*ceph `, Every: true}}, with: []fitting{withCeph}, says: "Ceph"},
		"a login hangs": {faults: []lab.Fault{{Kind: "sshd-hang", Target: "pve1"}}, says: "the power-off", stays: []string{"pve1"}, code: engine.ExitPartly},
		"no quorum": {faults: []lab.Fault{
			{Kind: "partition", Value: "pve1|pve2|pve3", After: 12 * time.Second}, {Kind: "guest-deaf", Value: "105"},
		}, with: []fitting{withHA}, says: "no node has quorum"},
		"/etc/pve hangs":      {faults: []lab.Fault{{Kind: "pmxcfs-hang", Target: "pve1", After: 23 * time.Second}}},
		"a full disk":         {faults: []lab.Fault{{Kind: "disk-full", Target: "pve2"}}},
		"the switch dies":     {faults: []lab.Fault{{Kind: "partition", Value: "pve1|pve2|pve3", After: time.Minute}, {Kind: "guest-deaf", Value: "100"}}, with: []fitting{withHA}},
		"connections are cut": {faults: []lab.Fault{{Kind: "sshd-hang", Target: "pve2", After: 25 * time.Second}, {Kind: "cut-ssh", Target: "pve2", After: 26 * time.Second}}, code: engine.ExitPartly},
	} {
		t.Run(name, func(t *testing.T) {
			onPlant(t, 3, c.with, func(p *plant) {
				var ids []int
				for _, f := range c.faults {
					ids = append(ids, p.fault(f))
				}
				p.pass(20 * time.Second)
				limit := time.Now().Add(3 * time.Minute)
				out := p.apply(c.code, "cluster_stop", "deadline=3m")
				require.Contains(p.t, out, c.says)
				require.NotContains(p.t, out, "rebooted during", "no watchdog may fire")
				p.offBy(limit, c.stays...)
				for _, id := range ids {
					require.NoError(p.t, p.lab.ClearFault(id))
				}
				p.switchOn(p.nodes...)
				require.Equal(p.t, len(c.stays) > 0, strings.Contains(p.apply(0, "cluster_start"), "pve1 did not respond when the cluster stop started"))
				p.asBefore()
			})
		})
	}
}

func TestNodesFinishWithoutTheController(t *testing.T) {
	onPlant(t, 1, nil, func(p *plant) {
		limit := time.Now().Add(2 * time.Minute)
		p.fault(lab.Fault{Kind: "sshd-refuse", Target: "pve1", After: 3 * time.Second})
		p.fault(lab.Fault{Kind: "cut-ssh", Target: "pve1", After: 4 * time.Second})
		p.write("notify.hcl", "secret \"chat\" { env = \"CHAT\" }\nnotify \"chat\" { url = secret.chat }\n")
		p.env = []string{"CHAT=ntfy://chat.invalid/ops"}
		out := p.apply(engine.ExitPartly, "cluster_stop", "deadline=2m")
		require.Contains(p.t, out, "pve1 accepted the power-off command and is now unreachable")
		require.Regexp(p.t, `Failed: 1 change made on 1 host\. (?s:.*)Not done:\n.* confirm that pve1 is going to power off\n\n`, out)
		for _, text := range []string{out, p.sent.String(), p.expect(0, "report")} {
			require.Contains(p.t, text, "pxrun apply cluster_start")
			require.NotContains(p.t, text, "pxrun resume")
		}
		p.offBy(limit)
		p.inOrder("-105", "-102", "-101", "-100", "-pve1")
	})
}

func TestAHalfDoneStopIsNotForgotten(t *testing.T) {
	onPlant(t, 2, nil, func(p *plant) {
		id := p.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "100"})
		require.Contains(p.t, p.apply(engine.ExitRefused, "cluster_stop"), "--accept shutdown:vm100")
		require.NoError(p.t, p.lab.ClearFault(id))
		p.gate("db", `fail("the primary is on " .. self.name)`, "")
		require.Regexp(p.t, `"db" is closed: the primary is on pve1(?s:.*)--accept shutdown:gate:db:pve1`, p.apply(engine.ExitRefused, "cluster_stop"))
		p.gate("db", `retry("behind")`, `within = "3s"`)
		require.Contains(p.t, p.apply(engine.ExitRefused, "cluster_stop"), "the gate passes within 3s")
		require.Equal(p.t, p.ran, p.lab.Guests().Places())
		p.fault(lab.Fault{Kind: "guest-deaf", Value: "101"})
		require.Contains(p.t, p.apply(engine.ExitPartly, "cluster_stop", "shutdown_within=20s", `ignore=["gates"]`), "still running: vm:101")
		require.Equal(p.t, map[int][]string{100: {"pve1"}, 101: {"pve2"}}, p.lab.Guests().Places())
		require.Regexp(p.t, `gates \(safety checks\) are skipped(?s:.*)forced to stop`, p.apply(0, "cluster_stop", "shutdown_within=20s", "force=true"))
		require.Contains(p.t, p.apply(0, "cluster_start"), "cancel the scheduled power-off")
		p.pass(time.Minute)
		p.asBefore()
	})
}

func TestScenarioAStartWaitsForANodeThatAnswersBeforeItHasJoined(t *testing.T) {
	onPlant(t, 3, nil, func(p *plant) {
		p.apply(0, "cluster_stop")
		p.offBy(time.Now().Add(2 * time.Minute))
		p.switchOn(p.nodes...)
		p.pass(2 * time.Minute)
		id := p.fault(lab.Fault{Kind: "corosync-down", Target: "pve3"})
		p.pass(20 * time.Second)
		joins := time.AfterFunc(time.Minute, func() { _ = p.lab.ClearFault(id) })
		defer joins.Stop()
		p.apply(0, "cluster_start")
		p.asBefore()
	})
}

func TestScenarioANodeStaysDead(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.apply(0, "cluster_stop")
		p.offBy(time.Now().Add(2 * time.Minute))
		p.switchOn("pve1", "pve2")
		require.Regexp(p.t, `ct 105 .* is not running on pve3`, p.apply(engine.ExitPartly, "cluster_start", "nodes_within=3m"))
		require.Equal(p.t, []string{"100", "101", "104", "106", "pve1", "pve2"}, p.there())
		p.shell("qm shutdown 100")
		p.apply(0, "cluster_start", `dead=["pve3"]`, "skip=[105]")
		require.Equal(p.t, []string{"101", "102", "104", "106", "pve1", "pve2"}, p.there())
		p.switchOn("pve3")
		p.pass(2 * time.Minute)
		require.Contains(p.t, p.apply(0, "cluster_start"), "no shutdown record was found on")
	})
}

func TestNeitherALeaseNorASecretHoldsUpADeadline(t *testing.T) {
	onPlant(t, 2, nil, func(p *plant) {
		p.declare(`task "command" "long" { run = "sleep 100" }`)
		other := &site{t: p.t, lab: p.lab, dir: p.dir, home: p.home}
		defer other.pipes.Wait()
		other.pipes.Go(func() { other.run("apply", "site", "-i", p.dir, "--auto-approve") })
		p.pass(5 * time.Second)
		require.Contains(p.t, p.apply(engine.ExitRefused, "cluster_stop"), "is locked by run")
		p.write("notify.hcl", "secret \"chat\" { env = \"CHAT\" }\nnotify \"chat\" { url = secret.chat }\n")
		p.apply(engine.ExitInvalid, "cluster_stop")
		limit := time.Now().Add(2 * time.Minute)
		require.Contains(p.t, p.apply(0, "cluster_stop", "deadline=2m"), "without some notifications")
		p.gate("db", `pass("yes")`, `secrets = { chat = secret.chat }`)
		require.Contains(p.t, p.apply(0, "cluster_stop", "deadline=2m"), "without the site's gates")
		p.offBy(limit)
	})
}

// Each run is cut off after some time, and then repeated.
func TestScenarioPowerRunsAreCutOff(t *testing.T) {
	for _, seconds := range []int{5, 21} {
		t.Run(fmt.Sprint(seconds), func(t *testing.T) {
			onPlant(t, 3, []fitting{withHA}, func(p *plant) {
				cut := func(runbook string) {
					began := time.Now()
					p.cutAfter, p.cutBy = seconds, func() int { return int(time.Since(began).Seconds()) }
					p.run("apply", runbook, "-i", p.dir, "--auto-approve")
					p.cutAfter = 0
				}
				cut("cluster_stop")
				p.expect(0, "resume", "-i", p.dir, "--auto-approve")
				p.offBy(time.Now().Add(2 * time.Minute))
				p.switchOn(p.nodes...)
				p.pass(2 * time.Minute)
				cut("cluster_start")
				p.apply(0, "cluster_start")
				p.asBefore()
			})
		})
	}
}

func TestScenarioAStopIsNotResumedAfterTheOutage(t *testing.T) {
	onPlant(t, 2, nil, func(p *plant) {
		p.apply(engine.ExitPartly, "cluster_stop", "shutdown_within=5s") // The guests need longer.
		for _, n := range p.nodes {
			p.lab.Machine(n).PowerOff()
		}
		p.switchOn(p.nodes...)
		p.pass(2 * time.Minute)
		p.apply(0, "cluster_start")
		require.Contains(p.t, p.expect(engine.ExitInvalid, "resume", "-i", p.dir, "--auto-approve"), "has booted since")
		p.pass(time.Minute)
		require.Equal(p.t, p.nodes, p.powered())
		p.asBefore()
	})
}
