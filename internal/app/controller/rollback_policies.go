package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/takeback"
)

// inheritPolicies gives a rollback the guest policies of the run that it rolls back. They become arguments of the
// request, so a saved plan and a resume keep them. The session must be connected.
func (s *session) inheritPolicies(ctx context.Context) error {
	builtIn := s.book.Name == takeback.Runbook && infoOf(s.doc, takeback.Runbook).BuiltIn
	if !builtIn || s.req.Saved != nil || s.book.Cluster == nil {
		return nil
	}
	upgrade := s.findUpgrade(ctx)
	own := lists.Map(s.req.Arguments, assignedName)
	inherited := lists.Filter(upgrade.Arguments, func(argument string) bool {
		name := assignedName(argument)
		return takeback.IsGuestPolicy(name) && !slices.Contains(own, name) && !s.doc.SetsDefault(takeback.Runbook, name)
	})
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
		block.Notes = append(block.Notes, takeback.PolicyNote("run "+upgrade.ID, names))
	}
	return nil
}

// findUpgrade returns the run that the argument run names, or else the last one that has installed something on the
// cluster. It is empty if there is no record of it, or if it ran a runbook whose arguments may mean something else.
func (s *session) findUpgrade(ctx context.Context) journal.Meta {
	store, err := s.c.Store()
	if err != nil {
		return journal.Meta{}
	}
	word := ""
	for _, argument := range s.req.Arguments {
		if assignedName(argument) == "run" {
			_, word, _ = strings.Cut(argument, "=")
		}
	}
	nodes := s.nodes()
	nodes.Hosts = s.book.Cluster.Nodes
	_ = s.pull(ctx, nodes, matching(word)) // a rollback must work without the records
	files, _ := Absolute(s.req.Paths())    // the site was just read from them
	found, ok := store.Latest(func(m journal.Meta) bool {
		ofSite := m.Lab == s.req.Lab && siteRoot(m.Files) == siteRoot(files)
		if !ofSite || m.Cluster != s.book.Cluster.Name || !matching(word)(m.ID) {
			return false
		}
		record, err := store.Load(m.ID)
		return err == nil && m.Command == "apply" && len(record.History.Rollback.Installs) > 0
	})
	if !ok || found.Runbook != takeback.Upgrade {
		return journal.Meta{}
	}
	return found
}
