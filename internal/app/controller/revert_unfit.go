package controller

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// `pxrun release` checks each drained node before guests return to it. A node is unfit if its package installation is unfinished,
// if its functions (its API and tools such as qm) are broken, or if it has a hazard: a new fault that endangers guests. Its undos
// stay pending, except for those that the failed check permits, such as starting the guests that were stopped on it. A check that
// passes returns an empty unfitNode.
//
// If a node does not answer, only the journals' events, in the order of time, can tell how far its upgrade has come. An
// installation is unfinished until apt succeeds (a major upgrade: until the reboot), and untested until the node returns to
// service.

// unfitNode is a node to which no guest may return. The checks return one without refusals for a fit node.
type unfitNode struct {
	name     string
	refusals module.Refusals
	// permits selects the undos of the node that run nevertheless; nil for none.
	permits func(event.Pending) bool
}

type unfitNodes []unfitNode

// findUnfit checks the nodes of a release.
func (s *session) findUnfit(ctx context.Context, store *journal.Store, scope releaseScope, selection Selection) (unfitNodes, error) {
	var events []event.Event
	for _, id := range runsOf(scope.undos) {
		record, err := store.Load(id)
		if err != nil {
			return nil, WithJournalExitCode(err)
		}
		events = append(events, record.Events...)
	}
	slices.SortStableFunc(events, func(a, b event.Event) int { return a.Time.Compare(b.Time) })
	nodes := lists.Filter(nodesOf(s.doc.Site), func(node string) bool {
		return scope.drains(node) || slices.Contains(subjectsOf(scope.undos), node)
	})
	checked := wait.All(nodes, 64, func(node string) unfitNode {
		if n := s.checkManualWork(ctx, node, scope, selection); n.isRefused() {
			return n
		}
		n := s.checkFitness(ctx, node, events, selection.Unfinished)
		if n.isRefused() {
			s.adviseRollback(ctx, store, n)
		}
		return n
	})
	return lists.Filter(checked, unfitNode.isRefused), nil
}

// checkManualWork refuses a node that is reserved for manual work, unless the command names the node or its run, and the node
// responds. Otherwise Ceph would move the data of a node that is off, or guests would return to a node that is about to lose power.
func (s *session) checkManualWork(ctx context.Context, node string, scope releaseScope, selection Selection) unfitNode {
	hold, reserved := lists.Find(scope.undos, func(p event.Pending) bool { return p.ID == upgrade.HoldID(node) })
	if !reserved || slices.Contains(selection.Unfinished, node) {
		return unfitNode{}
	}
	saw := "run " + hold.Run + " has reserved the node for manual work"
	if _, err := s.net.Conn(ctx, node); err != nil {
		saw += ", and the node is not responding"
	} else if !selection.All {
		return unfitNode{}
	}
	return unfitNode{name: node, refusals: module.Refusals{{
		Host: node, Gate: "return " + node + " to service", Saw: saw, Want: "finished work", Look: "pxrun runs show " + hold.Run,
		Fix:      "when the work is done and the node is up: pxrun resume " + hold.Run + s.c.Hint(s.req),
		Override: allowUnfinishedFlag(selection.Unfinished, node),
	}}}
}

// checkFitness checks a node's installation, and then its API and tools. events are those of the runs being reverted.
func (s *session) checkFitness(ctx context.Context, node string, events []event.Event, allowed []string) (n unfitNode) {
	if !slices.Contains(allowed, node) {
		n = s.checkInstallation(ctx, node, events, allowed)
	}
	if !n.isRefused() {
		n = s.checkFunctions(ctx, node)
	}
	n.name = node
	return n
}

func (n unfitNode) isRefused() bool {
	return len(n.refusals) > 0
}

func (all unfitNodes) has(node string) bool {
	return slices.ContainsFunc(all, func(n unfitNode) bool { return n.name == node })
}

func (all unfitNodes) refusals() (refusals module.Refusals) {
	for _, n := range all {
		refusals = append(refusals, n.refusals...)
	}
	return refusals
}

func (all unfitNodes) err() error {
	if len(all) == 0 {
		return nil
	}
	return all.refusals()
}

// split separates the undos that run from those that stay pending.
func (all unfitNodes) split(scope releaseScope) (permitted, withheld []event.Pending) {
	for _, p := range scope.undos {
		if all.mayRun(p, scope) {
			permitted = append(permitted, p)
		} else {
			withheld = append(withheld, p)
		}
	}
	return permitted, withheld
}

func (all unfitNodes) mayRun(p event.Pending, scope releaseScope) bool {
	host := p.Subject()
	if n, unfit := lists.Find(all, func(n unfitNode) bool { return n.name == host }); unfit {
		return n.permits != nil && n.permits(p)
	}
	if scope.drains(host) { // a fit node returns to service, whatever the state of the others
		return true
	}
	// Any other temporary change may protect the whole run, so it stays until all nodes are fit.
	allNodesFit := len(all) == 0
	return allNodesFit
}

// adviseRollback adds the rollback command to the first refusal of an unfit node, if the node still has the old packages.
func (s *session) adviseRollback(ctx context.Context, store *journal.Store, n unfitNode) {
	f := drainrecord.ReadFacts(ctx, n.name, s.net.Conn)
	rolledBack := f.Upgrade.RolledBack > 0 && !f.Unfinished
	hasOldPackages := f.Upgrade.HasArchives
	if rolledBack || !hasOldPackages || f.CephFailed {
		return
	}
	if !f.Record.DrainedBy(f.Upgrade.Run) { // the node's last upgrade is unrelated to this drain
		return
	}
	arguments := []string{"run=" + f.Upgrade.Run}
	if record, err := store.Load(f.Upgrade.Run); err == nil {
		arguments = RollbackArguments(record)
	}
	command := rollbacks.Command + " --arg " + strings.Join(lists.Map(arguments, shellescape.Quote), " --arg ")
	if len(s.doc.Site.Clusters) > 1 {
		host, _ := s.doc.Site.Host(n.name)
		command += " --cluster " + host.Cluster
	}
	n.refusals[0].Fix = "roll the update back: " + command + s.c.Hint(s.req) + "\nor " + n.refusals[0].Fix
}

// checkInstallation refuses a half upgraded node. events are those of the runs being reverted, and allowed are the nodes
// that --allow-unfinished already names.
func (s *session) checkInstallation(ctx context.Context, node string, events []event.Event, allowed []string) unfitNode {
	refusal := &module.Refusal{
		Host: node, Gate: "return " + node + " to service", Want: "no unfinished installation", Look: major.UnfinishedLook,
		Override: allowUnfinishedFlag(allowed, node),
	}
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return checkInstallationInJournals(node, events, refusal)
	}
	n := unfitNode{refusals: module.Refusals{refusal}}
	installation, err := upgrade.Unfinished(ctx, conn)
	refusal.Saw, refusal.Fix = installation.String(), installation.Remedy()
	finished := refusal.Saw == ""
	switch {
	case err != nil:
		refusal.Saw = "cannot read the node's packages: " + err.Error()
	case finished:
		return unfitNode{}
	case installation.Stage == major.Old: // guests may start, since the node does not yet mix two major versions
		n.permits = startsGuest
	}
	return n
}

func allowUnfinishedFlag(allowed []string, node string) string {
	return "--allow-unfinished " + strings.Join(append(slices.Clone(allowed), node), ",")
}

// checkInstallationInJournals judges a node that does not respond, and completes refusal if the node is unfit. Such a
// node cannot be skipped, because guests would return to it as soon as it is back.
func checkInstallationInJournals(node string, events []event.Event, refusal *module.Refusal) unfitNode {
	if run := findUnfinishedInstall(events, node); run != "" {
		refusal.Saw = "the node is not responding, and its package installation in run " + run + " may not have finished"
		adviseResumeWhenOnline(refusal, run)
		return unfitNode{refusals: module.Refusals{refusal}}
	}
	if run := findUntestedInstall(events, node); run != "" {
		refusal.Saw = "the node is not responding, so its functions cannot be tested after the update of run " + run
		refusal.Want = "a node that works with the update"
		adviseResumeWhenOnline(refusal, run)
		return unfitNode{refusals: module.Refusals{refusal}, permits: enablesRecovery}
	}
	return unfitNode{}
}

func adviseResumeWhenOnline(refusal *module.Refusal, run string) {
	refusal.Look = "pxrun runs show " + run
	refusal.Fix = "bring the node back online, then: pxrun resume " + run
}

// enablesRecovery selects the undos after which Ceph and HA recover from the loss of a node.
func enablesRecovery(p event.Pending) bool {
	return p.ID == p.Subject()+"/noout" || strings.HasPrefix(p.ID, p.Subject()+"/ha/")
}

// findUntestedInstall returns the last run that has installed packages on a node, or "" if the node has passed its checks
// and returned to service since.
func findUntestedInstall(events []event.Event, node string) (run string) {
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeDone:
			if b.ID == node+"/"+upgrade.Job && !b.Untouched {
				run = e.Run
			}
		case event.UndoDone:
			if drainReverted := b.ID == nodestate.DrainID(node) && b.Error == ""; drainReverted {
				run = ""
			}
		}
	}
	return run
}

// findUnfinishedInstall returns the ID of the run whose package installation on node has begun, if none has succeeded
// since; otherwise "". A reboot also counts as a success, because pxrun checks the node before it reboots it.
func findUnfinishedInstall(events []event.Event, node string) (run string) {
	var latest module.Change // the node's latest installation or reboot
	var runBeforeLatest string
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeStarted:
			c := b.Change
			installs := c.ID == node+"/"+upgrade.Job || c.ID == node+"/configure" // apt, or dpkg --configure after an interruption
			reboots := c.Host == node && c.Action == module.Reboot
			if !installs && !reboots {
				continue
			}
			latest = c
			runBeforeLatest = run
			if installs {
				run = e.Run
			} else {
				run = ""
			}
		case event.ChangeDone:
			if b.ID != latest.ID {
				continue
			}
			isMajorUpgrade := latest.Final != "" // marked as irreversible; it is finished only at the reboot
			switch {
			case b.Untouched: // the change failed without any effect
				run = runBeforeLatest
			case b.Error == "" && !isMajorUpgrade:
				run = ""
			}
		}
	}
	return run
}

// functionRetryTimeout is how long a failed test of a node's API or tools is retried, because the node may be booting.
const functionRetryTimeout = time.Minute

// checkFunctions refuses a node whose API or tools have stopped working during its drain, or that endangers its guests.
func (s *session) checkFunctions(ctx context.Context, node string) unfitNode {
	facts := drainrecord.ReadFacts(ctx, node, s.net.Conn)
	if !facts.ChangedSinceDrain() {
		return unfitNode{}
	}
	var refusals module.Refusals
	// An interrupted wait leaves the refusals of the last test.
	_ = incident.Retest(ctx, engine.SystemClock().Sleep, functionRetryTimeout, func(waited time.Duration) (final bool, _ error) {
		refusals, final = s.testNode(ctx, facts)
		if firstTest := waited == 0; firstTest && !final {
			s.c.View.Info(node + ": waiting for this fault to pass: " + refusals[0].Saw)
		}
		return final, nil
	})
	return unfitNode{refusals: refusals, permits: startsGuest}
}

// requiredFunctions lists the tools that must work even if their failure is old or accepted. Without pct, a returning
// container stays down.
func requiredFunctions(r *drainrecord.Record) []string {
	for _, g := range r.Guests {
		if strings.HasPrefix(g.SID, "ct:") && !g.DownWithNode() {
			return []string{"pct"}
		}
	}
	return nil
}

// testNode tests a node once. final says that waiting would not change the verdict.
func (s *session) testNode(ctx context.Context, facts drainrecord.Facts) (refusals module.Refusals, final bool) {
	refusal := func(saw, look string) *module.Refusal {
		return &module.Refusal{
			Host: facts.Node, Gate: "return " + facts.Node + " to service", Saw: saw, Want: "a node whose API and tools work", Look: look,
			Fix: "repair the node, then repeat this command",
		}
	}
	names := function.All()
	if len(facts.Record.Servers()) > 0 { // Skip the tests of pvestatd's reports: it may be waiting for a stopped storage server.
		names = lists.Filter(names, func(name string) bool { return !function.ComesFromReports(name) })
	}
	required := requiredFunctions(facts.Record)
	var broken, hazards []incident.Incident
	conn, err := s.net.Conn(ctx, facts.Node)
	if err == nil {
		progress := incident.ReadProgress(ctx, conn)
		if broken, err = progress.FindBrokenFunctions(ctx, conn, facts.Node, names, required); err == nil {
			hazards, err = progress.FindHazards(ctx, conn, facts.Node, facts.Record.GuestsAwaySince())
		}
	}
	if err != nil {
		return module.Refusals{refusal("cannot test the node's API and tools: "+err.Error(), "systemctl status pveproxy pvedaemon")}, false
	}
	host, _ := s.doc.Site.Host(facts.Node)
	policy := s.c.AcceptedProblems(s.doc, Request{Cluster: host.Cluster, Accept: s.req.Accept})
	for _, i := range broken {
		if slices.Contains(required, i.Function) || !policy.Allows(i.Problem()) {
			refusals = append(refusals, accept.Named(refusal(i.What, i.Look), i.Problem()))
		}
	}
	hazards = slices.DeleteFunc(hazards, func(i incident.Incident) bool { return policy.Allows(i.Problem()) })
	for _, i := range hazards {
		r := refusal(i.What, i.Look)
		r.Want = "no new incident that endangers guests"
		r.Fix = "repair the node, then repeat this command and accept the incident"
		refusals = append(refusals, accept.Named(r, i.Problem()))
	}
	mayRecover := len(refusals) > 0 && len(hazards) == 0 // a tool may work after the boot, but a hazard stays
	return refusals, !mayRecover
}

// secureNextBoots is a step of `pxrun release`, before the chosen undos return drained nodes to service. If a node's next
// boot would use a kernel that is known to be bad, it tries to correct the boot loader's default. It refuses a node that stays at
// risk, unless the user accepts that problem. A node that does not answer keeps its drain record, so the next release checks it.
func (s *session) secureNextBoots(ctx context.Context, chosen []event.Pending) error {
	var refusals module.Refusals
	for _, h := range s.doc.Site.Hosts {
		if h.Node == nil || !slices.Contains(subjectsOf(chosen), h.Name) {
			continue
		}
		conn, err := s.net.Conn(ctx, h.Name)
		if err != nil {
			continue
		}
		policy := s.c.AcceptedProblems(s.doc, Request{Cluster: h.Cluster, Accept: s.req.Accept})
		accepted := func(problem string) bool { return policy.Allows(checks.Parse(problem, h.Name)) }
		err = upgrade.SecureNextBoot(ctx, conn, h.Name, accepted, func(text string) { s.c.View.Info(h.Name + ": " + text) })
		own, refused := errors.AsType[module.Refusals](err)
		if err != nil && !refused {
			return err
		}
		refusals = append(refusals, own...)
	}
	if len(refusals) > 0 {
		return Fail(engine.ExitRefused, refusals)
	}
	return nil
}
