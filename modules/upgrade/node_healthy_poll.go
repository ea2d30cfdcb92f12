package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// maxStatusPolls is the number of consecutive polls that may read only Ceph's status.
const maxStatusPolls = 14

// healthPoll repeats a node's health checks. Ceph's recovery can take hours, so while nothing else fails, most polls
// read only its status. Such a poll can prolong a wait, but only a full reading can let the checks pass.
type healthPoll struct {
	readAll    func(context.Context) gates.Facts
	readStatus func(context.Context) (*ceph.Status, error)
	judge      func(gates.Facts) []gates.Verdict
	isAwaited  func(gates.Verdict) bool

	facts       gates.Facts
	verdicts    []gates.Verdict
	statusPolls int // the number of polls since the last full reading
}

func newHealthPoll(t module.Target, host string, args nodeHealthyArgs, counts func(gates.Verdict) bool) *healthPoll {
	return &healthPoll{
		readAll:    func(ctx context.Context) gates.Facts { return readHealthFacts(ctx, t, host, args) },
		readStatus: func(ctx context.Context) (*ceph.Status, error) { return gates.ReadCephStatus(ctx, t, host) },
		judge:      func(f gates.Facts) []gates.Verdict { return judgeHealth(t, host, args, f) },
		isAwaited:  counts,
	}
}

// refresh polls once, and updates the verdicts.
func (p *healthPoll) refresh(ctx context.Context) {
	if p.awaitsOnlyRecovery() && p.statusPolls < maxStatusPolls {
		p.statusPolls++
		if status, err := p.readStatus(ctx); err == nil { // the full reading explains a failure
			p.facts.Ceph.Status = status
			p.verdicts = p.judge(p.facts)
			if p.awaitsOnlyRecovery() {
				return
			}
		}
	}
	p.statusPolls = 0
	p.facts = p.readAll(ctx)
	p.verdicts = p.judge(p.facts)
}

// failing returns the failed checks that the caller is waiting for.
func (p *healthPoll) failing() []gates.Verdict {
	return lists.Filter(p.verdicts, func(v gates.Verdict) bool { return v.Stops() && p.isAwaited(v) })
}

// awaitsOnlyRecovery reports whether Ceph answers, and its placement groups are the only check that still fails.
func (p *healthPoll) awaitsOnlyRecovery() bool {
	failing := p.failing()
	for _, v := range failing {
		if v.Gate != gates.WellPGs {
			return false
		}
	}
	cephAnswers := lacksOf(p.facts.Ceph) != nil
	return len(failing) > 0 && cephAnswers
}
