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
	if !s.isRollback() || s.req.Saved != nil {
		return nil
	}
	upgrade := s.findUpgrade(ctx)
	s.upgrade = upgrade
	inherited := s.policiesOf(upgrade)
	if len(inherited) == 0 {
		return nil
	}
	s.req.Arguments = slices.Concat(inherited, s.req.Arguments)
	reloaded, err := s.c.prepare(ctx, s.req)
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

// policiesOf returns the guest policies of an upgrade that neither the request nor the site sets for the rollback.
func (s *session) policiesOf(upgrade *journal.Record) []string {
	if upgrade == nil || upgrade.Runbook != rollbacks.Upgrade { // the arguments of another runbook may mean something else
		return nil
	}
	own, _ := s.doc.ClusterDefaults(rollbacks.Runbook, upgrade.Cluster)
	own = append(own, lists.Map(s.req.Arguments, assignedName)...)
	return lists.Filter(upgrade.Arguments, func(argument string) bool {
		name := assignedName(argument)
		return stock.Inherited.Includes(name) && !slices.Contains(own, name) && !s.doc.SetsDefault(rollbacks.Runbook, name)
	})
}

// RehearsedPolicies returns the arguments that a real rollback would inherit, since a copy of a cluster has no run
// records. last is the cluster's last upgrade. The nodes are asked for the record only if r has files.
func (c *Controller) RehearsedPolicies(ctx context.Context, doc *runbooks.Document, r Request, last string) []string {
	s := &session{c: c, doc: doc, req: r}
	id := cmp.Or(s.namedUpgrade(), last)
	if r.Runbook != rollbacks.Runbook || !runbookInfo(doc, r.Runbook).BuiltIn || id == "" {
		return nil
	}
	var upgrade *journal.Record
	store, err := c.Runs(ctx, r, id)
	if err == nil {
		id, err = store.Find(id)
	}
	if err == nil {
		upgrade, err = store.Load(id)
	}
	s.warnOfUnreadRecords(err)
	return s.policiesOf(upgrade)
}

// namedUpgrade is the rollback's argument run.
func (s *session) namedUpgrade() (word string) {
	for _, argument := range s.req.Arguments {
		if assignedName(argument) == "run" {
			_, word, _ = strings.Cut(argument, "=")
		}
	}
	return word
}

// findUpgrade returns the named run, or else the last one that has installed something on the cluster; nil if there is
// no record of it.
func (s *session) findUpgrade(ctx context.Context) (record *journal.Record) {
	store, err := s.c.Store()
	if err != nil {
		s.warnOfUnreadRecords(err)
		return nil
	}
	wanted := matchPartialID(s.namedUpgrade())
	nodes := s.nodes()
	nodes.Hosts = s.book.Cluster.Nodes
	s.warnOfUnreadRecords(s.pullRecords(ctx, nodes, wanted))
	files, _ := Absolute(s.req.Paths()) // the site was just read from them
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

// warnOfUnreadRecords only warns, since a rollback must work without the records.
func (s *session) warnOfUnreadRecords(err error) {
	if err != nil {
		s.warn("the rollback might not use the upgrade's guest policies, because the run records cannot be read: " + err.Error())
	}
}

// refuseOlderUpgrade stops a rollback if the last upgrade has reached only nodes that are off. The other nodes would
// take the upgrade before it for the last one.
func (s *session) refuseOlderUpgrade(plan *engine.Plan) error {
	if s.upgrade == nil || s.namedUpgrade() != "" {
		return nil
	}
	for host := range s.upgrade.History.Rollback.Installs {
		if !slices.ContainsFunc(plan.Offline, func(n offline.Skipped) bool { return n.Node == host }) {
			return nil
		}
	}
	return Fail(engine.ExitRefused, fmt.Errorf("the last upgrade, run %s, changed only nodes that are powered off.\n"+
		"Power on these nodes, or specify an earlier upgrade to roll back with --arg run=ID. See: pxrun runs", s.upgrade.ID))
}
