package engine

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// A follow-up task (a handler) may use the output of the command that triggers it. Suppose that an earlier run executed the
// command, and stopped before the follow-up. This run skips the command because of its creates or unless condition, and so
// has no output. This file loads the output that the earlier run has stored. Each followup.Note describes a change of such a
// run; its Host is "" if the task ran once for all hosts.

// withChangesAndOutputs returns a copy of the scope in which the tasks of the notes count as changed, and have their outputs.
func (b *book) withChangesAndOutputs(s Scope, changes []followup.Note) Scope {
	for _, change := range changes {
		task := b.byPath(change.Step).task.Name
		result, ran := s.Results[task]
		outputs := b.loadEarlierOutput(change, s)
		if !ran || outputs == cty.NilVal {
			continue
		}
		s.Results = maps.Clone(s.Results)
		s.Results[task] = withRestoredOutputs(result, change.Host, outputs)
	}
	return b.withChanges(s, changes)
}

// withRestoredOutputs returns a copy of a result in which host has the outputs, if this run had no need to run the command.
func withRestoredOutputs(result TaskResult, host string, outputs cty.Value) TaskResult {
	result.Hosts = maps.Clone(result.Hosts)
	for name, h := range result.Hosts {
		commandSkipped := h.Status == event.OK && h.Outputs == cty.NilVal
		if hostsOverlap(host, name) && commandSkipped {
			h.Outputs = outputs
			result.Hosts[name] = h
		}
	}
	return result
}

// loadEarlierOutput returns the stored output of the command that made a pending change. It returns cty.NilVal if
// several runs made the change, if the task's arguments have changed, or if this controller does not have the output.
func (b *book) loadEarlierOutput(change followup.Note, s Scope) cty.Value {
	source := b.byPath(change.Step)
	hasForEach := source.task.Items != nil
	if hasForEach || !source.outputsUsed() {
		return cty.NilVal
	}
	if !source.footprint(nil).IsCommand { // Other modules give outputs even in a run in which they change nothing.
		return cty.NilVal
	}
	stored, found := b.followUps.loadStoredOutputs(source, change)
	if !found || !b.argumentsMatchDigest(source, change.Host, s, stored.Arguments) {
		return cty.NilVal
	}
	return decodeOutputs(stored.Outputs)
}

// loadStoredOutputs reads what the run that made a change has stored for the task source.
func (f *followUpState) loadStoredOutputs(source *node, change followup.Note) (stored storedOutputs, found bool) {
	f.mu.Lock()
	load := f.outputsOfRun
	isAmbiguous := slices.ContainsFunc(f.earlierChanges, func(other followup.Note) bool {
		return other.Step == change.Step && other.Host == change.Host && other.Run != change.Run
	})
	f.mu.Unlock()
	if load == nil || isAmbiguous {
		return stored, false
	}
	key := source.outputsKey(approvedKey{step: change.Step, host: change.Host})
	err := json.Unmarshal(load(change.Run, key), &stored)
	return stored, err == nil
}

// argumentsMatchDigest evaluates the arguments of source, the command's task, and compares them with the digest that the
// earlier run has stored. s is the scope of the follow-up, whose host is used if host is "".
func (b *book) argumentsMatchDigest(source *node, host string, s Scope, digest string) bool {
	if host != "" {
		s.Host = b.host(host)
	}
	if s.Host == nil {
		return false
	}
	s.Item = nil // The item belongs to the follow-up.
	args, _ := source.argumentsOf(s)
	return args != nil && valueDigest(args) == digest
}
