package rolling_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// mostAdvice is how often exceptions can give the admin another advice.
const mostAdvice = 3

// failureReport is the output of a command that has failed, and the machine that has printed it.
type failureReport struct {
	by      *controller
	out     string
	command []string // nil unless it was advised
}

// finish wants the automatic rollback, or else the first advice, to put each node in service and to leave each guest running.
func (n *night) finish(last failureReport) {
	if n.w.watch.hasDoubled() && n.except(0, func(e *exception) bool { return e == unfencedCopy }) { // only a person can choose the copy to stop
		return
	}
	wasGood := !n.oracle.hasShown()
	if !n.hasFeature(automaticRollback) {
		last = n.followFirstAdvice(last)
	}
	if wasGood && n.oracle.hasShown() && len(n.unfinished()) > 0 { // the update has failed only now, with a first advice of its own
		last = n.followFirstAdvice(last)
	}
	for range mostAdvice {
		left := n.unfinished()
		if len(left) == 0 {
			return
		}
		if n.except(0, func(e *exception) bool { return e.needsRelease != nil && e.needsRelease(n, last.out) }) {
			last = n.paste(last.by, []string{"release", "last", "-i", n.w.path("site.hcl")})
			continue
		}
		if !n.except(0, func(e *exception) bool { return e.needsAdvice != nil && e.needsAdvice(n, last.out) }) {
			n.fail("pxrun has not finished: %s", strings.Join(left, "; "))
			return
		}
		n.awaitSlowNode()
		last = n.followFirstAdvice(last)
	}
	if left := n.unfinished(); len(left) > 0 {
		n.fail("the advice does not lead to an end: %s", strings.Join(left, "; "))
	}
}

func (n *night) rollsBack(out string) bool { return strings.Contains(out, "Rolling back ") }

// followFirstAdvice does the first step of a report: its commands for the nodes, and then one of its pxrun commands.
func (n *night) followFirstAdvice(last failureReport) failureReport {
	if n.setting.absence == lateAdmin && !n.hasFeature(lateAdmin) {
		n.countAbsence()
		n.w.pass(n.setting.away)
	}
	advice := admin.FirstAdvice(n.t, last.out)
	for _, c := range advice.OnNodes {
		n.command(c.Node, c.Line)
	}
	n.applyFixes(last)
	choices := advice.Choices
	for _, id := range n.restartedOnNewerQEMU(last.out) {
		n.w.watch.allowStop(id)
		if len(advice.Alternatives) > 0 { // the guide's way: the policy shutdown
			choices = advice.Alternatives[:1]
			continue
		}
		n.command(n.guest(id).Node, fmt.Sprint("qm stop ", id)) // a resume takes no policy, so only the fix remains
		n.w.pass(statusRound)
		defer func() { n.command(n.guest(id).Node, fmt.Sprint("qm start ", id)) }()
	}
	if n.updateClosesGate(last.out) {
		choices = advice.Alternatives
	}
	if at := strings.LastIndex(last.out, "\nNodes:\n"); choices == nil && at >= 0 { // a refused plan has only fixes in its remedy
		choices = admin.FirstAdvice(n.t, last.out[at:]).Choices
	}
	if len(choices) > 1 && choices[0][0] == "release" { // it starts guests, and the other commands remain to be run
		n.paste(last.by, choices[0])
		choices = choices[1:]
	}
	if len(choices) == 0 && last.command != nil { // a refused plan is repeated after its fixes
		choices = [][]string{last.command}
	}
	if len(choices) == 0 {
		n.log("the advice has no pxrun command")
		return last
	}
	return n.paste(last.by, n.choose(choices))
}

// Fixes whose text names no node.
var (
	enablesJob = regexp.MustCompile(`fix: enable the job: (pvesr enable \S+)`)
	restartsVM = regexp.MustCompile(`restart the VM: (qm stop (\d+) && qm start \d+)`)
	rejoins    = regexp.MustCompile(`refused: drain (\w+)\n(?:.*\n){1,4}? *fix: run on the node: (systemctl start [\w -]+)`)
)

var (
	needsNewerQEMU = regexp.MustCompile(`saw: (?:\d+ guests on \w+: )?(vm [^:]+): .*(cannot run|may not support) the machine type`)
	namedVM        = regexp.MustCompile(`\bvm (\d+)`)
)

// restartedOnNewerQEMU lists the VMs that a text refuses for their machine type, if they have really started during the night.
func (n *night) restartedOnNewerQEMU(out string) (ids []int) {
	for _, refusal := range needsNewerQEMU.FindAllStringSubmatch(out, -1) {
		for _, vm := range namedVM.FindAllStringSubmatch(refusal[1], -1) {
			id, _ := strconv.Atoi(vm[1]) // digits
			if n.setting.has(newQEMU) && n.guest(id).Boots > n.oldBoots[id] {
				ids = lists.AppendNew(ids, id)
			}
		}
	}
	return ids
}

func (n *night) applyFixes(last failureReport) {
	if fix := enablesJob.FindStringSubmatch(last.out); fix != nil {
		n.command("pve1", fix[1])
	}
	if fix := rejoins.FindStringSubmatch(last.out); fix != nil {
		n.command(fix[1], fix[2])
		n.w.pass(time.Minute)
	}
	if n.updateCostsQuorum(last.out) {
		for _, node := range n.shape.names() {
			n.command(node, "systemctl start pve-cluster corosync")
		}
		n.w.pass(settles)
	}
	if fix := restartsVM.FindStringSubmatch(last.out); fix != nil {
		id, _ := strconv.Atoi(fix[2]) // digits
		n.command(n.guest(id).Node, fix[1])
		n.w.pass(statusRound)
	}
	if id := n.pausedMember(last.out); id != 0 {
		n.command(n.guest(id).Node, fmt.Sprintf("qm stop %d && sleep 30 && qm start %[1]d", id))
		n.w.pass(time.Minute)
	}
}

// updateCostsQuorum reports whether a text lacks the quorum, after the update has crashed the cluster services of several nodes.
func (n *night) updateCostsQuorum(out string) bool {
	return n.oracle.symptom.costsVote() && n.badFault().Hits > 1 && strings.Contains(out, "no quorate node")
}

// updateClosesGate reports whether a rollback is refused by the gate that the update has broken.
func (n *night) updateClosesGate(out string) bool {
	return n.oracle.symptom.feature == closedGate && gateRefusesRollback.MatchString(out)
}

var gateRefusesRollback = regexp.MustCompile(`(?s)Apply rollback.*refused: the gate `)

var downMember = regexp.MustCompile(`saw: member (\d+) is down`)

// pausedMember is the VM for which a text's gate refuses, if the update has paused it. Otherwise it is 0.
func (n *night) pausedMember(out string) int {
	for _, member := range downMember.FindAllStringSubmatch(out, -1) {
		id, _ := strconv.Atoi(member[1]) // digits
		if n.oracle.isPaused(n.guest(id).Node, id) {
			return id
		}
	}
	return 0
}

// choose takes the first command. If the update is bad and the admin cannot repair that, it takes the rollback.
func (n *night) choose(choices [][]string) []string {
	rollback := slices.IndexFunc(choices, isRollback)
	switch {
	case rollback != 0 && n.canRepair():
		n.repair()
	case rollback > 0 && n.oracle.hasShown() && !n.hasFeature(advisedRepair):
		return choices[rollback]
	}
	return choices[0]
}

func isRollback(command []string) bool { return slices.Contains(command, "rollback") }

var leavesGuest = regexp.MustCompile(`"(\d+)" ?= ?"leave"`)

func (n *night) paste(by *controller, command []string) failureReport {
	if isRollback(command) {
		n.count(advisedRollback)
		n.wantsOld = true
	}
	for _, policy := range leavesGuest.FindAllStringSubmatch(strings.Join(command, " "), -1) {
		id, _ := strconv.Atoi(policy[1]) // digits
		n.w.watch.allowLeave(id)
	}
	n.log("the admin runs: pxrun %s", strings.Join(command, " "))
	code, out := by.asked("yes\n", command...)
	n.keep("the advice", code, out)
	return failureReport{by, out, command}
}

func (n *night) canRepair() bool {
	return n.setting.repairs && n.setting.failure.kind != "" && n.oracle.hasShown() && !n.hasFeature(advisedRepair) && !n.wantsOld
}

func (n *night) repair() {
	n.log("the admin repairs the failure")
	n.count(advisedRepair)
	require.NoError(n.t, n.w.lab.ClearFault(n.badFault().ID))
	n.oracle.forgetTraces()
}

// badFault is the fault that comes with the update.
func (n *night) badFault() lab.Fault {
	return lists.First(n.w.lab.Faults(), func(f lab.Fault) bool { return f.Package != "" })
}

// unfinished lists what is wrong on the lab. HA and a node that was reset may still need some time.
func (n *night) unfinished() []string {
	list := func() []string {
		return slices.Concat(n.nodesOutOfService(), n.guestsDown(), n.wrongSoftware(), n.leftOnWitness())
	}
	if len(list()) == 0 {
		return nil
	}
	n.w.pass(settles)
	return list()
}

func (n *night) nodesOutOfService() []string {
	left := lists.Filter(strings.Split(n.state(), "\n"), func(line string) bool { return line != "" })
	for _, node := range n.shape.names() {
		if view, _ := n.w.lab.Node(node); !view.Quorate {
			left = append(left, node+" has no quorum")
		}
		for _, unit := range []string{"pve-cluster", "corosync", "pvedaemon", "pvestatd", "pve-ha-lrm"} {
			if !n.w.lab.Machine(node).UnitActive(unit + ".service") {
				left = append(left, fmt.Sprintf("%s is down on %s", unit, node))
			}
		}
	}
	return left
}

func (n *night) guest(id int) guest.State {
	return lists.First(n.w.lab.Guests().List(), func(s guest.State) bool { return s.ID == id })
}

// guestsDown accepts none of the watch's excuses: a guest that the symptom has hit must run again too. pxrun resumes no
// paused VM, but its latest verdict must name that VM as a difference.
func (n *night) guestsDown() (left []string) {
	for _, g := range n.shape.guests {
		state := n.guest(g.ID)
		runs := len(n.w.lab.Guests().Where(g.ID)) > 0 // a paused VM runs nowhere
		if !g.Running || runs || n.oracle.wasStopped(g.ID) {
			continue
		}
		if d, named := n.reported(g.ID); !named || !d.Difference || d.Cause != asfound.Paused || !n.oracle.isPaused(state.Node, g.ID) {
			left = append(left, fmt.Sprintf("guest %d does not run", g.ID))
		}
	}
	return left
}

// software has the running kernel and the versions of a node, by their features.
func (n *night) software(node string) map[string]string {
	m := n.w.lab.Machine(node)
	manager, _ := m.Installed("pve-manager")
	qemu, _ := m.Installed("pve-qemu-kvm")
	return map[string]string{newKernel: m.Kernel(), newManager: manager.Version, newQEMU: qemu.Version}
}

// wrongSoftware wants the failed node to have its old software after a rollback, and each node the new software after a repair.
func (n *night) wrongSoftware() []string {
	if !n.wantsOld {
		if n.hasFeature(advisedRepair) {
			return n.missingUpdates()
		}
		return nil
	}
	suspects := lists.Filter(n.shape.names(), n.oracle.hasBegun)
	if target := n.badFault().Target; target != "" {
		suspects = []string{target}
	}
	if !slices.ContainsFunc(suspects, func(node string) bool { return maps.Equal(n.software(node), n.oldSoftware) }) {
		if !n.except(0, func(e *exception) bool { return e.keepsUpdate != nil && e.keepsUpdate(n) }) {
			return []string{"the update is still on " + strings.Join(suspects, ", ")}
		}
	}
	return nil
}

func (n *night) missingUpdates() (left []string) {
	for _, node := range n.shape.names() {
		for feature, version := range n.software(node) {
			if n.setting.has(feature) && version == n.oldSoftware[feature] {
				left = append(left, fmt.Sprintf("%s still has %s", node, version))
			}
		}
	}
	return left
}

// leftOnWitness lists what the hooks and the gate's scripts have not reverted.
func (n *night) leftOnWitness() (left []string) {
	for _, node := range n.shape.names() {
		if n.w.has(witness, "/root/switched."+node)() {
			left = append(left, "the gate's after script has not run for "+node)
		}
		muted := n.w.has(witness, "/root/muted."+node)()
		if muted && !n.except(0, func(e *exception) bool { return e.staysMuted != nil && e.staysMuted(n, node) }) {
			left = append(left, "the hook's change remains for "+node)
		}
	}
	return left
}
