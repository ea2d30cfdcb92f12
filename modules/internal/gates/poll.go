package gates

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// maxTaskPolls is the number of consecutive polls that may read only the running tasks.
const maxTaskPolls = 14

// gatePoll repeats the gates of a node. A backup or a migration can take hours, so while nothing else closes a gate,
// most polls only ask whether these tasks still run. Such a poll can prolong a wait, but only a full reading can open
// the gates.
type gatePoll struct {
	t       module.Target
	node    string
	options Options

	judgement Judgement
	// awaited has the tasks of the last full reading by node. It is empty unless they close the only closed gate.
	awaited   map[string][]Worker
	taskPolls int
}

// refresh polls once, and returns the judgement of the last full reading.
func (p *gatePoll) refresh(ctx context.Context) Judgement {
	if p.taskPolls < maxTaskPolls && p.awaitedTasksRun(ctx) {
		p.taskPolls++
		return p.judgement
	}
	facts := Read(ctx, p.t, p.node, p.options.readOptions())
	p.judgement = Judge(facts, p.options)
	p.awaited = awaitedTasks(facts, p.judgement)
	p.taskPolls = 0
	return p.judgement
}

// awaitedTasks returns the running tasks by node, or nil unless they are the only obstacle.
func awaitedTasks(f Facts, j Judgement) map[string][]Worker {
	stopping := lists.Filter(j.Verdicts, Verdict.Stops)
	otherGate := slices.ContainsFunc(stopping, func(v Verdict) bool { return v.Gate != Tasks })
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

// awaitedTasksRun reports whether tasks are awaited, and all of them are known to be still running.
func (p *gatePoll) awaitedTasksRun(ctx context.Context) bool {
	for node, awaited := range p.awaited {
		running := readRunningTasks(ctx, p.t, node)
		if slices.ContainsFunc(awaited, func(w Worker) bool { return !slices.Contains(running, w) }) {
			return false
		}
	}
	return len(p.awaited) > 0
}

// readRunningTasks omits the tasks that it cannot read. That causes a full reading, which reports the failure.
func readRunningTasks(ctx context.Context, t module.Target, node string) []Worker {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil
	}
	answers, err := frame.Ask(ctx, conn, probe(taskReads))
	if err != nil {
		return nil
	}
	tasks, _ := parseWorkers(node, answers.Get("workers"))
	replications, _ := parseReplication(node, answers.Get("replicating"))
	return append(tasks, replications...)
}
