package rolling_test

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
)

// killer reads the events of a run, and kills it at the first of a type that has not killed an earlier run.
type killer struct {
	m      *mix
	at     string
	seen   map[string]bool
	rest   []byte
	killed string
}

func (k *killer) Write(p []byte) (int, error) {
	lines := bytes.Split(append(k.rest, p...), []byte("\n"))
	k.rest = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		var e struct {
			Type, Step, ID string
			Change         struct{ ID string }
		}
		if k.killed != "" || json.Unmarshal(line, &e) != nil || e.Type != k.at {
			continue
		}
		if id := e.Step + " " + e.ID + e.Change.ID; !k.seen[id] {
			k.seen[id], k.killed = true, id
			k.m.next = k.m.next.kill()
		}
	}
	return len(p), nil
}

// killAtEach resumes at once after every kill, and returns the result of the run that survives.
func (m *mix) killAtEach(event string) (code int, out string) {
	seen := map[string]bool{}
	for {
		c, k := m.next, &killer{m: m, at: event, seen: seen}
		c.tap = k
		if len(seen) == 0 {
			code, out = c.upgrade("--json")
		} else {
			code, out = c.run("resume", "--auto-approve", "--json")
		}
		if k.killed == "" {
			m.equal("every node had its kills:", true, len(seen) > 8*m.shape.behind())
			return code, out
		}
		m.keep("killed at "+k.killed, code, "")
	}
}

func switched(node string) func(*mix) bool {
	return func(m *mix) bool {
		_, code := m.w.on(node, "cat /etc/apt/sources.list /etc/apt/sources.list.d/* | grep -q trixie")
		return code == 0
	}
}

// inStage checks that a cut has left pve1 in the stage that the case is about.
func inStage(want major.Stage) func(*mix) {
	return func(m *mix) {
		out, _ := m.w.on("pve1", "sh -c "+shellescape.Quote(major.StageProbe.Script))
		stage, err := major.ParseStage(transport.Result{Stdout: []byte(out)})
		m.equal("reading the stage fails with", nil, err)
		m.equal("pve1 is in stage", want, stage)
	}
}

// keptOut is inStage, and checks that no other command restarts the half upgraded pve1 or returns it to service, or advises that.
func keptOut(want major.Stage, saw string) func(*mix) {
	return func(m *mix) {
		inStage(want)(m)
		site := m.w.path("site.hcl")
		_, out := m.next.run("status", "-i", site)
		m.says("status", out, []string{saw, "do not reboot"}, []string{"release_nodes", "a reboot is due", "apply rolling_reboot"})
		_, out = m.next.run("plan", "release_nodes", "-i", site)
		m.says("the plan of release_nodes", out, []string{"packages: " + saw}, nil)
		code, out := m.next.run("plan", "rolling_upgrade", "-i", site, "--arg", "containers=restart_container")
		m.equal("the plan of rolling_upgrade ends with", refused, code)
		m.says("the plan of rolling_upgrade", out, []string{"preflight major_upgrade", saw}, nil)
		code, out = m.next.run("release", "--all", "-i", site)
		m.equal("release ends with", refused, code)
		m.says("release", out, []string{saw, "--allow-unfinished pve1"}, nil)
		m.equal("pve1 is out:", true, isOut("pve1")(m))
	}
}

// struck arms a fault, and does something when it has hit.
func struck(f lab.Fault, act func(*mix)) trouble {
	return trouble{name: f.Kind, begin: func(m *mix, r *rand.Rand) {
		m.fault(f)
		when(hasHit, act).begin(m, r)
	}}
}

func kill(m *mix) { m.next = m.first.kill() }

// lastNode leaves only pve1 on 8.
func lastNode(s *shape) { s.current = s.nodes - 1 }

// holdsAt adds a hook at which the run waits long enough to be cut off.
func holdsAt(point string) func(*shape) {
	return func(s *shape) {
		s.more += `hook "major_upgrade" "` + point + `" {
  task "command" "hold" { run = "touch /run/held; sleep 5" }
}
`
	}
}

func isHeld(m *mix) bool {
	_, err := m.w.lab.Machine("pve1").FS.ReadFile("/run/held")
	return err == nil
}

var majorCuts = []majorCase{
	{name: "cut at the start of each change", shape: eights(2), killAt: "change_started"},
	{name: "cut at the end of each change", shape: eights(2), killAt: "change_done"},
	{name: "cut at the start of each change with Ceph", shape: eights(3, onCeph, with("fallback_kernel=true", "rotate_ceph_keys=true")), killAt: "change_started"},
	{name: "cut at the end of each change with Ceph", shape: eights(3, onCeph, with("fallback_kernel=true", "rotate_ceph_keys=true")), killAt: "change_done"},
	{name: "cut in stage old", shape: eights(2), what: kills(isOn(101, "pve2")), code: interrupted, stopped: inStage(major.Old)},
	{
		name: "cut in stage switched", tier: scenarioTier, shape: eights(2, lastNode, func(s *shape) { s.rtt = 300 * time.Millisecond }),
		what: kills(switched("pve1")), code: interrupted, stopped: inStage(major.Switched),
	},
	{
		name: "cut in stage torn while dpkg goes on", shape: eights(2),
		what: struck(lab.Fault{Kind: "slow", Target: "pve1", Value: "5m", Phase: "apt:unpack:qemu-server"}, kill), code: interrupted, stopped: inStage(major.Torn),
	},
	{
		name: "cut in stage torn by the death of dpkg", tier: scenarioTier, shape: eights(2, lastNode),
		what: strikes(lab.Fault{Kind: "die", Target: "pve1", Phase: "apt:unpack:qemu-server"}), code: partly,
		stopped: keptOut(major.Torn, "Proxmox VE 9 is partly installed"),
	},
	{
		name: "cut in stage torn by a power failure", shape: eights(3),
		what: strikes(lab.Fault{Kind: "power-off", Target: "pve1", Phase: "apt:unpack:qemu-server"}), code: partly,
	},
	{
		name: "cut in stage installed", tier: scenarioTier, shape: eights(2, lastNode, holdsAt("after_packages")),
		what: kills(isHeld), code: interrupted, stopped: keptOut(major.Installed, "Proxmox VE 9 is installed, but"),
	},
	{name: "cut while the node is down", shape: eights(2), what: kills(isDown("pve1")), code: interrupted},
	{name: "cut in stage new", tier: scenarioTier, shape: eights(2, lastNode, holdsAt("after_reboot")), what: kills(isHeld), code: interrupted, stopped: inStage(major.New)},
	{name: "cut of SSH while unpacking", shape: eights(2), what: strikes(lab.Fault{Kind: "cut-ssh", Target: "pve1", Phase: "apt:unpack"})},
	{
		name: "cut by a full disk after the drain", tier: scenarioTier, shape: eights(2),
		what: when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "boot-full", Target: "pve1"}) }), code: partly,
		stopped: func(m *mix) {
			inStage(major.Old)(m)
			m.equal("vm 101 is back:", true, isOn(101, "pve1")(m))
			m.equal("the journal knows", "", m.known())
		},
	},
}

// majorPeople are the cases in which people act during the upgrade.
var majorPeople = []majorCase{
	{
		name: "person edits groups while mixed", tier: scenarioTier, shape: eights(2, lastNode),
		what: when(isDown("pve1"), func(m *mix) {
			_ = m.w.lab.Clock().Sleep(m.ctx, 20*time.Second)
			m.holds("pve2", "ha-manager groupset preferred --nofailback 1 --restricted 1")
		}),
		says: []string{"edited during the upgrade"}, ends: func(m *mix) { m.holds("pve1", "grep -q 'strict 1' /etc/pve/ha/rules.cfg") },
	},
	{
		name: "person leaves a node in maintenance", shape: eights(4, lastNode),
		what: maintains(isDown("pve1"), "pve4"), code: partly, says: []string{"pve4 is in maintenance", "node-maintenance disable pve4"},
	},
	{
		name: "person has switched a fourth node off", tier: scenarioTier, shape: eights(4),
		what: strikes(lab.Fault{Kind: "power-off", Target: "pve4"}), code: refused, says: []string{"pve4: connect"}, early: true,
	},
	{
		name: "person upgrades one node first", shape: eights(3),
		what: trouble{begin: func(m *mix, _ *rand.Rand) {
			code, out := m.first.upgrade("--limit", "pve1")
			m.keep("one node", code, out)
			m.equal("the run for one node ends with", done, code)
			m.says("the run for one node", out, []string{"HA groups remain"}, nil)
		}},
		plans: []string{"8 on pve2, pve3; 9 on pve1"},
	},
	{
		name: "person approves after the first node", shape: eights(2, func(s *shape) { s.args = slices.DeleteFunc(s.args, func(a string) bool { return a == "pause=never" }) }),
		what: when(isDown("pve1"), func(m *mix) {
			_ = m.w.lab.Clock().Sleep(m.ctx, 10*time.Minute)
			secondUntouched(m)
			person := m.w.controller()
			person.state = m.first.state
			code, out := person.run("approve")
			m.keep("the approval", code, out)
			m.equal("the approval ends with", done, code)
		}),
		says: []string{"pxrun approve"},
	},
	{
		name: "person has hooks for rolling upgrades only", tier: scenarioTier,
		shape: eights(2, undecided, func(s *shape) { s.more = `hook "rolling_upgrade" "before_drain" {}` }), code: refused, says: []string{"Hooks of another runbook"}, early: true,
	},
}
