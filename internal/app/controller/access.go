package controller

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/iter"
)

const (
	surveyWithin  = time.Minute
	surveysAtOnce = 32
)

// siteTasks returns the tasks that the site declares. It returns nil for a script, whose tasks are known only at run
// time.
func (s *session) siteTasks() rights.Site {
	if s.script != nil || s.book == nil {
		return nil
	}
	return s.doc.Tasks(s.book.Name)
}

// undeclaredAccess lists the access rights that exist on the plan's hosts but that no task declares. It only checks if
// the runbook manages access, or if the plan is for a drift check.
func (s *session) undeclaredAccess(ctx context.Context, plan *engine.Plan) []rights.Right {
	info := lists.First(s.doc.Runbooks, func(r runbooks.RunbookInfo) bool { return r.Name == s.book.Name })
	declares := func(kind rights.Surveyor) bool {
		return slices.ContainsFunc(plan.Tasks, func(t engine.TaskPlan) bool {
			return slices.Contains(kind.Granting(), t.Module) && (t.Skipped == "" || s.coversWholeRunbook())
		})
	}
	aboutAccess := slices.ContainsFunc(s.c.Modules.All(), func(m module.Module) bool {
		kind, ok := m.NewArgs().(rights.Surveyor)
		return ok && declares(kind)
	})
	if info.BuiltIn || s.req.Rehearsal || (!aboutAccess && s.driftRunbooks == nil) {
		return nil
	}
	conns := map[string]transport.Conn{}
	for _, host := range s.doc.Site.Hosts {
		conn, reached := s.dialed.Load(host.Name)
		selected := len(s.req.Limit) == 0 || slices.Contains(s.req.Limit, host.Name)
		if reached && selected && (aboutAccess || host.Node != nil) {
			conns[host.Name], _ = conn.(transport.Conn)
		}
	}
	return s.surveyAccess(ctx, conns, append([]string{s.book.Name}, s.driftRunbooks...), declares)
}

// surveyAccess asks every module that manages access for the undeclared rights, on each host or on one node per
// cluster. A failed read also becomes an entry of the result.
func (s *session) surveyAccess(
	ctx context.Context, conns map[string]transport.Conn, running []string, everything func(rights.Surveyor) bool,
) []rights.Right {
	ctx, cancel := context.WithTimeout(ctx, surveyWithin)
	defer cancel()
	var questions []accessQuestion
	for _, m := range s.c.Modules.All() {
		kind, ok := m.NewArgs().(rights.Surveyor)
		if !ok {
			continue
		}
		perHost, asked := m.Spec().Scope == module.PerHost, map[string]bool{}
		for _, host := range s.doc.Site.Hosts {
			firstNode := host.Node != nil && !asked[host.Cluster]
			if conns[host.Name] == nil || (!perHost && !firstNode) {
				continue
			}
			asked[host.Cluster] = true
			questions = append(questions, accessQuestion{kind, perHost, rights.Survey{
				Host: host, Conn: transport.ReadOnly(conns[host.Name]), Inventory: s.doc.Site,
				Declared: s.doc.Tasks(running...), Everything: host.Node != nil && everything(kind),
			}})
		}
	}
	ask := func(q *accessQuestion) []rights.Right { return q.ask(ctx, s.c.Secrets.Redact) }
	return rights.List(iter.Mapper[accessQuestion, []rights.Right]{MaxGoroutines: surveysAtOnce}.Map(questions, ask)...)
}

type accessQuestion struct {
	kind    rights.Surveyor
	perHost bool
	rights.Survey
}

func (q accessQuestion) ask(ctx context.Context, redact func(string) string) []rights.Right {
	found, err := q.kind.Survey(ctx, q.Survey)
	if err != nil {
		found = []rights.Right{{Object: rights.Unread, Text: "not known: " + transport.Explain(err)}}
	}
	return lists.Map(found, func(r rights.Right) rights.Right {
		r.Cluster = q.Host.Cluster
		if q.perHost {
			r.Hosts = []string{q.Host.Name}
		}
		return r.Map(redact)
	})
}
