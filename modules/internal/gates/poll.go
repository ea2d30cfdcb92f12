package gates

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// maxPartialPolls is the number of consecutive polls that may read only what the closed gates depend on.
const maxPartialPolls = 14

// gatePoll repeats the gates of a node. A backup or Ceph's recovery can take hours, so most polls only ask whether the
// closed gates are still closed. Such a poll can prolong a wait, but only a full reading can open the gates.
type gatePoll struct {
	Poller
	gates Options

	judgement Judgement
	// awaited has the tasks of the last full reading by node. It is empty unless they are the only obstacle.
	awaited      map[string][]Worker
	partialPolls int
}

// refresh polls once, and returns the latest judgement.
func (p *gatePoll) refresh(ctx context.Context) Judgement {
	if p.partialPolls < maxPartialPolls && p.pollClosedGates(ctx) {
		p.partialPolls++
		return p.judgement
	}
	facts := p.ReadAll(ctx)
	p.judgement = Judge(facts, p.gates)
	p.awaited = awaitedTasks(facts, p.judgement)
	p.partialPolls = 0
	return p.judgement
}

// pollClosedGates reports whether some gates were closed, and all of them still are.
func (p *gatePoll) pollClosedGates(ctx context.Context) (stillClosed bool) {
	stopping := lists.Filter(p.judgement.Verdicts, Verdict.Stops)
	if len(stopping) == 0 {
		return false
	}
	if len(p.awaited) > 0 {
		return p.awaitedTasksRun(ctx)
	}
	if facts, read := p.ReadAwaited(ctx, stopping); read {
		p.judgement.Verdicts, stillClosed = UpdateAwaited(p.judgement.Verdicts, stopping, Judge(facts, p.gates).Verdicts)
	}
	return stillClosed
}

// awaitedTasks returns the running tasks by node, or nil unless they are the only obstacle. Running guests are no further one,
// because the backup of a stopped VM starts a QEMU.
func awaitedTasks(f Facts, j Judgement) map[string][]Worker {
	stopping := lists.Filter(j.Verdicts, Verdict.Stops)
	otherGate := slices.ContainsFunc(stopping, func(v Verdict) bool { return v.Gate != Tasks && v.Gate != Guests })
	if len(stopping) == 0 || otherGate || f.WorkersErr != nil {
		return nil
	}
	byNode := map[string][]Worker{}
	for _, w := range f.Workers {
		if !w.Harmless() {
			byNode[w.Node] = append(byNode[w.Node], w)
		}
	}
	return byNode
}

// awaitsBackup reports whether only tasks close the gates, and a backup job on the node is among them.
func (p *gatePoll) awaitsBackup(node string) bool {
	return slices.ContainsFunc(p.awaited[node], func(w Worker) bool { return w.Type == "vzdump" })
}

// awaitedTasksRun reports whether all awaited tasks are known to be still running.
func (p *gatePoll) awaitedTasksRun(ctx context.Context) bool {
	for node, awaited := range p.awaited {
		running := readRunningTasks(ctx, p.t, node)
		if !lists.ContainsAll(running, awaited) {
			return false
		}
	}
	return true
}

// readRunningTasks omits the tasks that it cannot read. That causes a full reading, which reports the failure.
func readRunningTasks(ctx context.Context, t module.Target, node string) []Worker {
	answers, err := members.Answers(ctx, t, node, probe(taskReads))
	if err != nil {
		return nil
	}
	tasks, _ := parseWorkers(node, answers.Get("workers"))
	replications, _ := parseReplication(node, answers.Get("replicating"))
	return append(tasks, replications...)
}
