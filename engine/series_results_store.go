package engine

import (
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A Lua script may call an HCL runbook (b.scriptCall). A resume retries that call from its first task (node), and compares the
// new results with the first ones (series_results.go). This file stores the first results and the tasks' paths on the controller.
// Errors in saving them are ignored, because a resume asks the user if a record is missing.

// firstResult is the result that a task had for one host and item before the resume. It is the zero value if there is no record.
type firstResult struct {
	Digest string `json:"digest"`
	// Reusable says that the other fields can replace the result of a retry. It is false for outputs that may be secret.
	Reusable bool            `json:"reusable,omitempty"`
	Failed   bool            `json:"failed,omitempty"`
	Outputs  json.RawMessage `json:"outputs,omitempty"`
}

func (f firstResult) result() HostResult {
	result := HostResult{Status: event.OK, Failed: f.Failed, Outputs: decodeOutputs(f.Outputs)}
	if f.Failed {
		result.Status = event.Failed
	}
	return result
}

// suppliesResult reports whether n is a task of a called runbook whose outputs or ignored failure a later task uses.
func (b *book) suppliesResult(n *node) bool {
	if b.scriptCall == nil || !n.isInCalledRunbook() || !n.isUserTask() {
		return false
	}
	testsFailure := func(user *node) bool { return len(user.task.Handles) > 0 }
	return n.outputsUsed() || (n.task.OnFailure == Ignore && slices.ContainsFunc(b.usersOf(n), testsFailure))
}

func (n *node) changesNothing(c *call) bool {
	return c.runs() && n.usesGeneralModule() && n.footprint(c.args).Writes == traits.Nothing
}

// resultDigest covers the parts of a result that later tasks use.
func (b *book) resultDigest(n *node, r HostResult) string {
	digest := "passed"
	if r.Failed {
		digest = "failed"
	}
	if n.outputsUsed() && !r.Outputs.IsNull() {
		digest += " " + b.answerDigest(n, r.Outputs)
	}
	return digest
}

// saveFirstResult stores the result of an attempt that has ended with err, unless that error keeps later tasks from using it.
func (r *run) saveFirstResult(n *node, c *call, result HostResult, err error) {
	ignoresFailure := n.task.OnFailure == Ignore
	isUsable := err == nil || (ignoresFailure && statusOf(err) == event.Failed)
	if c == nil || !isUsable || !r.b.suppliesResult(n) {
		return
	}
	result.Failed = err != nil
	first := firstResult{Digest: r.b.resultDigest(n, result), Failed: result.Failed}
	outputs := r.e.withoutSecretStderr(n, result.Outputs)
	hasOutputs := n.outputsUsed() && !outputs.IsNull()
	isSecret := hasOutputs && r.e.mayBeSecret(r.b, n, c.args, outputs)
	mayEndDifferently := ignoresFailure && !n.changesNothing(c) // The task runs again, and only its outputs can be replaced.
	first.Reusable = !isSecret && !mayEndDifferently
	if first.Reusable && hasOutputs {
		first.Outputs, _ = ctyjson.Marshal(outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
	}
	r.e.saveCallRecord(r.b, first, n.task.Declared, n.hostKey(c.host), c.item)
}

func (e *Engine) loadFirstResult(b *book, n *node, hostKey, item string) (first firstResult) {
	e.loadCallRecord(b, &first, n.task.Declared, hostKey, item)
	return first
}

// taskPaths maps a task's path in its runbook ("backup/stop") to its path in the journal ("job/backup-2/stop"). The 2 numbers
// the script's call, and can differ between attempts if the script was edited or makes parallel calls.
type taskPaths map[string]string

func (b *book) taskPaths() taskPaths {
	paths := taskPaths{}
	for _, n := range b.nodes {
		paths[n.task.Declared] = n.task.Path
	}
	return paths
}

// saveTaskPaths adds the paths of this attempt to those of the call's earlier attempts.
func (e *Engine) saveTaskPaths(b *book) {
	if slices.ContainsFunc(b.nodes, b.suppliesResult) {
		e.saveCallRecord(b, append(e.loadTaskPaths(b), b.taskPaths()), "paths")
	}
}

// loadTaskPaths returns the paths of the earlier attempts of the script's call. Without a record, it infers them from the journal.
func (e *Engine) loadTaskPaths(b *book) (attempts []taskPaths) {
	e.loadCallRecord(b, &attempts, "paths")
	if len(attempts) > 0 || e.cfg.Past == nil {
		return attempts
	}
	for _, stem := range b.scriptCall.EarlierStems() { // The call was moved, or made by an older release or another controller.
		attempts = append(attempts, pathsInJournal(e.cfg.Past.Progress, stem)...)
	}
	if len(attempts) == 0 && b.scriptCall.MayBeRetried() { // The call's arguments were edited.
		return []taskPaths{b.taskPaths()}
	}
	return attempts
}

var callNumber = lazy.Compile(`(-\d+)+/`)

// pathsInJournal returns the paths of each script call with this stem, a path without numbers: "job/backup" for "job/backup-2".
func pathsInJournal(entries []progress.Entry, stem string) (calls []taskPaths) {
	wanted := callNumber.ReplaceAllString(stem+"/", "/")
	byPrefix := map[string]taskPaths{}
	for _, entry := range entries {
		parts := strings.SplitN(entry.Step, "/", strings.Count(wanted, "/")+1)
		withinRunbook := parts[len(parts)-1]
		prefix := strings.TrimSuffix(entry.Step, withinRunbook)
		if callNumber.ReplaceAllString(prefix, "/") != wanted {
			continue
		}
		if byPrefix[prefix] == nil {
			byPrefix[prefix] = taskPaths{}
			calls = append(calls, byPrefix[prefix])
		}
		byPrefix[prefix][path.Base(stem)+"/"+withinRunbook] = entry.Step
	}
	return calls
}

func (e *Engine) saveCallRecord(b *book, record any, name ...string) {
	if data, err := json.Marshal(record); err == nil && e.cfg.Outputs != nil {
		_ = e.cfg.Outputs.SaveOutputs(b.scriptCall.StorageKey(name), data)
	}
}

func (e *Engine) loadCallRecord(b *book, record any, name ...string) {
	if e.cfg.Outputs != nil {
		data, _ := e.cfg.Outputs.LoadOutputs(b.scriptCall.StorageKey(name))
		_ = json.Unmarshal(data, record)
	}
}
