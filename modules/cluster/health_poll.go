package cluster

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// maxPartialPolls is the number of consecutive polls that may read only what the awaited findings depend on.
const maxPartialPolls = 14

// healthPoll reads a cluster's health during a wait. Only a report of readAll may end the wait.
type healthPoll struct {
	t            module.Target
	reads        frame.Poll
	partialPolls int
}

func (p *healthPoll) readAll(ctx context.Context) health.Report {
	p.partialPolls = 0
	p.reads.BeginFull()
	return p.readReport(ctx)
}

// pollFindings reports whether some findings of the last full reading all persist. Otherwise a full reading is due.
func (p *healthPoll) pollFindings(ctx context.Context, awaited []pve.Finding) (persist bool) {
	names := health.ReadsOfFindings(awaited)
	if len(names) == 0 || p.partialPolls >= maxPartialPolls {
		return false
	}
	p.partialPolls++
	p.reads.BeginPartial(func(_, read string) bool { return slices.Contains(names, read) })
	current := p.readReport(ctx).Findings
	for _, old := range awaited {
		isSame := func(f pve.Finding) bool {
			return f.Severity == old.Severity && f.Problem().Name() == old.Problem().Name()
		}
		if !slices.ContainsFunc(current, isSame) {
			return false
		}
	}
	return true
}

func (p *healthPoll) readReport(ctx context.Context) health.Report {
	snapshot := health.Read(ctx, p.t.Cluster().Nodes, p.reads.WrapAll(p.t.Conn))
	return health.Judge(snapshot, pve.WantedCluster(p.t.Cluster(), p.t.Site()))
}
