package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file has the checks that the module node_healthy polls. After the upgrade to Proxmox VE 9, they include
// upgradedVerdicts. When all have passed, confirmUpgraded runs Proxmox's own checker, pve8to9.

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

// The checks of a node that has been upgraded to Proxmox VE 9.
const (
	checkRelease = "release"
	checkLXCFS   = "lxcfs"
	checkChecker = "pve8to9"
	checkResets  = "resets" // a former check, whose name the argument "ignore" still accepts
)

// upgradedReads are what upgradedVerdicts needs. They start no Perl program, so they can be polled.
var upgradedReads = append(major.StageReads(),
	frame.Read{Name: checkLXCFS, Seconds: 10, Command: `sh -c 'pid=$(cat /run/lxcfs.pid) && grep libfuse "/proc/$pid/maps"'`})

// upgradedVerdicts checks that the node runs Proxmox VE 9, and that lxcfs, which containers need, runs with FUSE 3.
func upgradedVerdicts(answers frame.Answers) []gates.Verdict {
	release := gates.Verdict{
		Reading: module.Reading{Gate: checkRelease, Want: "Debian 13, with the packages and a kernel of Proxmox VE 9"},
		Look:    "pveversion; cat /etc/os-release; dpkg --audit",
	}
	if stage, err := major.StageOf(answers); err != nil {
		release.Saw = err.Error()
	} else {
		release.OK = stage == major.New
		release.Saw = fmt.Sprintf("%s, in stage %s of the upgrade", pve.ParseOSRelease(answers.Get("os").Text).Codename, stage)
	}
	lxcfs := gates.Verdict{Reading: module.Reading{Gate: checkLXCFS, Want: "lxcfs running with FUSE 3", Saw: "lxcfs is not running"}, Look: "systemctl status lxcfs"}
	switch libraries := string(answers.Get(checkLXCFS).Text); {
	case strings.Contains(libraries, "/libfuse.so.2"):
		lxcfs.Saw = "lxcfs still uses FUSE 2"
	case strings.Contains(libraries, "/libfuse3.so"):
		lxcfs.OK, lxcfs.Saw = true, "lxcfs uses FUSE 3"
	}
	return []gates.Verdict{release, lxcfs}
}

// mayBeDrained reports whether the node has not returned to service, or that is not known.
func mayBeDrained(ctx context.Context, t module.Target, host string) bool {
	l, err := readLedger(ctx, t, host)
	return err != nil || l != nil
}

// confirmUpgraded runs pve8to9 on a node that has passed all other checks. It runs only once, because waiting does not
// fix the failures that pve8to9 reports.
func confirmUpgraded(ctx context.Context, t module.Target, host string, policy checks.Policy) error {
	failures := strings.Join(checkerFailures(ctx, t, host), "; ")
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	const want = "no failure"
	v := decideOutcome(host, policy, gates.Verdict{
		Reading: module.Reading{Gate: checkChecker, Saw: cmp.Or(failures, want), Want: want, OK: failures == ""},
		Look:    "pve8to9", Fix: "resolve the cause, then resume",
	})[0]
	t.Record(host, v.Reading)
	if v.Stops() {
		return module.Refusals{v.Refusal(host, host+" is healthy: "+v.Gate)}
	}
	return nil
}

// checkerFailures lists what blocks the node. A checker that cannot be run or read is a failure too.
func checkerFailures(ctx context.Context, t module.Target, host string) []string {
	r, err := members.Try(ctx, t, host, major.Checker)
	if err != nil {
		return []string{err.Error()}
	}
	findings, err := major.Recheck(r.Stdout, major.New)
	if err != nil {
		return []string{err.Error()}
	}
	var out []string
	for _, f := range findings {
		if f.Kind == major.Blocker {
			out = append(out, f.Text)
		}
	}
	return out
}
