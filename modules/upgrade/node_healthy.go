package upgrade

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

//go:embed node_healthy.md
var nodeHealthyDoc string

type nodeHealthyArgs struct {
	Within     time.Duration `hcl:"within,optional" default:"20m" min:"5s" doc:"Time limit for all checks except placement groups."`
	Ceph       time.Duration `hcl:"ceph_within,optional" default:"60m" min:"5s" doc:"How long placement groups may take to become clean."`
	Stalled    time.Duration `hcl:"ceph_stalled,optional" default:"10m" min:"5s" doc:"How long Ceph's recovery may make no progress."`
	MaxOffset  time.Duration `hcl:"max_offset,optional" default:"50ms" min:"1ms" doc:"Maximum clock offset."`
	UpgradedTo *int          `hcl:"upgraded_to,optional" min:"9" max:"9" doc:"Require this major release, and check lxcfs and pve8to9." example:"9"`

	OnlyDrained bool `hcl:"only_drained,optional" doc:"Skip nodes that are not drained."`
}

// Traits implements traits.Declarer.
func (*nodeHealthyArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 11, Readiness: true}
}

// checkKernel is the check whether the node runs what the restart was for.
const checkKernel = "kernel"

type nodeHealthyOut struct {
	Healthy  bool     `hcl:"healthy" doc:"Whether the node passed all checks."`
	Problems []string `hcl:"problems" doc:"The problems found, with their checks' names."`
}

func nodeHealthy() module.Module {
	return module.Define(module.Spec{
		Name: "node_healthy", Summary: "Wait until a node is a healthy member of its cluster again", Doc: nodeHealthyDoc, Serves: true,
		Purpose: module.Check,
	}, module.Funcs[nodeHealthyArgs, nodeHealthyOut]{
		Plan: planHealthy,
		Read: func(ctx context.Context, t module.Target, args nodeHealthyArgs) (nodeHealthyOut, error) {
			if t.Performing() && !args.OnlyDrained { // The checks have just passed.
				return nodeHealthyOut{Healthy: true, Problems: []string{}}, nil
			}
			bad := examine(ctx, t, t.Host().Name, args).failing()
			return nodeHealthyOut{Healthy: len(bad) == 0, Problems: append([]string{}, texts(bad)...)}, nil
		},
	})
}

// planHealthy looks once. A node on which nothing is wrong needs no wait, and no change stands in the plan. Where earlier tasks
// change the node, what it looks like now says nothing.
func planHealthy(ctx context.Context, t module.Target, args nodeHealthyArgs) ([]module.Change, error) {
	host := t.Host().Name
	if args.OnlyDrained && !forecast.Of(t).On(host).Will(forecast.Drains) && !mayBeDrained(ctx, t, host) {
		warnOfForeignMaintenance(ctx, t, host)
		return nil, nil
	}
	var first *healthPoll
	change := module.Change{
		ID: host + "/verify", Host: host, Action: module.Run, Imperative: true, Summary: "check that " + host + " is healthy",
		Apply:  func(ctx context.Context, t module.Target) error { return waitHealthy(ctx, t, host, args, first) },
		Impact: module.Impact{Routine: true},
	}
	if forecast.Of(t).On(host).Any() {
		if err := refuseStoppedServices(ctx, t, args); err != nil {
			return nil, err
		}
		change.Predicted = "earlier tasks change the node first"
		return []module.Change{change}, nil
	}
	first = examine(ctx, t, host, args)
	bad := first.failing()
	for _, v := range first.verdicts {
		if v.Reading.Override == gates.NotNew {
			t.Warn(host, v.Problem+": "+v.Saw)
		} else if v.Reading.Override != "" && len(bad) == 0 { // otherwise the wait records it
			t.Record(host, v.Reading)
		}
	}
	if len(bad) == 0 && args.UpgradedTo != nil && mayBeDrained(ctx, t, host) {
		return []module.Change{change}, nil
	}
	if len(bad) == 0 {
		return nil, nil
	}
	// The reading is old once the wait is over, so a report of the run does not repeat it.
	change.Shown, change.Impact.Warnings = change.Summary, []string{"not healthy now: " + namedTexts(bad)}
	change.Volatile = strings.Join(texts(bad), "; ") // such as Ceph's progress, or the offset of a clock
	change.Summary = "wait until " + host + " is healthy: " + change.Volatile
	return []module.Change{change}, nil
}

// examine makes all checks of a node once.
func examine(ctx context.Context, t module.Target, host string, args nodeHealthyArgs) *healthPoll {
	poll := newHealthPoll(t, host, args, anyCheck)
	poll.refresh(ctx)
	return poll
}

func anyCheck(gates.Verdict) bool { return true }

// newHealthPoller returns the reader of the facts that judgeHealth needs.
func newHealthPoller(t module.Target, host string, args nodeHealthyArgs) gates.Poller {
	reads := append(gates.WellReads(), sentRead, baselineRead, health.StorageConfigRead)
	if args.UpgradedTo != nil {
		reads = append(reads, upgradedReads...)
	}
	return gates.NewPoller(t, host, gates.ReadOptions{Away: t.Block().Out(), Extra: reads, NoStop: true, NoGuests: true})
}

// readHealthFacts reads the node and its cluster, and records the votes.
func readHealthFacts(ctx context.Context, t module.Target, poller gates.Poller) gates.Facts {
	f := poller.ReadAll(ctx)
	if votes := f.VotesNow(); votes != nil {
		t.Record(f.Node, *votes)
	}
	return f
}

func judgeHealth(t module.Target, host string, args nodeHealthyArgs, f gates.Facts) []gates.Verdict {
	policy := accept.PolicyOf(t)
	all := gates.Well(f, gates.WellOptions{
		Away: t.Block().Out(), Policy: policy, MaxOffset: args.MaxOffset,
		Before: storedBaseline(f.Own), AfterManualWork: t.Tasks().RunsEarlierInBlock(handoverModule, host),
	})
	if args.UpgradedTo != nil && f.Err == nil {
		all = append(all, decideOutcome(host, policy, upgradedVerdicts(f.Own)...)...)
	}
	if v, known := kernelOf(f, t.Run()); known {
		all = append(decideOutcome(host, policy, v), all...)
	}
	return all
}

// outcomeProblem is a node that does not run what its upgrade was for.
func outcomeProblem(host, check string) checks.Problem {
	return checks.Problem{Check: "upgraded", Node: host, Subject: check}
}

func decideOutcome(host string, policy checks.Policy, verdicts ...gates.Verdict) []gates.Verdict {
	for i, v := range verdicts {
		verdicts[i].Fault = outcomeProblem(host, v.Gate)
	}
	return gates.Decide(host, policy, verdicts...)
}

// waitHealthy looks again and again until nothing is wrong. Placement groups have a time of their own: copies are made anew for
// long. It continues from the first reading, unless that is nil.
func waitHealthy(ctx context.Context, t module.Target, host string, args nodeHealthyArgs, first *healthPoll) error {
	// The host's own clock may yet be set after its boot.
	began := nodeTime(ctx, t, neighbour(t, host))
	if rollbacks.Tolerates(t).BrokenNodes { // the downgrade may have been cut off before it did
		startDaemons(ctx, t, host)
	}
	w := waiting{t: t, host: host, args: args, poll: cmp.Or(first, newHealthPoll(t, host, args, anyCheck))}
	err := w.startServers(ctx)
	if err == nil {
		err = w.within(ctx, args.Within, func(v gates.Verdict) bool { return v.Gate != gates.WellPGs })
	}
	if err == nil && slices.ContainsFunc(w.all, gates.Verdict.Stops) { // The wait has ended with a full reading.
		err = w.whole(ctx)
	}
	for _, v := range w.all {
		t.Record(host, v.Reading)
	}
	if err == nil && args.UpgradedTo != nil {
		err = confirmUpgraded(ctx, t, host, accept.PolicyOf(t))
	}
	if ended := nodeTime(ctx, t, neighbour(t, host)); began > 0 && ended > began {
		t.Record(host, module.Phase{Name: "verify", Took: time.Duration(ended-began) * time.Millisecond})
	}
	if _, refused := errors.AsType[module.Refusals](err); refused && w.osdsAreSettled() {
		return endNooutAfter(ctx, t, host, err)
	}
	return err
}

// namedTexts adds the names under which the problems can be accepted.
func namedTexts(bad []gates.Verdict) string {
	names := lists.AppendNew([]string{}, lists.Map(bad, func(v gates.Verdict) string { return v.Problem })...)
	return strings.Join(texts(bad), "; ") + " (" + strings.Join(names, ", ") + ")"
}

func texts(bad []gates.Verdict) []string {
	out := make([]string, len(bad))
	for i, v := range bad {
		out[i] = v.Gate + ": " + v.Saw
	}
	return out
}

// neighbour is another node of the cluster that is not under way itself; the node itself if there is none.
func neighbour(t module.Target, host string) string {
	away := slices.Concat(t.Block().Out(), t.Rules().OfflineNodes())
	if h, ok := t.Site().Host(host); ok {
		if c, ok := t.Site().Cluster(h.Cluster); ok {
			if i := slices.IndexFunc(c.Nodes, func(n string) bool { return n != host && !slices.Contains(away, n) }); i >= 0 {
				return c.Nodes[i]
			}
		}
	}
	return host
}
