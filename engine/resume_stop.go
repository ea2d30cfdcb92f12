package engine

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// On a resume, a file or the output (answer) of a read-only task may differ because of the run's own later work, or
// because a person has changed the host. To distinguish the two, a run that fails or is cancelled checks its finished
// tasks once more. Their states go into the journal, and the outputs stay on the controller.
//
// A call's state is progress.Intact if its work is still in effect, and progress.Altered if not. The check changes nothing, and a
// resume uses it again. "In effect" means:
//
//   - for a declared state, such as a file: a new plan finds no difference;
//   - for a command with a guard (creates or unless): the guard would not let it run again;
//   - for a read-only command or an assertion: it still succeeds.
//
// An answer is stored in up to three forms:
//
//	form             stored               purpose                             if the answer may be secret
//	the outputs      on this controller   to know the old value               omitted
//	a keyed digest   on this controller   to compare it on this controller    stored
//	a checksum       in the journal       to compare it on any controller     omitted

// stopCheckTimeout limits the check of finished tasks when a run stops.
const stopCheckTimeout = 20 * time.Second

// checkFinishedWork checks all hosts in parallel, and writes the states to the journal in one event.
func (r *run) checkFinishedWork(ctx context.Context) {
	hasActed := slices.ContainsFunc(r.records, func(rec *record) bool { return rec.acted.Load() })
	isResumed := r.b.past != nil
	canStoreOutputs := r.e.cfg.Outputs != nil
	if !canStoreOutputs || (!hasActed && !isResumed) || r.e.isHandingOver() { // After a handover, another process continues.
		return
	}
	bounded, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	if mayContactHosts := r.undos.mayRevert(); !mayContactHosts {
		// For example, the lease is lost. With a cancelled context, the checks read nothing and yield stateUndetermined.
		// That must still be recorded, to replace the outdated states from an earlier stop.
		cancel()
	}
	r.e.links.forgetReads(everyHost)
	mapper := iter.Mapper[string, []progress.Check]{MaxGoroutines: r.e.cfg.Parallelism}
	byHost := mapper.Map(r.b.hosts, func(host *string) []progress.Check { return r.checkHost(bounded, *host) })
	if checks := slices.Concat(byHost...); len(checks) > 0 {
		r.e.tell(context.WithoutCancel(ctx), "", "", progress.Checked{Checks: checks})
	}
}

// checkHost checks the finished calls of one host.
func (r *run) checkHost(ctx context.Context, host string) (checks []progress.Check) {
	for _, n := range r.b.tasksToCheckAtStop() {
		for _, done := range r.finishedCalls(n, host) {
			if n.isCheckable(done.call) || n.task.NeedsFacts {
				checks = append(checks, r.checkCallAtStop(ctx, n, done))
			}
		}
	}
	return checks
}

// tasksToCheckAtStop lists the tasks that declare a state, such as a file, and then the user's commands and reads. Those come
// last because they may use up the timeout.
func (b *book) tasksToCheckAtStop() []*node {
	var states, commands []*node
	for _, n := range b.nodes {
		if !n.usesGeneralModule() || n.isClusterWide() {
			continue
		}
		if n.declaresState(n.footprintOfModule()) {
			states = append(states, n)
		} else if n.isUserTask() {
			commands = append(commands, n)
		}
	}
	return append(states, commands...)
}

// finishedCalls lists the calls of a task that has succeeded on a host. For a run_once task, that is the host that has run it.
func (r *run) finishedCalls(n *node, host string) []performedCall {
	rec := r.records[n.index]
	rec.mu.Lock()
	defer rec.mu.Unlock()
	o := rec.outcomes[host]
	succeeded := o != nil && (o.status == event.OK || o.status == event.Changed)
	if !succeeded || (n.once() && o != n.doneOnce) {
		return nil
	}
	return o.calls
}

// checkCallAtStop checks one finished call, and returns the entry for the journal. It also stores the output of a read-only task.
func (r *run) checkCallAtStop(ctx context.Context, n *node, done performedCall) progress.Check {
	c := done.call
	check := progress.Check{Work: n.workOn(c.host, c.item)}
	// The run may have changed host facts that the arguments use, such as the kernel version. Record the digest of the
	// arguments as they are now, or a resume would mistake the difference for an edit.
	if n.task.NeedsFacts && ctx.Err() == nil && !r.e.links.failed(c.host) {
		r.gatherFacts(ctx, n, c.host, done.item)
		c = n.evaluate(r.e.scope(r.b, n, r.b.host(c.host), done.item, r.results.view()), nil)
		if c.runs() {
			check.Identity = r.b.identities.Of(c.args, n.task.Sensitive)
		}
	}
	if !n.isCheckable(done.call) {
		return check
	}
	result := r.e.checkCall(ctx, r.b, n, c)
	check.State = result.state
	if result.state != stateUndetermined && n.isUserTask() && n.managesFile() {
		check.File = r.e.fingerprintFile(ctx, r.b, n, c)
	}
	if result.outputs != cty.NilVal && n.outputsUsed() {
		check.Checksum = r.storeAnswerAtStop(n, c, check.Work, result.outputs)
	}
	return check
}

// storedAnswer is the answer of a read when the run stopped. An answer that may be secret has no Outputs.
type storedAnswer struct {
	// CheckNumber is 1 for the first time that a stopping run has checked the read, and so on. If the journal counts more checks,
	// another controller has resumed the run meanwhile, and this answer is out of date.
	CheckNumber int             `json:"stop"`
	Digest      string          `json:"digest"`
	Outputs     json.RawMessage `json:"outputs,omitempty"`
}

func (a storedAnswer) outputs() cty.Value { return decodeOutputs(a.Outputs) }

// storeAnswerAtStop stores the answer of task n for one host and item. It returns a checksum for the journal, which other
// controllers can read too, or "" if the answer may be secret.
func (r *run) storeAnswerAtStop(n *node, c *call, work progress.Work, outputs cty.Value) (checksum string) {
	outputs = r.e.withoutSecretStderr(n, outputs)
	answer := storedAnswer{Digest: r.b.answerDigest(n, outputs), CheckNumber: r.b.past.checkCount(work) + 1}
	if !r.e.mayBeSecret(r.b, n, c.args, outputs) {
		checksum = r.e.checksumOf(n, outputs)
		answer.Outputs = encodeOutputs(outputs)
	}
	data, _ := json.Marshal(answer)                                        //nolint:errchkjson // the outputs are valid JSON
	_ = r.e.cfg.Outputs.SaveOutputs(n.stopRecordKey("answer", work), data) // a resume can do without it
	return checksum
}

// answerDigest returns a keyed digest, with which answers can be compared without revealing them.
func (b *book) answerDigest(n *node, outputs cty.Value) string {
	return b.identities.Keyed(answerText(n, outputs))
}

// answerText returns an answer as JSON, for comparison. It omits a stderr that no task uses, because progress meters vary. It
// also omits an empty one, to match the digests of older versions, which had no stderr.
func answerText(n *node, outputs cty.Value) string {
	plain, _ := outputs.UnmarkDeep()
	if others, stderr := splitStderr(plain); stderr == "" || !n.task.UsesStderr {
		plain = others
	}
	data, _ := ctyjson.Marshal(plain, plain.Type()) // it fails only for unknown values
	return string(data)
}

// stopRecordKey returns a key for the controller's store of outputs: the kind of record, such as "answer", followed by the
// task, the host and the item.
func (n *node) stopRecordKey(kind string, work progress.Work) string {
	return kind + n.outputsKey(taskHostItem{work.Step, work.Host, work.Item})
}

// stateAtStop returns progress.Intact if the work of task n was in effect when the run stopped, progress.Altered if it was
// not, and otherwise stateUndetermined.
func (w *pastWork) stateAtStop(n *node, work progress.Work) string {
	if wasKilled := !w.engine.cfg.Past.Ended; wasKilled {
		return stateUndetermined
	}
	if check, recorded := w.Checks[work]; recorded {
		return check.State
	}
	// Older versions of pxrun stored the states with the outputs instead of in the journal.
	return string(w.engine.loadRecord(n.stopRecordKey("state", work)))
}

// answerAtStop returns the answer that a read gave when the previous process stopped. It returns the zero value if the
// read failed then, or that process was killed.
func (w *pastWork) answerAtStop(pc pastCall) storedAnswer {
	if w.stateAtStop(pc.node, pc.work()) != progress.Intact {
		return storedAnswer{}
	}
	return w.lastCheckedAnswer(pc)
}

// lastCheckedAnswer returns the answer from the newest check, even if a resume has run and been killed since. It returns the zero
// value if this controller does not have that answer.
func (w *pastWork) lastCheckedAnswer(pc pastCall) storedAnswer {
	data := w.engine.loadRecord(pc.node.stopRecordKey("answer", pc.work()))
	var answer storedAnswer
	if json.Unmarshal(data, &answer) != nil {
		return storedAnswer{}
	}
	// If the answer is from check 1 but the journal has two checks, the run has stopped again on another controller.
	if isOutdated := answer.CheckNumber != w.checkCount(pc.work()); isOutdated {
		return storedAnswer{}
	}
	return answer
}

// checkCount returns how many checks of the work the journal has. w is nil in a new run.
func (w *pastWork) checkCount(work progress.Work) int {
	if w == nil {
		return 0
	}
	return w.CheckCount[work]
}

// stateUndetermined is the state of a call that could not be checked.
const stateUndetermined = ""

// checkResult is what checkCall has found.
type checkResult struct {
	// state is progress.Intact if the call is in effect, progress.Altered if it is not, or stateUndetermined.
	state string
	// outputs are the present outputs of a read-only command.
	outputs cty.Value
	// onlyCreates says that an altered state needs no change to anything that exists.
	onlyCreates bool
}

// checkCall determines whether the call c of task n is still in effect.
func (e *Engine) checkCall(ctx context.Context, b *book, n *node, c *call) checkResult {
	machine := n.actsOn(b, c.host)
	if !c.runs() || ctx.Err() != nil || e.links.failed(machine.Name) {
		return checkResult{state: stateUndetermined}
	}
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	t := &target{e: e, b: b, n: n, hosts: []inventory.Host{*machine}, silent: true}
	f := footprintOf(c.args)
	var outputs cty.Value
	changes, err := n.plan(ctx, t, c)
	if err == nil && isRead(f) {
		outputs, err = t.readOutputs(ctx, c.args)
	}
	// A timeout proves nothing, and a file that cannot be read may still be intact.
	if err != nil && (ctx.Err() != nil || !isVerdictOfCheck(err) || n.declaresState(f)) {
		return checkResult{state: stateUndetermined}
	}
	stateDiffers := slices.ContainsFunc(changes, isVerifiable) // A restart, which is always planned, does not count.
	commandWouldRun := len(changes) > 0 && !n.declaresState(f)
	if err != nil || stateDiffers || commandWouldRun {
		replaces := func(change module.Change) bool { return change.Action != module.Create }
		return checkResult{state: progress.Altered, onlyCreates: !slices.ContainsFunc(changes, replaces)}
	}
	return checkResult{state: progress.Intact, outputs: outputs}
}

// checkNow reads the host to determine whether a finished call is still in effect.
func (w *pastWork) checkNow(ctx context.Context, pc pastCall) checkResult {
	return w.engine.checkCall(ctx, w.book, pc.node, pc.call)
}

// isVerdictOfCheck reports whether an error means that the check has run and failed, as with a non-zero exit status.
func isVerdictOfCheck(err error) bool {
	isOrdinaryFailure := statusOf(err) == event.Failed && retryable(err) // retryable excludes a lost connection and a panic.
	return isRefusal(err) || isOrdinaryFailure
}

// isCheckable reports whether reading the host can show that a finished call is no longer in effect.
func (n *node) isCheckable(c *call) bool {
	f := footprintOf(c.args)
	// An assertion reads nothing itself, but may test facts of the host that can change, such as the kernel version.
	assertsFacts := n.task.NeedsFacts && n.spec.Purpose == module.Check && f.Writes == traits.Nothing
	return assertsFacts || f.Reads != traits.Nothing
}
