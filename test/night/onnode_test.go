package night_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// computer is a node or a container with pxrun on it. It outlives its controllers, of which each boot starts one.
type computer struct {
	*controller
	name  string
	files func(name string) string
	// boot identifies the running system; "" while it is down.
	boot    func() string
	booted  string
	timer   bool
	restart int

	units map[string]service.Resume // guarded by night.mu
	owner *night
}

// booter is the computer as one of its controllers sees it. A killed one still runs, but must change nothing.
type booter struct {
	*computer
	by *controller
}

func (b booter) Remove(run string) error {
	b.by.mu.Lock()
	dead := b.by.dead
	b.by.mu.Unlock()
	b.owner.mu.Lock()
	defer b.owner.mu.Unlock()
	if !dead {
		delete(b.units, run)
	}
	return nil
}

func (m *computer) Check(service.Resume) error { return nil }

func (m *computer) Install(r service.Resume) error {
	m.owner.mu.Lock()
	defer m.owner.mu.Unlock()
	m.units[r.Run] = r
	return nil
}

func (m *computer) takeUnits() map[string]service.Resume {
	m.owner.mu.Lock()
	defer m.owner.mu.Unlock()
	units := m.units
	m.units = map[string]service.Resume{}
	return units
}

func (m *computer) read(name string) ([]byte, error) {
	if text := m.files(name); text != "" {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

// install puts pxrun on a machine. Its secrets are in files, as a unit needs them.
func (n *night) install(m *computer) *computer {
	m.controller, m.owner, m.units, m.booted = n.laptop("root"), n, map[string]service.Resume{}, m.boot()
	m.on = m
	m.edit(`env = "(PAGER|CHAT)_URL"`, func(match string) string {
		name := strings.ToLower(match[7 : len(match)-5])
		file := filepath.Join(filepath.Dir(m.site), name+".secret")
		require.NoError(n.t, os.WriteFile(file, []byte("generic://mail.invalid/"+name), 0o600))
		return fmt.Sprintf("file = %q", file)
	})
	if m.timer {
		m.startTimer()
	}
	n.machines = append(n.machines, m)
	return m
}

func (m *computer) edit(pattern string, replace func(string) string) {
	text, err := os.ReadFile(m.site)
	require.NoError(m.n.t, err)
	require.NoError(m.n.t, os.WriteFile(m.site, []byte(regexp.MustCompile(pattern).ReplaceAllStringFunc(string(text), replace)), 0o600))
}

func (n *night) onNode(name string, timer bool) *computer {
	node := n.labs[0].Machine(name)
	boot := func() string {
		if !node.Up() {
			return ""
		}
		return node.BootID()
	}
	return n.install(&computer{name: name, timer: timer, boot: boot, files: func(file string) string {
		return map[string]string{"/proc/sys/kernel/random/boot_id": node.BootID()}[file]
	}})
}

// power ends the processes of a machine that has gone down, and starts its timer and units when it is back.
func (m *computer) power() {
	now := m.boot()
	if now == m.booted {
		return
	}
	if m.booted != "" {
		m.controller = m.kill()
		m.on = m
	}
	if m.booted = now; now == "" {
		return
	}
	m.restart++
	c := m.controller
	c.timer = m.timer
	for _, unit := range m.takeUnits() {
		args := slices.Concat(unit.Argv[1:len(unit.Argv)-1], []string{c.state})
		c.Processes.Go(func() { c.main(args, c) })
	}
}

// typed starts a command, and returns what waits for its end.
func (c *controller) typed(args ...string) func() (int, string) {
	var code int
	var out string
	done := make(chan struct{})
	c.Processes.Go(func() {
		defer close(done)
		code, out = c.run(args...)
	})
	return func() (int, string) {
		c.n.t.Helper()
		c.n.until(func() bool {
			select {
			case <-done:
				return true
			default:
				return false
			}
		})
		return code, out
	}
}

var typedUpgrade = []string{"apply", "rolling_upgrade", "--auto-approve", "--arg", "bring_home=moved", "--arg", "soak=10s"}

// follow waits for the next boot of the machine, and then follows its run to the end.
func (m *computer) follow() (int, string) {
	before := m.restart
	m.n.until(func() bool { return m.restart > before })
	return m.typed("runs", "follow")()
}

func TestScenarioAClusterUpgradesItselfUnderItsOwnTimers(t *testing.T) {
	for name, timers := range map[string][]string{"on all nodes": {"pve1", "pve2", "pve3"}, "on one node": {"pve1"}} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.upgradeNightly(`window = "4h"`)
				for _, node := range timers {
					n.onNode(node, true)
				}
				n.until(func() bool { return n.entry("nightly").Claim != nil })
				first := n.entry("nightly").Claim.Controller
				n.until(func() bool { return slices.ContainsFunc(n.hosts, n.drained) })
				n.laptop("ann").must("schedule", "pause", "nightly") // that is for later firings
				o := n.ends("nightly", "changed")
				n.upgraded(n.hosts...)
				require.Equal(t, 1, o.Takeovers)
				require.Equal(t, len(timers) == 1, o.Controller == first, "who has finished it")
				for _, m := range n.machines {
					require.Equal(t, 1, m.restart, m.name)
					require.Empty(t, m.takeUnits(), "the timer needs no unit")
				}
				n.received("pager")
			})
		})
	}
}

func TestScenarioTheCanaryGoesFirstUnderItsOwnTimer(t *testing.T) {
	for name, others := range map[string][]string{"with other timers": {"pve2", "pve3"}, "as the only timer": nil} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.upgradeNightly(`window = "4h"`)
				n.site += `defaults "rolling_upgrade" { canary_nodes = ["pve1"] }`
				canary := n.onNode("pve1", true)
				n.until(func() bool { return n.entry("nightly").Claim != nil })
				for _, node := range others {
					n.onNode(node, true)
				}
				n.until(func() bool { return canary.restart == 1 })
				require.Equal(t, []string{"pve2", "pve3"}, n.having("9.1.8"))
				n.ends("nightly", "changed")
				n.upgraded(n.hosts...)
				n.received("pager")
			})
		})
	}
}

func TestScenarioARunSurvivesAPowerCutOfTheNodeThatHoldsIt(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.upgradeNightly(`window = "4h"`)
		n.onNode("pve3", true)
		n.untilPhase("install")
		n.onNode("pve2", true)
		n.fault(lab.Fault{Kind: "power-off", Target: "pve3"})
		n.pass(5 * time.Minute)
		require.NoError(t, n.labs[0].ClearFault(0))
		n.ends("nightly", "failed")
		require.Equal(t, []string{"pve2", "pve3"}, n.having("9.1.8"), "the power cut is an incident")
		require.False(t, n.drained("pve1"), "the takeover finishes the node that was begun")
		require.Contains(t, n.paged(), "pve3: the node booted without a clean shutdown")
		n.laptop("ann").must("resume", "--auto-approve", "--accept", "boot:pve3")
		for _, node := range n.hosts {
			require.False(t, n.hasManager(node, "9.1.8") || n.drained(node), node)
		}
	})
}

func TestScenarioAnUpgradeTypedOnANodeContinuesAfterItsReboot(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("release")
		m := n.onNode("pve1", false)
		code, out := m.typed(typedUpgrade...)()
		require.Equal(t, 8, code, out)
		require.Contains(t, out, "pxrun runs on pve1")
		require.Contains(t, out, "To follow the run after this machine has rebooted: pxrun runs follow")
		require.NotRegexp(t, "cancelled|interrupted", strings.ReplaceAll(out, "Node services are interrupted", ""))
		require.False(t, n.hasManager("pve2", "9.1.8") || n.hasManager("pve3", "9.1.8"), "its own node goes last")

		elsewhere := n.laptop("bob").typed("runs", "follow")
		code, out = m.follow()
		require.Zero(t, code, out)
		code, out = elsewhere()
		require.Zero(t, code, out)
		n.upgraded(n.hosts...)
		require.Equal(t, 1, m.restart)
		require.Empty(t, m.takeUnits())
		n.received("pager")
	})
}

func TestScenarioAMajorUpgradeTypedOnANodeContinuesAfterItsReboot(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.release = "8.4.21"
		n.threeNodes()
		m := n.onNode("pve2", false)
		wait := m.typed("apply", "major_upgrade", "--auto-approve", "--arg", "soak=0s", "--arg", "bring_home=moved",
			"--arg", `decided={ console = "yes", backups = "yes" }`)
		n.until(func() bool { return strings.Contains(n.log.String(), "an approval is needed") })
		n.pass(time.Second)
		m.must("approve")
		code, out := wait()
		require.Equal(t, 8, code, out)
		code, out = m.follow()
		require.Zero(t, code, out)
		n.upgraded(n.hosts...)
	})
}

// around reboots between commands. The last one runs only if the first counts as changed.
const around = `
runbook "around" {
  cluster = cluster.pve
  task "command" "first" { run = "echo -n F >>/root/visits" }
  %s
    task "command" "before" { run = "echo -n b >>/root/visits" }
    task "reboot" "restart" { mode = "always" }
    task "node_healthy" "verify" {}
    task "command" "after" {
      run  = "echo -n a >>/root/visits"
      when = task.before.changed
    }
  %s
  task "command" "last" {
    run  = "echo -n L >>/root/visits"
    when = task.first.changed
  }
}
`

func TestCommandsAroundTheRebootOfItsOwnNodeRunOnce(t *testing.T) {
	t.Run("typed on a single node", func(t *testing.T) {
		at(t, sunday, func(t *testing.T, n *night) {
			n.cluster("pve", 1)
			n.site += fmt.Sprintf(around, "", "")
			m := n.onNode("pve1", false)
			code, out := m.typed("apply", "around", "--auto-approve")()
			require.Equal(t, 8, code, out)
			code, out = m.follow()
			require.Zero(t, code, out)
			require.Equal(t, "FbaL", n.visits())
		})
	})
	t.Run("in a rolling block that another node takes over", func(t *testing.T) {
		at(t, sunday, func(t *testing.T, n *night) {
			n.cluster("pve", 3)
			n.site += fmt.Sprintf(around, "rolling \"r\" {\n over = cluster.nodes\n task \"drain\" \"d\" {}", "task \"release\" \"r\" {}\n}")
			n.nightly("around")
			n.onNode("pve1", true)
			n.until(func() bool { return n.drained("pve1") })
			n.onNode("pve2", true)
			n.ends("nightly", "changed")
			require.Equal(t, "FbaL,FbaL,FbaL", n.visits())
		})
	})
}

func TestAGuestOfASingleNodeCanOnlyUpgradeItWithoutTheReboot(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		const uuid = "5a0b0000-0000-4000-8000-000000000110"
		n.cluster("pve", 1, "release")
		for _, g := range []guest.Spec{
			{ID: 110, Running: true, OnBoot: true, Options: map[string]string{"smbios1": "uuid=" + uuid}},
			{ID: 111, Running: true},
			{ID: 112, OnBoot: true},
		} {
			require.NoError(t, n.labs[0].AddGuest(t.Context(), "pve1", g))
		}
		files := map[string]string{"/sys/class/dmi/id/product_uuid": uuid + "\n"}
		m := n.install(&computer{name: "vm", files: func(name string) string { return files[name] }, boot: func() string { return "up" }})
		for _, policy := range []string{`guests={ "110" = "leave" }`, "containers=shutdown"} {
			code, out := m.run("plan", "rolling_upgrade", "--arg", "policy=shutdown", "--arg", policy)
			require.Equal(t, 6, code, out)
			require.Regexp(t, `(?s)pxrun itself runs in this guest.*pxrun init.*reboot=never`, out)
			require.Contains(t, out, "onboot is off until pve1 returns to service (vm 112 ")
		}
		code, out := m.typed("apply", "rolling_upgrade", "--auto-approve", "--arg", "reboot=never")()
		require.Zero(t, code, out)
		require.False(t, n.hasManager("pve1", "9.1.8"))
		require.Equal(t, map[int][]string{110: {"pve1"}, 111: {"pve1"}}, n.labs[0].Guests().Places())
	})
}

func TestScenarioAfterTheBootChangedFilesAreLeftToAPerson(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("kernel")
		n.site += "runbook \"one\" {\n cluster = cluster.pve\n rolling \"r\" {\n over = [cluster.pve.pve1]\n task \"drain\" \"d\" {}\n" +
			" task \"reboot\" \"b\" { mode = \"always\" }\n task \"release\" \"r\" {}\n}\n}\n"
		m := n.onNode("pve1", false)
		code, out := m.typed("apply", "one", "--auto-approve")()
		require.Equal(t, 8, code, out)
		m.edit(`"always"`, func(string) string { return `"auto"` })
		code, out = m.follow()
		require.Equal(t, 5, code, out)
		n.pass(time.Second)
		n.received("pager", "(?s)not resumed after the boot.*changed since.*pxrun resume")
		require.Empty(t, m.takeUnits())
		m.must("resume", "--auto-approve", "--accept-changes")
		require.False(t, n.drained("pve1"))
	})
}

func TestWhatCouldNotBeResumedAfterTheBootIsRefusedInThePlan(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("kernel")
		n.site += "variable \"token\" {\n default = \"\"\n sensitive = true\n}\n"
		m := n.onNode("pve1", false)
		refused := func(want string, args ...string) {
			t.Helper()
			code, out := m.run(append([]string{"apply", "rolling_upgrade", "--auto-approve"}, args...)...)
			require.Equal(t, 6, code, out)
			require.Contains(t, strings.Join(strings.Fields(out), " "), want)
			require.False(t, slices.ContainsFunc(n.hosts, n.drained))
			require.Empty(t, m.takeUnits())
		}
		refused("--var token is sensitive", "--var", "token=abcdefgh")
		m.edit(`file = .*pager\.secret"`, func(string) string { return `env = "PAGER_URL"` })
		refused("PAGER_URL is not set")
		m.must("plan", "rolling_upgrade", "--arg", "reboot=never")
		m.must("plan", "rolling_upgrade", "--limit", "pve2,pve3")
	})
}

func TestScenarioAnUpgradeTypedInAContainerContinuesAfterEachMove(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.threeNodes("release")
		mac := regexp.MustCompile(`hwaddr=([^,]+)`).FindStringSubmatch(n.file("pve1", "/etc/pve/nodes/pve1/lxc/200.conf"))[1]
		files := map[string]string{"/proc/net/dev": "  eth0: 1 2\n", "/sys/class/net/eth0/address": strings.ToLower(mac) + "\n"}
		m := n.install(&computer{
			name: "ct", files: func(name string) string { return files[name] },
			boot: func() string { return strings.Join(n.labs[0].Guests().Where(200), "") },
		})
		first := m.controller
		first.typed(slices.Concat(typedUpgrade, []string{"--arg", "containers=restart_container"})...)
		n.until(func() bool { return n.drained("pve2") })
		first.Signal(syscall.SIGHUP) // its terminal is lost
		n.until(func() bool { return m.restart == 2 })
		code, out := m.typed("runs", "follow")()
		require.Zero(t, code, out)
		n.upgraded(n.hosts...)
		require.Equal(t, []string{"pve1"}, n.labs[0].Guests().Where(200))
		require.Empty(t, m.takeUnits())
	})
}
