package incidents

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/sourcegraph/conc"
)

// testedTools are the tools that have passed the test before a node's return, which the watch need not repeat.
type testedTools struct {
	names []string
	at    time.Time
}

// CheckNode tests a node that is about to return to service. It refuses the functions that do not work, and the incidents
// that would endanger the guests that have been away since left (zero for none). Confirming a failure takes up to five
// minutes; beforeWait is called first.
//
// tolerated names the functions that fail without a refusal, because the failure is accepted or older than the update.
func CheckNode(ctx context.Context, t module.Target, node string, left time.Time, beforeWait func()) (tolerated []string, err error) {
	if t.Cluster() == nil {
		return nil, nil
	}
	var progress incident.Progress
	if r, _ := load(ctx, t); r != nil { // without a readable record, the stricter rule for a missing baseline applies
		progress = r.progress()
	}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	var hazards []incident.Incident
	var logErr error
	var parallel conc.WaitGroup
	parallel.Go(func() { hazards, logErr = progress.FindHazards(ctx, conn, node, left) })
	results, now, err := function.Probe(ctx, conn, function.All())
	parallel.Wait()
	if err != nil {
		return nil, fmt.Errorf("cannot test the API and tools of %s: %w", node, err)
	}
	if logErr != nil {
		return nil, fmt.Errorf("cannot read the journal of %s: %w", node, logErr)
	}
	w, watched := t.Upgrade().BlockWatch().(*Watch)
	if !watched {
		w = New()
	}
	failing := lists.Filter(function.All(), func(name string) bool { return results[name].Failure != "" && !results[name].Unclear })
	suspect := incident.SuspectFunctions(results, progress.Baseline.Nodes[node], rollbacks.Tolerates(t).BrokenBaseline)
	policy := accept.PolicyOf(t)
	hazards = slices.DeleteFunc(hazards, func(i incident.Incident) bool { return policy.WouldAllow(i.Problem()) })
	working := lists.Filter(function.All(), func(name string) bool { return function.IsTool(name) && results[name].Failure == "" })
	w.tested.Store(node, testedTools{working, now.Add(time.Second)})
	if len(suspect) == 0 && len(hazards) == 0 {
		return failing, nil
	}
	beforeWait()
	defer w.lock()()
	repaired, err := w.confirmFailures(ctx, t, node, suspect, hazards)
	return slices.DeleteFunc(failing, func(name string) bool { return repaired[name] }), err
}

// adoptTestedTools adds the results of CheckNode to the baseline.
func (w *Watch) adoptTestedTools(t module.Target) {
	for _, node := range t.Cluster().Nodes {
		value, _ := w.tested.LoadAndDelete(node)
		if tools, ok := value.(testedTools); ok {
			w.record.Baseline = w.record.Baseline.WithTested(node, tools.names, tools.at)
		}
	}
}

// confirmFailures applies the rules and acceptances of incidents to failed functions and hazards, and gives daemons time to start.
// It does not wait for other faults, since some of those end only when the node is back in service.
func (w *Watch) confirmFailures(
	ctx context.Context, t module.Target, node string, names []string, hazards []incident.Incident,
) (repaired map[string]bool, err error) {
	if w.record == nil {
		if err := w.look(ctx, t); err != nil {
			return nil, err
		}
	}
	w.record.Baseline = w.record.Baseline.WithTested(node, names, time.Time{})
	concerns := func(i incident.Incident) bool {
		ofFunctions := i.Node == node && (i.Function != "" || i.Kind == incident.Unread)
		return ofFunctions || slices.ContainsFunc(hazards, i.Repeats)
	}
	repaired = map[string]bool{}
	err = incident.Retest(ctx, t.Sleep, patience, func(waited time.Duration) (bool, error) {
		if err := w.look(ctx, t); err != nil {
			return true, err
		}
		for _, name := range names {
			repaired[name] = repaired[name] || w.reading.Repaired(incident.Incident{Node: node, Function: name})
		}
		doubts := lists.Filter(w.doubts, concerns)
		switch {
		case slices.ContainsFunc(w.record.Open, concerns):
			return true, w.refuseReturn(ctx, t, node, nil)
		case len(doubts) == 0:
			return true, nil
		case waited >= patience:
			w.judge(t, true)
			return true, w.refuseReturn(ctx, t, node, lists.Filter(w.doubts, concerns))
		case waited == 0:
			t.Warn(node, "the node stays out of service while this fault lasts: "+doubts[0].Event())
		case waited >= announceAfter && w.stored:
			w.announceDoubts(t)
		}
		return false, nil
	})
	return repaired, err
}

func (w *Watch) refuseReturn(ctx context.Context, t module.Target, node string, doubts []incident.Incident) error {
	w.refused = true
	if w.stored {
		return w.conclude(ctx, t, doubts)
	}
	// No update is running, so there is nothing to record or to roll back.
	var refusals module.Refusals
	for _, i := range slices.Concat(w.record.Open, doubts) {
		refusals = append(refusals, accept.Named(&module.Refusal{
			Gate: "return " + node + " to service", Saw: i.Event(), Want: "a node whose API and tools work",
			Look: i.Look, Fix: "repair the node, then try again",
		}, i.Problem()))
	}
	return refusals
}
