package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/sourcegraph/conc/iter"
)

// Suppose that one task (the source) edits nginx.conf, and a follow-up task reloads nginx. Before the edit, the run writes a change
// note on the host, so that a later run can catch up on the reload. The reload then adds a completion note. The notes of one
// source and process share a random token. At the end of a run, this file removes the notes of a token in two cases:
//
//  1. The source and all of its follow-ups have succeeded in this run.
//  2. Only completion notes are left, because an earlier run was interrupted while it removed the notes.

// clearFollowUpNotes removes the notes that have served their purpose, and records the progress on the others.
func (r *run) clearFollowUpNotes(ctx context.Context) {
	tokens := r.completedTokens()
	r.recordFinishedFollowUps(ctx, tokens)
	hosts := r.b.followUps.hostsWithNotes(tokens)
	// Remove the change notes from all hosts first. Without its completion note, a change note makes the follow-up pending again.
	for _, suffix := range []string{followup.ChangesSuffix, followup.CompletionsSuffix} {
		if err := r.removeNoteFiles(ctx, hosts, tokens, suffix); err != nil {
			text := "cannot remove the records of completed follow-up tasks (the next apply tries again): " + err.Error()
			r.e.tell(ctx, "", "", event.Warning{Text: text})
			return
		}
	}
}

func (f *followUpState) hostsWithNotes(tokens []string) (hosts []string) {
	for _, host := range slices.Sorted(maps.Keys(f.tokensByHost)) {
		if slices.ContainsFunc(f.tokensByHost[host], func(token string) bool { return slices.Contains(tokens, token) }) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (r *run) removeNoteFiles(ctx context.Context, hosts, tokens []string, suffix string) error {
	inParallel := iter.Mapper[string, bool]{MaxGoroutines: r.e.cfg.Parallelism}
	_, err := inParallel.MapErr(hosts, func(host *string) (bool, error) {
		connected, err := r.runIfConnected(ctx, *host, followup.Remove(suffix, tokens))
		if !connected {
			err = fmt.Errorf("%s is not connected", *host)
		}
		return connected, err
	})
	return err
}

// completedTokens returns the tokens whose notes can be removed.
func (r *run) completedTokens() []string {
	followUps := r.b.followUps
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	return append(r.tokensFollowedUp(), r.orphanedTokens()...)
}

func (f *followUpState) allChanges() []followup.Note {
	return slices.Concat(f.earlierChanges, f.ownChanges)
}

// tokensFollowedUp returns the tokens of case 1. The caller holds followUps.mu.
func (r *run) tokensFollowedUp() (tokens []string) {
	checked := map[string]bool{}
	for _, change := range r.b.followUps.allChanges() {
		source := r.b.byPath(change.Step)
		limitCoversItsHosts := change.Within(r.e.cfg.Limit)
		if source == nil || checked[change.Token] || !limitCoversItsHosts {
			continue
		}
		checked[change.Token] = true
		if r.hasSucceededWithFollowUps(source) {
			tokens = append(tokens, change.Token)
		}
	}
	return tokens
}

// hasSucceededWithFollowUps checks a source, its follow-ups, and the follow-ups that depend on those.
func (r *run) hasSucceededWithFollowUps(source *node) bool {
	for _, n := range r.b.withDependents(r.b.followUps.followers[source.task.Path]) {
		if n != source && !r.hasSucceededEverywhere(n) {
			return false
		}
	}
	// The source has made its change, so this run may leave it out, unless it has an after hook to run.
	isExcused := !source.isSelectedForRun() && source.task.After == nil
	return isExcused || r.hasSucceededEverywhere(source)
}

// orphanedTokens returns the tokens of case 2. The caller holds followUps.mu.
func (r *run) orphanedTokens() (tokens []string) {
	if len(r.e.cfg.Limit) > 0 || slices.ContainsFunc(r.b.hosts, r.e.links.failed) {
		return nil // a host that was not read may have a change note
	}
	changes := r.b.followUps.allChanges()
	for _, note := range r.b.followUps.completions {
		hasChange := slices.ContainsFunc(changes, func(change followup.Note) bool { return change.Token == note.Token })
		if source := r.b.byPath(note.Step); source != nil && source.isSelectedForRun() && !hasChange {
			tokens = append(tokens, note.Token)
		}
	}
	return tokens
}

// hasSucceededEverywhere is false if the command line excludes one of the task's items, or all of its hosts.
func (r *run) hasSucceededEverywhere(n *node) bool {
	n.mu.Lock()
	hosts := n.hosts
	n.mu.Unlock()
	hostsUnknown := hosts == nil
	excludedByLimit := len(hosts) == 0 && len(r.e.cfg.Limit) > 0
	if !n.isWhollySelected() || hostsUnknown || excludedByLimit {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return !r.hasSucceededOn(n, host) })
}

// isWhollySelected reports whether tags and the selection exclude neither the task nor any of its items.
func (n *node) isWhollySelected() bool { return n.isSelectedForRun() && !n.narrowed }

// hasSucceededOn counts a skipped task as successful, unless a failure in its block has bypassed it.
func (r *run) hasSucceededOn(n *node, host string) bool {
	o := r.records[n.index].outcomeOf(host)
	return o != nil && !o.bypassed && severity[o.status] <= severity[event.Changed]
}
