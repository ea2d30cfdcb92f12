package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// A rollback drains the same nodes as the upgrade that it reverses. It therefore needs the same guest policies: the
// arguments that say what to do with guests that cannot migrate. This file finds the upgrade's journal and copies those
// arguments, so that the user need not repeat them.

// inheritPolicies gives a rollback the guest policies of the run that it rolls back. They become arguments of the
// request, so a saved plan and a resume keep them. The session must be connected.
func (s *session) inheritPolicies(ctx context.Context) error {
	if !s.isRollback() || s.req.Saved != nil { // a saved plan already has them
		return nil
	}
	upgrade := s.findUpgrade(ctx)
	s.upgradeToRollBack = upgrade // for refuseOlderUpgrade
	inherited := s.policiesOf(upgrade)
	if len(inherited) == 0 {
		return nil
	}
	s.req.Arguments = slices.Concat(inherited, s.req.Arguments)
	reloaded, err := s.c.prepare(ctx, s.req) // build the runbook again, with the new arguments
	if err != nil {
		return err
	}
	s.doc = reloaded.doc
	s.book = reloaded.book
	names := lists.AppendNew([]string(nil), lists.Map(inherited, assignedName)...)
	for _, block := range engine.RollingBlocks(s.book.Steps) {
		block.Notes = append(block.Notes, rollbacks.PolicyNote("run "+upgrade.ID, names))
	}
	return nil
}

// findUpgrade returns the named run, or else the last one that has installed something on the cluster; nil if there is
// no record of it.
func (s *session) findUpgrade(ctx context.Context) (record *journal.Record) {
	store, err := s.c.Store()
	if err != nil {
		s.warnOfUnreadRecords(err)
		return nil
	}
	wanted := matchPartialID(s.namedUpgrade()) // "" matches every run
	nodes := s.hostsWithRecords()
	nodes.Hosts = s.book.Cluster.Nodes
	s.warnOfUnreadRecords(s.pullRecords(ctx, nodes, wanted))
	files, _ := Absolute(s.req.Paths()) // the site was just read from them
	// Latest tries the newest run first and stops at a match, so record is then the journal of that run.
	_, found := store.Latest(func(m journal.Meta) bool {
		ofSite := m.Lab == s.req.Lab && !isDifferentLab(m.LabID, labOf(s.net)) && siteRoot(m.Files) == siteRoot(files)
		if !ofSite || m.Cluster != s.book.Cluster.Name || !wanted(m.ID) {
			return false
		}
		record, err = store.Load(m.ID)
		s.warnOfUnreadRecords(err)
		return err == nil && m.Command == "apply" && len(record.History.Rollback.Installs) > 0
	})
	if !found {
		return nil
	}
	return record
}

// namedUpgrade returns the ID in --arg run=ID, or "" if the user wants to roll back the last upgrade.
func (s *session) namedUpgrade() (word string) {
	for _, argument := range s.req.Arguments {
		if assignedName(argument) == "run" {
			_, word, _ = strings.Cut(argument, "=")
		}
	}
	return word
}

// policiesOf returns the guest policies of an upgrade that neither the request nor the site sets for the rollback.
func (s *session) policiesOf(upgrade *journal.Record) []string {
	if upgrade == nil || upgrade.Runbook != rollbacks.UpgradeRunbook { // the arguments of another runbook may mean something else
		return nil
	}
	setForCluster, _ := s.doc.ClusterDefaults(rollbacks.RunbookName, upgrade.Cluster)
	setByRequest := lists.Map(s.req.Arguments, assignedName)
	return lists.Filter(upgrade.Arguments, func(argument string) bool {
		name := assignedName(argument)
		isPolicy := stock.Inherited.Includes(name)
		overridden := slices.Contains(setByRequest, name) || slices.Contains(setForCluster, name)
		return isPolicy && !overridden && !s.doc.SetsDefault(rollbacks.RunbookName, name)
	})
}

// RehearsedPolicies returns the guest policies for the rehearsal of a rollback. A rehearsal runs on a simulated copy of
// the cluster, which has no run records, so its caller looks the policies up in advance. last is the ID of the real
// cluster's last upgrade.
func (c *Controller) RehearsedPolicies(ctx context.Context, doc *runbooks.Document, r Request, last string) []string {
	s := &session{c: c, doc: doc, req: r}
	id := cmp.Or(s.namedUpgrade(), last)
	if r.Runbook != rollbacks.RunbookName || !runbookInfo(doc, r.Runbook).BuiltIn || id == "" {
		return nil
	}
	upgrade, err := c.fetchUpgradeRecord(ctx, r, id)
	s.warnOfUnreadRecords(err)
	return s.policiesOf(upgrade)
}

// fetchUpgradeRecord loads a run by its full or partial ID. The nodes are asked for it only if r has files.
func (c *Controller) fetchUpgradeRecord(ctx context.Context, r Request, partialID string) (*journal.Record, error) {
	store, err := c.FetchRuns(ctx, r, partialID)
	if err != nil {
		return nil, err
	}
	id, err := store.Find(partialID)
	if err != nil {
		return nil, err
	}
	return store.Load(id)
}

// warnOfUnreadRecords only warns, since a rollback must work without the records.
func (s *session) warnOfUnreadRecords(err error) {
	if err != nil {
		s.warn("the rollback might not use the upgrade's guest policies, because the run records cannot be read: " + err.Error())
	}
}

// refuseOlderUpgrade keeps a rollback from reversing the wrong upgrade. Suppose that the last upgrade changed only pve1,
// which is now off. The other nodes know nothing of it, and would roll back the upgrade before it.
func (s *session) refuseOlderUpgrade(plan *engine.Plan) error {
	if s.upgradeToRollBack == nil || s.namedUpgrade() != "" {
		return nil
	}
	for upgradedNode := range s.upgradeToRollBack.History.Rollback.Installs {
		isOff := slices.ContainsFunc(plan.Offline, func(n offline.Skipped) bool { return n.Node == upgradedNode })
		if !isOff {
			return nil
		}
	}
	return Fail(engine.ExitRefused, fmt.Errorf("the last upgrade, run %s, changed only nodes that are powered off.\n"+
		"Power on these nodes, or specify an earlier upgrade to roll back with --arg run=ID. See: pxrun runs", s.upgradeToRollBack.ID))
}
