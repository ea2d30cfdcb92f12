package engine

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/sourcegraph/conc/iter"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
)

// On a resume, a file or the output (answer) of a read-only task may differ because of the run's own later work, or
// because a person has changed the host. To distinguish the two, a run that fails or is cancelled checks its finished
// tasks once more. Their states go into the journal, and the outputs stay on the controller.
//
// A call is a task (node) evaluated for one host and item. Its state is progress.Intact if its work is still in effect, and
// progress.Altered if not. resume_stop_lookup.go reads these records.

// stopCheckTimeout limits the check of finished tasks when a run stops.
const stopCheckTimeout = 20 * time.Second

// checkFinishedWork makes the check at the end of a run that may be resumed.
func (r *run) checkFinishedWork(ctx context.Context) {
	hasActed := slices.ContainsFunc(r.records, func(rec *record) bool { return rec.acted.Load() })
	if r.e.cfg.Outputs == nil || (!hasActed && r.b.past == nil) || r.e.isHandingOver() {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	if !r.undos.mayRevert() { // nothing is read, but what an earlier process has recorded is replaced
		cancel()
	}
	r.e.links.forgetReads(everyHost)
	mapper := iter.Mapper[string, []progress.Check]{MaxGoroutines: r.e.cfg.Parallelism}
	checks := slices.Concat(mapper.Map(r.b.hosts, func(host *string) []progress.Check { return r.checkHost(bounded, *host) })...)
	if len(checks) > 0 {
		r.e.tell(context.WithoutCancel(ctx), "", "", progress.Checked{Checks: checks})
	}
}

// checkHost checks the finished tasks of one host. Declared states come first, because the site's own reads may use up
// the timeout.
func (r *run) checkHost(ctx context.Context, host string) (checks []progress.Check) {
	for _, wantsDeclaredStates := range []bool{true, false} {
		for _, n := range r.b.nodes {
			isWanted := n.isGeneral() && !n.whole() && n.declaresState(n.footprint(nil)) == wantsDeclaredStates
			if !isWanted || (!wantsDeclaredStates && !n.isUserTask()) {
				continue
			}
			for _, done := range r.finishedCalls(n, host) {
				if n.isCheckable(done.c) || n.task.NeedsFacts {
					checks = append(checks, r.checkItem(ctx, n, done))
				}
			}
		}
	}
	return checks
}

// checkItem checks one finished call, and returns the entry for the journal. It also stores the output of a read-only task.
func (r *run) checkItem(ctx context.Context, n *node, done performedCall) progress.Check {
	c := done.c
	check := progress.Check{Work: progress.Work{Step: n.task.Path, Host: c.host, Item: c.item}}
	// The run may have changed the facts. Record the arguments that they give now, or a resume would see an edit.
	if n.task.NeedsFacts && ctx.Err() == nil && !r.e.links.failed(c.host) {
		r.gatherFacts(ctx, n, c.host, done.item)
		c = n.evaluate(r.e.scope(r.b, n, r.b.host(c.host), done.item, r.results.view()), nil)
		if c.runs() {
			check.Identity = r.b.identities.Of(c.args, n.task.Sensitive)
		}
	}
	if !n.isCheckable(done.c) {
		return check
	}
	result := r.e.checkCall(ctx, r.b, n, c)
	check.State = result.state
	if result.state != "" && n.isUserTask() && n.managesFile() {
		check.File = r.e.fingerprintFile(ctx, r.b, n, c)
	}
	if result.outputs == cty.NilVal || !n.outputsUsed() {
		return check
	}
	result.outputs = r.e.withoutSecretStderr(n, result.outputs)
	answer := storedAnswer{Digest: r.b.answerDigest(n, result.outputs), Stop: r.b.past.checkCount(check.Work) + 1}
	if !r.e.mayBeSecret(r.b, n, c.args, result.outputs) {
		check.Checksum = r.e.checksumOf(n, result.outputs)
		answer.Outputs, _ = ctyjson.Marshal(result.outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
	}
	data, _ := json.Marshal(answer)                                          //nolint:errchkjson // the outputs are valid JSON
	_ = r.e.cfg.Outputs.SaveOutputs(n.storedKey("answer", check.Work), data) // a resume can do without it
	return check
}

// declaresState reports whether a task with this footprint brings a file, a unit or the like to a state.
func (n *node) declaresState(f traits.Footprint) bool {
	return n.spec.Purpose == module.State && f.Reads == traits.System && !f.OutputsOfChange
}

// isCheckable reports whether reading the host can show that a finished call is no longer in effect.
func (n *node) isCheckable(c *call) bool {
	f := footprintOf(c.args)
	assertsFacts := n.task.NeedsFacts && n.spec.Purpose == module.Check && f.Writes == traits.Nothing
	return assertsFacts || f.Reads != traits.Nothing
}

// checkResult is the state of a call, and the answer if the call is a read.
type checkResult struct {
	state   string
	outputs cty.Value
	// onlyCreates says that an altered state needs no change to anything that exists.
	onlyCreates bool
}

// checkCall determines whether a call is still in effect, by repeating a read or by planning any other call. The state
// is "" if that cannot be determined.
func (e *Engine) checkCall(ctx context.Context, b *book, n *node, c *call) checkResult {
	machine := n.actsOn(b, c.host)
	if !c.runs() || ctx.Err() != nil || e.links.failed(machine.Name) {
		return checkResult{}
	}
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	t := &target{e: e, b: b, n: n, hosts: []inventory.Host{*machine}, silent: true}
	f := footprintOf(c.args)
	result := checkResult{state: progress.Intact}
	changes, err := n.plan(ctx, t, c)
	if err == nil && isRead(f) {
		result.outputs, err = t.readOutputs(ctx, c.args)
	}
	isDefiniteFailure := ctx.Err() == nil && (isRefusal(err) || (statusOf(err) == event.Failed && retryable(err)))
	switch {
	case err != nil && !isDefiniteFailure: // for example, a lost connection
		return checkResult{}
	case err != nil && n.declaresState(f): // A file that cannot be read may still be intact.
		return checkResult{}
	case err != nil, // A read or an assertion now fails.
		slices.ContainsFunc(changes, isVerifiable), // A state differs. A restart, which is always planned, does not count.
		len(changes) > 0 && !n.declaresState(f):    // The guard of a command would let it run again.
		replaces := func(change module.Change) bool { return change.Action != module.Create }
		return checkResult{state: progress.Altered, onlyCreates: !slices.ContainsFunc(changes, replaces)}
	}
	return result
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

// storedAnswer is the answer of a read when the run stopped. An answer that may be secret has no Outputs.
type storedAnswer struct {
	// Stop counts the checks of the read. Another controller may have made a later one.
	Stop    int             `json:"stop"`
	Digest  string          `json:"digest"`
	Outputs json.RawMessage `json:"outputs,omitempty"`
}

func (a storedAnswer) outputs() cty.Value { return decodeOutputs(a.Outputs) }

func (b *book) answerDigest(n *node, outputs cty.Value) string {
	return b.identities.Keyed(answerText(n, outputs))
}

// answerText ignores an error output that is unused or empty. Progress meters vary, and older digests have no stderr.
func answerText(n *node, outputs cty.Value) string {
	plain, _ := outputs.UnmarkDeep()
	if others, stderr := splitStderr(plain); stderr == "" || !n.task.UsesStderr {
		plain = others
	}
	data, _ := ctyjson.Marshal(plain, plain.Type()) // it fails only for unknown values
	return string(data)
}

func (n *node) storedKey(kind string, work progress.Work) string {
	return kind + n.outputsKey(approvedKey{work.Step, work.Host, work.Item})
}
