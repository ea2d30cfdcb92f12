package night_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

var overlapsFlag = flag.Int("overlaps", 12, "how many times a QDevice's host and its nodes are upgraded together, each with the next seed")

const (
	leaseFile = "/etc/pve/priv/pxrun-lease.json"
	withVote  = "quorum {\n  device {\n    model: net\n    net {\n      algorithm: ffsplit\n      host: " + subnet + "91\n      tls: on\n    }\n    votes: 1\n  }\n"
)

// twoNodesAndArbiter adds the cluster pve, with an HA guest on each node, and its QDevice's host arbiter. All have an update.
// The nodes of far are in the same lab, and form no cluster yet.
func (n *night) twoNodesAndArbiter(far ...string) {
	n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
		for i, name := range far {
			hosts = append(hosts, lab.HostSpec{Name: name, Address: fmt.Sprint(subnet, 71+i), PVE: "9.1.8"})
		}
		for i := range hosts {
			if hosts[i].PVE != "" {
				hosts[i].Packages = []string{"corosync-qdevice"}
			}
		}
		f.Corosync = strings.Replace(f.Corosync, "quorum {\n", withVote, 1)
		f.HA = map[string]string{"resources.cfg": "vm: 101\n\tstate started\n\nvm: 102\n\tstate started\n"}
		return append(hosts, lab.HostSpec{Name: "arbiter", Address: subnet + "91", Packages: []string{"corosync-qnetd"}, Updates: []string{"libc"}})
	}
	n.cluster("pve", 2, "libc")
	n.prepare = nil
	n.site = strings.Replace(n.site, `node "far1"`, "}\ncluster \"far\" {\nnode \"far1\"", 1)
	login := regexp.MustCompile(`(?s)ssh \{.*?\}`).FindString(n.site)
	n.site += fmt.Sprintf("host \"arbiter\" {\n address = %q\n host_key = %q\n %s\n}\n", subnet+"91", labkit.HostKey(n.t, n.labs[0], "arbiter"), login)
}

// farCluster lets far1 and far2 form a cluster that uses the arbiter too.
func (n *night) farCluster() {
	conf := strings.NewReplacer("pve", "far", subnet+"11", subnet+"71", subnet+"22", subnet+"72").Replace(n.file("pve1", "/etc/pve/corosync.conf"))
	require.NoError(n.t, n.labs[0].Form(n.t.Context(), lab.Formed{Node: "far1", Corosync: conf}))
	n.pass(time.Minute)
}

// watchFences returns the nodes that have gone down although nobody has asked them to reboot.
func (n *night) watchFences(nodes ...string) (fenced func() []string) {
	var mu sync.Mutex
	var all []string
	for _, node := range nodes {
		var asked atomic.Bool
		m := n.labs[0].Machine(node)
		m.BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if slices.Equal(p.Argv, []string{"systemctl", "reboot"}) {
				asked.Store(true)
			}
			return 0, false
		})
		m.OnPower(func(up bool) {
			if !up && !asked.Swap(false) {
				mu.Lock()
				defer mu.Unlock()
				all = append(all, node)
			}
		})
	}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

func (n *night) updateBreaksQnetd() {
	for _, kind := range []string{"service-broken", "service-restart"} {
		n.fault(lab.Fault{Kind: kind, Target: "arbiter", Package: "libc6", Value: "corosync-qnetd"})
	}
}

func (n *night) slow(host, phase string, d time.Duration) {
	n.fault(lab.Fault{Kind: "slow", Target: host, Phase: phase, Value: d.String(), Every: phase == "boot:start"})
}

// overlappingRun is a command that an admin starts, and starts again if it fails.
type overlappingRun struct {
	c       *controller
	command []string
	// next and kill are times since the test began. A kill of 0 never happens.
	next, kill, pause time.Duration
	resumes           bool
	tries             int
	exit              chan int // nil while it does not run
	succeeded         bool
}

func (r *overlappingRun) isOver() bool { return r.exit == nil && (r.succeeded || r.tries == 0) }

func (r *overlappingRun) advance(now time.Duration) {
	switch {
	case r.exit == nil && !r.isOver() && now >= r.next:
		c, command, exit := r.c, slices.Clone(r.command), make(chan int, 1)
		r.exit = exit
		r.tries--
		c.Processes.Go(func() { code, _ := c.run(command...); exit <- code })
	case r.exit != nil && len(r.exit) > 0:
		r.succeeded, r.exit, r.next = <-r.exit == 0, nil, now+r.pause
	case r.exit != nil && r.kill > 0 && now >= r.kill:
		r.c, r.exit, r.kill = r.c.kill(), nil, 0
		r.command, r.next, r.tries = []string{"resume", "--auto-approve"}, now+3*r.pause, 0
		if r.resumes {
			r.tries = 1
		}
	}
}

func TestScenarioNoNodeIsFencedWhileTheQDevicesHostIsPatched(t *testing.T) {
	for i := range *overlapsFlag {
		seed := *seedFlag + uint64(i)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) { playOverlap(t, n, seed) })
		})
	}
}

func playOverlap(t *testing.T, n *night, seed uint64) {
	draw := rand.New(rand.NewPCG(seed, 0))
	between := func(least, most int) time.Duration { return time.Duration(least+draw.IntN(most-least+1)) * time.Second }
	n.twoNodesAndArbiter()
	n.pass(2 * time.Minute) // HA opens its watchdogs.
	fenced := n.watchFences("pve1", "pve2")
	installation, breaks := between(90, 480), draw.IntN(4) > 0
	n.slow("arbiter", "apt:setup", installation)
	if breaks {
		n.updateBreaksQnetd()
	} else {
		n.asksForReboot("arbiter")
	}
	for _, host := range []string{"arbiter", "pve1", "pve2"} {
		n.slow(host, "boot:start", between(120, 240)) // A watchdog needs a minute.
	}
	hosts := &overlappingRun{c: n.laptop("ann"), command: patchHosts("--arg", "healthy_within=30s"), tries: 1}
	nodes := &overlappingRun{c: n.laptop("bob"), tries: 12, command: []string{
		"apply", []string{"rolling_upgrade", "rolling_reboot"}[draw.IntN(2)], "--auto-approve", "--arg", "reboot=always", "--arg", "soak=0s",
	}}
	offset := between(-90, 90)
	hosts.next, nodes.next = max(-offset, 0), max(offset, 0)
	isUndisturbed := !breaks
	for i, r := range []*overlappingRun{hosts, nodes} {
		r.pause, r.resumes = between(60, 120), draw.IntN(2) == 0
		if kill := r.next + between(1, 120); seed>>i&1 == 1 { // Four seeds in a row have each combination of kills.
			r.kill, isUndisturbed = kill, false
		}
	}
	t.Logf("installation %s, breaks qnetd %t, hosts at %s, killed at %s; %s at %s, killed at %s",
		installation, breaks, hosts.next, hosts.kill, nodes.command[1], nodes.next, nodes.kill)

	began := time.Now()
	for !hosts.isOver() || !nodes.isOver() {
		require.Less(t, time.Since(began), 3*time.Hour, "a run does not end")
		if hosts.isOver() && breaks && time.Since(began) > installation+10*time.Minute {
			nodes.tries = 0 // The QDevice stays broken.
		}
		hosts.advance(time.Since(began))
		nodes.advance(time.Since(began))
		n.step()
		require.Empty(t, fenced())
	}
	n.pass(installation + 3*time.Minute) // The work of a killed run goes on.
	require.Empty(t, fenced())
	if isUndisturbed {
		require.True(t, hosts.succeeded && nodes.succeeded, "one run only delays the other")
		require.True(t, n.hasNewLibc("arbiter"))
	}
}

// occupy lets another run hold the lease of a cluster. It returns whether that run has ended.
func (n *night) occupy(cluster string, d time.Duration) (ended func() bool) {
	site := n.site
	n.site += fmt.Sprintf("runbook \"occupy\" {\n cluster = cluster.%[1]s\n hosts = [cluster.%[1]s.%[1]s1]\n"+
		" task \"command\" \"wait\" {\n run = \"sleep %d; echo done >/root/occupied\"\n timeout = \"2h\"\n}\n}\n", cluster, int(d.Seconds()))
	n.laptop("bob").start("apply", "occupy", "--auto-approve")
	n.site = site
	n.until(func() bool { return n.file(cluster+"1", leaseFile) != "" })
	return func() bool { return n.file(cluster+"1", "/root/occupied") != "" }
}

func (n *night) requireNoLeaseOrNote(nodes ...string) {
	n.t.Helper()
	for _, node := range nodes {
		require.Empty(n.t, n.file(node, leaseFile), node)
		require.Empty(n.t, n.file(node, "/run/lock/pxrun/lease.json"), node)
		require.Empty(n.t, n.file(node, infra.WorkNotes+"arbiter"), node)
	}
}

func TestScenarioWorkOnTheQDevicesHostWaitsForTheClustersLease(t *testing.T) {
	for _, runbook := range []string{"host_upgrade", "boot", "update", "libc", "qnetd", "script"} {
		t.Run(runbook, func(t *testing.T) {
			withServers(t, func(t *testing.T, n *night) {
				n.script("script", `task("service", {name = "corosync-qnetd", state = "restarted", hosts = {"arbiter"}})`)
				ann := n.laptop("ann")
				ann.ask("arbiter", "apt-get update")
				ended := n.occupy("pve", 4*time.Minute)
				ann.must("apply", runbook, "--auto-approve", "--limit", "arbiter")
				require.True(t, ended())
				n.requireNoLeaseOrNote("pve1", "pve2")
			})
		})
	}
}

func TestScenarioTheQDevicesHostIsSkippedIfAClusterStaysLocked(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.twoNodesAndArbiter("far1", "far2")
		n.farCluster()
		n.site += "runbook \"touch\" {\n cluster = cluster.far\n task \"command\" \"now\" { run = \"true\" }\n}\n"
		ended := n.occupy("pve", 40*time.Minute)
		ann, cid := n.laptop("ann"), n.laptop("cid")
		meanwhile := make(chan int, 1)
		cid.Processes.Go(func() {
			<-time.After(5*time.Minute + 5*time.Second)
			code, _ := cid.run("apply", "touch", "--auto-approve")
			meanwhile <- code
		})
		rows := ann.expectHosts(patchHosts(), exitFailed, hostResults{"arbiter": module.PatchNotPatched})
		require.Contains(t, rows["arbiter"].Detail, "busy:arbiter:lease")
		require.False(t, ended() || n.hasNewLibc("arbiter"))
		require.Zero(t, <-meanwhile, "a run that waits for one cluster does not block the other")

		var held atomic.Bool
		n.labs[0].Machine("arbiter").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if slices.Contains(p.Argv, "Dpkg::Options::=--force-confold") {
				held.Store(strings.Contains(n.file("pve1", leaseFile), "host_upgrade") && strings.Contains(n.file("far1", leaseFile), "host_upgrade"))
			}
			return 0, false
		})
		ann.expectHosts(patchHosts(), 0, hostResults{"arbiter": module.PatchUpdated})
		require.True(t, held.Load(), "the installation has both leases")
		n.requireNoLeaseOrNote("pve1", "pve2", "far1", "far2")
	})
}

func TestScenarioAGuestWithAQDeviceIsPatchedUnderTheClustersLease(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.twoNodesAndArbiter("far1")
		require.NoError(t, n.labs[0].Form(t.Context(), lab.Formed{
			Node: "far1", Files: map[string]string{"storage.cfg": thinStorage},
			Guests: map[string][]guest.Spec{"far1": {{
				ID: 200, Type: "lxc", Running: true, Tags: []string{"patch"}, Disks: []guest.Disk{{Storage: "thin", SizeGiB: 1}}, System: "arbiter",
			}}},
		}))
		n.pass(2 * time.Minute)
		fenced := n.watchFences("pve1", "pve2")
		n.slow("arbiter", "apt:setup", 20*time.Minute)
		ended, ann := n.occupy("pve", 3*time.Minute), n.laptop("ann")
		ann.start(patchCommand("--cluster", "far")...)
		n.until(func() bool { return n.hasNewLibc("arbiter") })
		require.True(t, ended())
		require.Contains(t, n.file("pve1", leaseFile), "guest_upgrade")

		ann.kill()
		n.pass(3 * time.Minute)
		code, out := n.laptop("cid").run(rebootNodes("--cluster", "pve")...)
		require.NotZero(t, code, out)
		require.Contains(t, out, "busy:ct200:qdevice")
		require.Empty(t, fenced())
	})
}

func rebootNodes(flags ...string) []string {
	return append([]string{"apply", "rolling_reboot", "--auto-approve", "--arg", "reboot=always", "--arg", "soak=0s", "--limit", "pve1"}, flags...)
}

func TestANodeWaitsForTheInstallationOfAKilledRunOnTheQDevicesHost(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.twoNodesAndArbiter()
		n.slow("arbiter", "apt:setup", 20*time.Minute)
		ann, bob, before := n.laptop("ann"), n.laptop("bob"), n.bootOf("pve1")
		ann.start(patchHosts()...)
		n.until(func() bool { return n.hasNewLibc("arbiter") })
		ann.kill()
		n.pass(3 * time.Minute)
		code, out := bob.run(rebootNodes()...)
		require.NotZero(t, code, out)
		require.Contains(t, out, "busy:arbiter:qdevice")
		require.Equal(t, before, n.bootOf("pve1"))

		n.until(func() bool { return n.shell(t.Context(), "arbiter", `test -z "$(dpkg --audit)"`) == 0 })
		n.fault(lab.Fault{Kind: "sshd-refuse", Target: "arbiter"})
		code, out = bob.run(rebootNodes()...)
		require.NotZero(t, code, out)
		bob.ask("pve2", regexp.MustCompile(`on a node: (rm \S+)`).FindStringSubmatch(out)[1])
		bob.must(rebootNodes()...)
		require.NotEqual(t, before, n.bootOf("pve1"))
	})
}

func TestTheQDevicesHostIsLeftAloneWhileANodeIsAboutToGoDown(t *testing.T) {
	for name, cause := range map[string]func(n *night){
		"a killed run has ordered the reboot": func(n *night) {
			var isOrdered atomic.Bool
			n.labs[0].Machine("pve2").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
				isReboot := slices.Equal(p.Argv, []string{"systemctl", "reboot"})
				isOrdered.CompareAndSwap(false, isReboot)
				return 0, isReboot // The shutdown takes its time.
			})
			n.site += "runbook \"node\" {\n hosts = [cluster.pve.pve2]\n task \"reboot\" \"now\" { mode = \"always\" }\n}\n"
			bob := n.laptop("bob")
			bob.start("apply", "node", "--auto-approve")
			n.until(isOrdered.Load)
			bob.kill()
			n.pass(3 * time.Minute)
		},
		"it still votes, but no longer answers": func(n *night) { n.fault(lab.Fault{Kind: "sshd-refuse", Target: "pve2"}) },
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, func(t *testing.T, n *night) {
				cause(n)
				rows := n.laptop("ann").expectHosts(patchHosts("--limit", "arbiter"), exitFailed, hostResults{"arbiter": module.PatchNotPatched})
				require.Contains(t, rows["arbiter"].Detail, "infrastructure:arbiter:vote")
				require.False(t, n.hasNewLibc("arbiter"))
				n.requireNoLeaseOrNote("pve1")
			})
		})
	}
}

func TestARunKeepsItsOwnLeaseAfterWorkOnTheQDevicesHost(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		n.site += `runbook "own" {
  cluster = cluster.pve
  task "reboot" "now" {
    hosts = [host.arbiter]
    mode  = "always"
  }
  task "command" "later" {
    hosts = [cluster.pve.pve2]
    run   = "grep -q own ` + leaseFile + ` && sleep 200"
  }
}
`
		before := n.bootOf("arbiter")
		n.laptop("ann").must("apply", "own", "--auto-approve")
		require.NotEqual(t, before, n.bootOf("arbiter"))
		n.requireNoLeaseOrNote("pve1", "pve2")
	})
}

func TestAHostThatIsAContainerRebootsWithoutAKernel(t *testing.T) {
	withOtherHosts(t, func(t *testing.T, n *night) {
		n.asksForReboot("one", "two")
		require.Zero(t, n.shell(t.Context(), "one", "rm /boot/vmlinuz-*; mkdir -p /run/systemd; echo lxc >/run/systemd/container"))
		require.Zero(t, n.shell(t.Context(), "two", "rm /boot/vmlinuz-*"))
		one, two := n.bootOf("one"), n.bootOf("two")
		_, out := n.laptop("ann").run(patchHosts("--limit", "two,one", "--arg", "return_within=3m")...)
		require.Contains(t, out, "next_boot:two:kernel:missing")
		require.Equal(t, two, n.bootOf("two"))
		require.NotEqual(t, one, n.bootOf("one"), out)
	})
}

func TestScenarioAClusterWithItsOwnNameIsFormedOrRefusedInThePlan(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		hosts := []lab.HostSpec{{Name: "pve1", Address: subnet + "11", PVE: "9.1.8"}, {Name: "pve2", Address: subnet + "22", PVE: "9.1.8"}}
		n.site += "cluster \"pve\" {\n" + n.addLab("node", hosts, nil) + "}\n"
		for name, tasks := range map[string]string{
			"joins":   `task "node_join" "all" {}`,
			"other":   `task "node_join" "all" { cluster = "other" }`,
			"options": `task "datacenter" "all" { ha = { shutdown_policy = "migrate" } }`,
		} {
			n.site += fmt.Sprintf("runbook %q {\n cluster = cluster.pve\n task \"cluster_create\" \"form\" { name = \"homelab\" }\n %s\n}\n", name, tasks)
		}
		ann := n.laptop("ann")
		ann.requireRefusal("inventory:pve1:cluster_name", "plan", "other")
		ann.requireRefusal("inventory:pve1:cluster_name", "plan", "options")
		for range 2 {
			ann.must("apply", "joins", "--auto-approve")
		}
		require.Contains(t, n.file("pve2", "/etc/corosync/corosync.conf"), "cluster_name: homelab")
	})
}

func TestScenarioAQDevicesHostServesEachClusterNameOnce(t *testing.T) {
	for name, isRefused := range map[string]bool{"pve": true, "far": false} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.twoNodesAndArbiter("far1", "far2")
				n.site += fmt.Sprintf(`runbook "form" {
  cluster = cluster.far
  task "cluster_create" "form" { name = %q }
  task "node_join" "all" {}
  task "qdevice" "vote" { arbiter = host.arbiter }
}
`, name)
				if isRefused {
					n.laptop("ann").requireRefusal("qdevice:name", "apply", "form", "--auto-approve")
					require.Empty(t, n.file("far1", "/etc/corosync/corosync.conf"))
					return
				}
				n.laptop("ann").must("apply", "form", "--auto-approve")
				require.Contains(t, n.file("far2", "/etc/corosync/corosync.conf"), subnet+"91")
			})
		})
	}
}
