package rolling_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// setting is what a night draws besides its cluster, its symptom and its ordinary life. Its words are features.
type setting struct {
	packages []string
	// failing is the position of the only node on which the update fails, and target is that node. Both may be "".
	failing, target string
	failure         symptom // if set, it replaces the drawn symptom
	job             job
	gate, hooks     bool
	undo            bool // the first hook registers an undo, instead of relying on its matching hook
	away            time.Duration
	absence         string
	ending          string
	repairs         bool // the admin can repair the failure
}

// job is the replication of a container.
type job struct {
	schedule string // "" if there is no job
	disabled bool
	age      time.Duration // of the replica when the night begins
}

// The guests that a setting adds. Ordinary life leaves the members alone, because a gate rightly stops the night for a stopped member.
const (
	replicatedContainer = 140 + iota
	firstMember
	secondMember
)

const (
	dailySchedule = "18:00"
	// staleAfter is the age at which a container's replica needs a sync before a migration.
	staleAfter = 16 * time.Minute
	selfTest   = "logger" // any program serves, since the fault lets it fail
)

// failures stop the work on a node without an incident.
var (
	hookFails    = symptom{kind: "fail", value: "the self-test has failed", match: selfTest + " hook$", feature: failedHook}
	gateCloses   = symptom{kind: "fail", value: "the self-test has failed", match: selfTest + " gate$", feature: closedGate}
	installFails = symptom{kind: "fail", value: "the package's script has failed", phase: "apt:setup", feature: failedInstallation}
)

// drawSetting also adds its guests and arguments to the cluster.
func drawSetting(r *rand.Rand, s *shape) setting {
	e := setting{
		gate: r.IntN(3) == 0, hooks: r.IntN(3) == 0, undo: r.IntN(2) == 0, repairs: r.IntN(3) == 0,
		ending: oneOf(r, automaticRollback, adviceAtOnce, adviceAfterRelease),
	}
	if e.ending == automaticRollback {
		s.args = append(s.args, "on_node_failure=rollback")
	}
	e.drawPackages(r, s)
	e.drawFailure(r, s)
	e.drawJob(r, s)
	e.drawAbsence(r, s)
	if e.gate {
		kind, ha := oneOf(r, "qemu", "lxc"), r.IntN(2) == 0
		for i, node := range r.Perm(s.nodes)[:2] {
			g := member(nodeName(node+1), firstMember+i, kind)
			g.ha, g.mayStop = ha, kind == "lxc"
			s.guests = append(s.guests, g)
		}
	}
	if e.target != "" && r.IntN(2) == 0 { // HA returns this VM to the failing node, whatever bring_home says
		g := &s.guests[slices.IndexFunc(s.guests, func(g placed) bool { return g.ID == plainVM })]
		g.node, g.ha = e.target, true
	}
	return e
}

func (e *setting) drawPackages(r *rand.Rand, s *shape) {
	if r.IntN(3) == 0 {
		e.packages = []string{newRelease, newKernel, newManager, newQEMU}
		if s.pve == firstNine { // the lab knows no QEMU of the next release
			s.updates = []string{"release", "qemu", "pve-manager=" + s.next()}
		}
		return
	}
	manager := "pve-manager=" + map[string]string{eight: "8.4.2", nine: "9.1.9", lastNineTwo: firstNine, firstNine: "9.3.2"}[s.pve]
	words := map[string]string{newKernel: "kernel", newManager: manager, newQEMU: "qemu"}
	for len(e.packages) == 0 {
		e.packages = lists.Filter([]string{newKernel, newManager, newQEMU}, func(string) bool { return r.IntN(5) < 3 })
	}
	s.updates = lists.Map(e.packages, func(name string) string { return words[name] })
}

func (e *setting) drawFailure(r *rand.Rand, s *shape) {
	if r.IntN(3) == 0 {
		e.failure = oneOf(r, hookFails, hookFails, gateCloses, installFails)
		e.hooks = e.hooks || e.failure.feature == failedHook
		e.gate = e.gate || e.failure.feature == closedGate
	} else if r.IntN(2) == 0 {
		return
	}
	e.failing = oneOf(r, failsFirst, failsLast)
	if s.nodes > 2 {
		e.failing = oneOf(r, failsFirst, failsInMiddle, failsInMiddle, failsLast)
	}
	count := map[string]int{failsFirst: 1, failsInMiddle: 2 + r.IntN(max(1, s.nodes-2)), failsLast: s.nodes}[e.failing]
	order := lists.Map(r.Perm(s.nodes)[:count], func(i int) string { return nodeName(i + 1) })
	e.target = order[count-1]
	s.args = append(s.args, fmt.Sprintf(`canary_nodes=["%s"]`, strings.Join(order, `","`)))
}

func (e *setting) drawJob(r *rand.Rand, s *shape) {
	if r.IntN(5) >= 2 {
		return
	}
	e.job = job{schedule: oneOf(r, "*/15", dailySchedule), disabled: r.IntN(2) == 0, age: oneOf(r, 0, staleAfter)}
	spec := guest.Spec{ID: replicatedContainer, Type: "lxc", Running: true, Disks: []guest.Disk{{Storage: "tank", SizeGiB: 1}}}
	s.zfs = true
	s.guests = append(s.guests, placed{node: anyNode(r, *s), Spec: spec, ha: r.IntN(2) == 0, mayStop: true})
}

func (e *setting) drawAbsence(r *rand.Rand, s *shape) {
	if r.IntN(5) >= 2 {
		return
	}
	e.away = time.Duration(1+r.IntN(60)) * time.Minute
	e.absence = oneOf(r, slowNode, slowNode, lateAdmin)
	if e.absence == slowNode {
		s.args = append(s.args, fmt.Sprint("return_within=", e.away+8*time.Minute))
	}
}

func (e setting) has(name string) bool { return slices.Contains(e.packages, name) }

// suspects are the packages that a symptom can come with.
func (n *night) suspects() (packages []string) {
	if n.setting.has(newManager) {
		packages = append(packages, "pve-manager="+n.shape.next())
	}
	if n.setting.has(newQEMU) {
		packages = append(packages, "qemu-server")
	}
	if n.setting.has(newKernel) {
		packages = append(packages, n.shape.kernelPackage())
	}
	return packages
}

func (s shape) kernelPackage() string {
	switch {
	case s.onEight():
		return "proxmox-kernel-6.8"
	case s.pve == nine:
		return "proxmox-kernel-6.17"
	}
	return "proxmox-kernel-7.0"
}

// The hooks and the gate's scripts keep a file on the witness while a node is out of service.
const (
	nightHooks = `hook "rolling_upgrade" "before_drain" {
  task "lua" "silence" { script = "silence.lua" }
}
hook "rolling_upgrade" "after_reboot" {
  task "command" "note" { run = "date >/etc/pve/last-boot" }
  task "command" "test" { run = "` + selfTest + ` hook" }
}
hook "rolling_upgrade" "after_release" {
  task "lua" "restore" { script = "restore.lua" }
}
`
	nightGate = `gate "db" {
  guests = tag("db")
  script = "members.lua"
  within = "3m"
  before { script = "before.lua" }
  after { script = "after.lua" }
}
`
)

const silenceUndo = `undo.run(host("nas"), {"rm", "-f", "/root/muted." .. self.name})` + "\n"

var nightScripts = map[string]string{
	"silence.lua": `host("nas"):run({"touch", "/root/muted." .. self.name})`,
	"restore.lua": `host("nas"):run({"rm", "-f", "/root/muted." .. self.name})`,
	"before.lua":  `host("nas"):run({"touch", "/root/switched." .. self.name})`,
	"after.lua":   `host("nas"):run({"rm", "-f", "/root/switched." .. self.name})`,
	"members.lua": `for _, g in ipairs(guests) do
  if g.status ~= "running" then retry("member " .. g.id .. " is down") end
end
if not pcall(function() self:run({"` + selfTest + `", "gate"}, {changes = false}) end) then fail("the service is broken") end
pass("the service works")`,
}

// prepare gives the cluster and the site what the setting has drawn.
func (n *night) prepare(r *rand.Rand) {
	e := n.setting
	blocks := ""
	if e.hooks {
		blocks += nightHooks
	}
	if e.gate {
		blocks += nightGate
	}
	if blocks != "" {
		for name, text := range nightScripts {
			n.w.write(name, text)
		}
		if e.undo {
			n.w.write("silence.lua", silenceUndo+nightScripts["silence.lua"])
		}
	}
	if e.job.schedule != "" {
		n.createJobs(r)
	}
	if e.job.disabled {
		blocks += n.acceptDisabledJobs()
	}
	if blocks != "" {
		service{world: n.w}.declare(blocks)
	}
	if e.absence == slowNode {
		n.delayNode(r)
	}
}

// createJobs replicates the container to one other node. HA may choose any node, so its container is replicated to all.
func (n *night) createJobs(r *rand.Rand) {
	j := n.setting.job
	g := lists.First(n.shape.guests, func(g placed) bool { return g.ID == replicatedContainer })
	targets := lists.Filter(n.shape.names(), func(node string) bool { return node != g.node })
	if !g.ha {
		targets = []string{oneOf(r, targets...)}
	}
	for i, to := range targets {
		n.w.must(g.node, fmt.Sprintf("pvesr create-local-job %d-%d %s --schedule '%s'", g.ID, i, to, j.schedule))
	}
	n.w.pass(2 * time.Minute) // a new job runs at once
	if j.disabled {
		for i := range targets {
			n.w.must(g.node, fmt.Sprintf("pvesr disable %d-%d", g.ID, i))
		}
	}
	n.w.pass(j.age)
}

var jobProblem = regexp.MustCompile(`problem: (replication:\S+)`)

// acceptDisabledJobs returns the blocks of an admin who has planned the upgrade, and wants the jobs to stay disabled.
func (n *night) acceptDisabledJobs() string {
	_, out := n.w.controller().runbook("plan")
	var blocks []string
	for _, problem := range jobProblem.FindAllStringSubmatch(out, -1) {
		n.log("the site accepts %s", problem[1])
		n.count(acceptedJob)
		blocks = lists.AppendNew(blocks, fmt.Sprintf("accept %q { reason = \"paused\" }\n", problem[1]))
	}
	return strings.Join(blocks, "")
}

// delayNode keeps one node away, in its boot or else in its installation. It prefers a node whose guests have a reason not to return.
func (n *night) delayNode(r *rand.Rand) {
	f := lab.Fault{Kind: "slow", Value: n.setting.away.String(), Target: anyNode(r, n.shape), Phase: "apt:setup"}
	if home := n.w.lab.Guests().Where(replicatedContainer); len(home) > 0 && r.IntN(3) > 0 {
		f.Target = home[0]
	}
	if n.setting.has(newKernel) {
		f.Phase = "boot:start"
	}
	id, err := n.w.lab.AddFault(f)
	require.NoError(n.t, err)
	n.w.watch.ignoreFault(id)
	n.log("%s will be away for %s in %s", f.Target, f.Value, f.Phase)
}

// awaitSlowNode waits as an admin does who is told that a node must be reachable first.
func (n *night) awaitSlowNode() {
	f := lists.First(n.w.lab.Faults(), func(f lab.Fault) bool { return f.Kind == "slow" && f.Hits > 0 })
	if f.Target == "" || n.w.lab.Machine(f.Target).Accepting() {
		return
	}
	for waited := time.Duration(0); waited <= n.setting.away && !n.w.lab.Machine(f.Target).Accepting(); waited += time.Minute {
		n.w.pass(time.Minute)
	}
}
