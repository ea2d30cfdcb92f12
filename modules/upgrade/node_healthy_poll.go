package upgrade

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file has the checks that the module node_healthy polls.

// maxPartialPolls is the number of partial polls after which everything is read again.
const maxPartialPolls = 14

// healthPoll repeats a node's health checks while a caller waits for some of them (isAwaited) to pass. Each refresh reads
// facts from the cluster, and judge turns them into verdicts, the results of the checks.
//
// A partial poll reads only what the failing checks depend on (readAwaited), or only Ceph's status while Ceph recovers
// (readCephStatus). It can prolong a wait, but only a full reading (readAll) can let the checks pass.
type healthPoll struct {
	readAll        func(context.Context) gates.Facts
	readAwaited    func(ctx context.Context, failing []gates.Verdict) (_ gates.Facts, ok bool)
	readCephStatus func(context.Context) (*ceph.Status, error)
	judge          func(gates.Facts) []gates.Verdict
	isAwaited      func(gates.Verdict) bool

	facts        gates.Facts
	verdicts     []gates.Verdict
	partialPolls int // the number of polls since the last full reading
}

func newHealthPoll(t module.Target, host string, args nodeHealthyArgs, isAwaited func(gates.Verdict) bool) *healthPoll {
	var poller gates.Poller
	return &healthPoll{
		readAll: func(ctx context.Context) gates.Facts {
			poller = newHealthPoller(t, host, args) // the nodes that are out of service may have changed
			return readHealthFacts(ctx, t, poller)
		},
		readAwaited: func(ctx context.Context, failing []gates.Verdict) (gates.Facts, bool) {
			return poller.ReadAwaited(ctx, failing)
		},
		readCephStatus: func(ctx context.Context) (*ceph.Status, error) { return gates.ReadCephStatus(ctx, t, host) },
		judge:          func(f gates.Facts) []gates.Verdict { return judgeHealth(t, host, args, f) },
		isAwaited:      isAwaited,
	}
}

func (p *healthPoll) refresh(ctx context.Context) {
	if p.partialPolls < maxPartialPolls && p.pollFailing(ctx) {
		p.partialPolls++
		return
	}
	p.partialPolls = 0
	p.facts = p.readAll(ctx)
	p.verdicts = p.judge(p.facts)
}

// pollFailing makes a partial poll and updates the verdicts. It returns false if a full reading is due: no check was failing,
// a partial read is not possible, or a failure has ended or has become permanent.
func (p *healthPoll) pollFailing(ctx context.Context) (stillFailing bool) {
	failing := p.failing()
	if len(failing) == 0 {
		return false
	}
	if p.awaitsOnlyRecovery() {
		return p.pollRecovery(ctx)
	}
	if facts, read := p.readAwaited(ctx, failing); read {
		p.facts.Ceph = cmp.Or(facts.Ceph, p.facts.Ceph) // the caller reads this to see whether Ceph is making progress
		p.verdicts, stillFailing = gates.UpdateAwaited(p.verdicts, failing, p.judge(facts))
	}
	return stillFailing
}

func (p *healthPoll) pollRecovery(ctx context.Context) bool {
	status, err := p.readCephStatus(ctx)
	if err != nil { // the full reading explains the failure
		return false
	}
	p.facts.Ceph.Status = status
	p.verdicts = p.judge(p.facts)
	return p.awaitsOnlyRecovery()
}

// failing returns the failed checks that the caller is waiting for.
func (p *healthPoll) failing() []gates.Verdict {
	return lists.Filter(p.verdicts, func(v gates.Verdict) bool { return v.Stops() && p.isAwaited(v) })
}

// awaitsOnlyDeadOSDs reports whether the node is back, except for OSDs that will not start by themselves.
func (p *healthPoll) awaitsOnlyDeadOSDs() bool {
	return !slices.ContainsFunc(p.failing(), func(v gates.Verdict) bool { return v.Gate != gates.WellOSDs || !v.Lasting })
}

// hasFailedReload reports whether a daemon has failed to reload, so that the checks cannot pass.
func (p *healthPoll) hasFailedReload() bool {
	return slices.ContainsFunc(p.failing(), func(v gates.Verdict) bool { return v.Gate == gates.WellReloads })
}

// awaitsOnlyRecovery reports whether Ceph answers, and its placement groups are the only check that still fails.
func (p *healthPoll) awaitsOnlyRecovery() bool {
	failing := p.failing()
	for _, v := range failing {
		if v.Gate != gates.WellPGs {
			return false
		}
	}
	cephAnswers := lacksOf(p.facts.Ceph) != nil // lacksOf is nil only if Ceph's status is missing
	return len(failing) > 0 && cephAnswers
}

// mayBeDrained reports whether the node has not returned to service, or that is not known.
func mayBeDrained(ctx context.Context, t module.Target, host string) bool {
	l, err := readLedger(ctx, t, host)
	return err != nil || l != nil
}
