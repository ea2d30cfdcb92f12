package engine

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// withChangesAndOutputs extends withChanges by restoring outputs. A command that ran in an earlier run may be skipped
// now because of its creates or unless condition, but its pending follow-up task still needs the command's output.
func (b *book) withChangesAndOutputs(s Scope, changes []followup.Note) Scope {
	for _, change := range changes {
		task := b.byPath(change.Step).task.Name
		result, ran := s.Results[task]
		outputs := b.loadEarlierOutput(change, s)
		if !ran || outputs == cty.NilVal {
			continue
		}
		result.Hosts = maps.Clone(result.Hosts)
		for name, h := range result.Hosts {
			if hostsOverlap(change.Host, name) && h.Status == event.OK && h.Outputs == cty.NilVal {
				h.Outputs = outputs
				result.Hosts[name] = h
			}
		}
		s.Results = maps.Clone(s.Results)
		s.Results[task] = result
	}
	return b.withChanges(s, changes)
}

// loadEarlierOutput returns the stored output of the command that made a pending change. It returns cty.NilVal if
// several runs made the change, if the task's arguments have changed, or if this controller does not have the output.
func (b *book) loadEarlierOutput(change followup.Note, s Scope) cty.Value {
	source := b.byPath(change.Step)
	if source.task.Items != nil || !source.outputsUsed() || !source.footprint(nil).OutputsOfChange {
		return cty.NilVal
	}
	d := b.followUps
	d.mu.Lock()
	load := d.outputsOfRun
	ranTwice := slices.ContainsFunc(d.earlier, func(other followup.Note) bool {
		return other.Step == change.Step && other.Host == change.Host && other.Run != change.Run
	})
	d.mu.Unlock()
	if load == nil || ranTwice {
		return cty.NilVal
	}
	var stored storedOutputs
	if json.Unmarshal(load(change.Run, source.outputsKey(approvedKey{change.Step, change.Host, ""})), &stored) != nil {
		return cty.NilVal
	}
	if change.Host != "" {
		s.Host = b.host(change.Host)
	}
	if s.Host == nil {
		return cty.NilVal
	}
	s.Item = nil
	if args, _ := source.argumentsOf(s); args == nil || valueDigest(args) != stored.Arguments {
		return cty.NilVal
	}
	return decodeOutputs(stored.Outputs)
}
