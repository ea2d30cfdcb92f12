package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// dueFollowUps determines which follow-up tasks (handlers) must run because an earlier run made a change and did not
// finish them. It depends only on the runbook and on the notes that other processes left on the hosts (see
// pendingFollowUps), so the plan and the run reach the same decisions.
type dueFollowUps struct {
	b           *book
	changes     []followup.Note
	completions map[followUpOn][]followup.Note
	// hosts are those on which each follow-up may run.
	hosts map[*node][]string
	// pending follow-ups have work left. Repeated ones run, even if they are complete, because a pending one needs them.
	pending, repeated map[followUpOn]bool
}

// followUpOn is a follow-up on one host: see followUpHost.
type followUpOn struct {
	n    *node
	host string
}

func (b *book) dueFollowUps() *dueFollowUps {
	d := b.followUps
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.due == nil {
		d.due = b.findDueFollowUps(d.earlier, d.completions)
	}
	return d.due
}

func (b *book) findDueFollowUps(changes, completions []followup.Note) *dueFollowUps {
	d := &dueFollowUps{
		b: b, changes: changes, completions: map[followUpOn][]followup.Note{}, hosts: map[*node][]string{},
		pending: map[followUpOn]bool{}, repeated: map[followUpOn]bool{},
	}
	for _, note := range completions {
		key := followUpOn{b.byPath(cmp.Or(note.Finished, note.By)), note.Host}
		d.completions[key] = append(d.completions[key], note)
	}
	for _, n := range b.nodes {
		if len(d.changesFor(n, "")) == 0 {
			continue
		}
		s := d.assumedScope(n)
		d.hosts[n] = lists.Filter(b.possibleHosts(n, s), func(host string) bool { return len(d.changesFor(n, host)) > 0 })
		if n.runsForAllHosts() {
			d.hosts[n] = []string{""}
		}
		for _, host := range d.hosts[n] {
			selected := n.left == "" && (host == "" || b.followUps.limitAllows(host))
			if f := (followUpOn{n, host}); selected && d.hasWorkLeft(f, s) {
				d.pending[f] = true
			}
		}
	}
	expanded := map[followUpOn]bool{}
	for f := range d.pending {
		d.markDependenciesRepeated(f, true, expanded)
	}
	return d
}

// changesFor lists the earlier changes of the tasks that n follows up.
func (d *dueFollowUps) changesFor(n *node, host string) []followup.Note {
	return lists.Filter(d.changes, func(change followup.Note) bool {
		if !slices.Contains(n.task.Follows, change.Step) {
			return false
		}
		source := d.b.byPath(change.Step)
		return source != nil && n.seesChange(source, change, host)
	})
}

// possibleHosts lists the hosts of a task. An expression that the scope cannot decide excludes no host.
func (b *book) possibleHosts(n *node, s Scope) (hosts []string) {
	for _, h := range b.rb.Site.Hosts {
		hosts = append(hosts, h.Name)
	}
	var own, over []string
	if t := cmp.Or(b.followUps.declared[n], n.task); t.Hosts != nil {
		own, _, _ = t.Hosts(s)
	} else if n.block == nil && b.rb.Cluster != nil {
		own = b.rb.Cluster.Nodes
	}
	if n.block != nil {
		over, _, _ = n.block.Over(s)
	}
	allows := func(names []string, host string) bool { return names == nil || slices.Contains(names, host) }
	return lists.Filter(hosts, func(host string) bool { return allows(own, host) && allows(over, host) })
}

// assumedScope returns a scope in which the tasks that n follows up have the changes from the notes. All other results
// are unknown.
func (d *dueFollowUps) assumedScope(n *node) Scope {
	s := Scope{Results: map[string]TaskResult{}}
	changes := d.changesFor(n, "")
	for _, change := range changes {
		source := d.b.byPath(change.Step)
		if _, has := s.Results[source.task.Name]; has || slices.Contains(n.task.Handles, change.Step) {
			continue
		}
		if result, known := d.b.unchangedResult(source); known {
			s.Results[source.task.Name] = result
		}
	}
	return d.b.withChanges(s, changes)
}

// unchangedResult is a successful result with unknown outputs. There is none if results decide the task's items.
func (b *book) unchangedResult(n *node) (result TaskResult, known bool) {
	fields := map[string]cty.Value{"changed": cty.False}
	for _, field := range n.task.Module.Outputs().Fields() {
		fields[field.Name] = cty.DynamicVal
	}
	outputs := cty.ObjectVal(fields)
	hosts := map[string]HostResult{}
	for _, host := range b.possibleHosts(n, Scope{}) {
		items, declared := b.declaredItems(n, host)
		if !declared && n.task.Items != nil {
			return TaskResult{}, false
		}
		byKey := map[string]cty.Value{}
		for _, item := range items {
			byKey[item.Key] = outputs
		}
		hosts[host] = HostResult{Status: event.OK, Outputs: outputs, Items: cty.ObjectVal(byKey)}
	}
	return taskResult(hosts), true
}

func (d *dueFollowUps) scopeOn(f followUpOn, s Scope) Scope {
	s.Host = d.b.host(f.host)
	s.AllHosts = f.n.hostKey(f.host) == ""
	return s
}

// hasWorkLeft reports whether a follow-up has an item that is not complete, and whose condition may hold.
func (d *dueFollowUps) hasWorkLeft(f followUpOn, s Scope) bool {
	changes := d.changesFor(f.n, f.host)
	if slices.ContainsFunc(changes, func(change followup.Note) bool { return f.n.isBuiltInAfter(d.b.byPath(change.Step)) }) {
		d.repeated[f] = true
		return true
	}
	overtaken := d.hasBlockRerunSince(f)
	if !overtaken && d.hasFinished(f, changes) && !d.usesPending(f) {
		return false
	}
	if f.n.place.RescueOf() != nil && slices.ContainsFunc(d.b.nodes[:f.n.index], d.isBodyOf(f.n)) {
		return false // a rescue task is due only when the body of its block is due
	}
	s = d.scopeOn(f, s)
	s.Results = d.resultsOfChanged(s.Results, changes, f.host)
	items, known := d.b.evaluateDeclaredItems(f.n, s)
	return !known || slices.ContainsFunc(items, func(item *Item) bool {
		s.Item = item
		holds, unknown, problems := d.b.followUps.declared[f.n].evaluateWhen(s)
		mayHold := holds || unknown != nil || problems.HasErrors()
		return mayHold && (overtaken || len(d.notCompleted(f, item)) > 0)
	})
}

// resultsOfChanged keeps the results of the tasks that have changed a host, if any has. The others may still change it in this run.
func (d *dueFollowUps) resultsOfChanged(all map[string]TaskResult, changes []followup.Note, host string) map[string]TaskResult {
	kept := map[string]TaskResult{}
	for _, change := range changes {
		name := d.b.byPath(change.Step).task.Name
		if result, has := all[name]; has && hostsOverlap(change.Host, host) {
			kept[name] = result
		}
	}
	if len(kept) == 0 {
		return all
	}
	return kept
}

func (d *dueFollowUps) isBodyOf(rescue *node) func(*node) bool {
	return func(earlier *node) bool { return len(d.hosts[earlier]) > 0 && rescue.cleansUpAfter(earlier) }
}

func (d *dueFollowUps) hasFinished(f followUpOn, changes []followup.Note) bool {
	return !slices.ContainsFunc(changes, func(change followup.Note) bool {
		return !slices.ContainsFunc(d.completions[f], func(note followup.Note) bool { return note.Finished != "" && note.Token == change.Token })
	})
}

// usesPending reports whether a follow-up uses the result of a pending one, whose failure may be why it was skipped.
func (d *dueFollowUps) usesPending(f followUpOn) bool {
	for other := range d.pending {
		if hostsOverlap(f.host, other.host) && slices.Contains(d.b.usersOf(other.n), f.n) {
			return true
		}
	}
	return false
}

// hasBlockRerunSince reports whether an earlier task of a follow-up's block has run again since the follow-up last ended.
func (d *dueFollowUps) hasBlockRerunSince(f followUpOn) bool {
	last := 0
	for _, note := range slices.Concat(d.completions[f], d.completions[followUpOn{f.n, ""}]) {
		last = max(last, note.Sequence)
	}
	isLater := func(note followup.Note) bool { return note.Finished == "" && note.Sequence > last }
	for _, earlier := range d.b.nodes[:f.n.index] {
		for _, host := range d.hosts[earlier] {
			ranAgain := hostsOverlap(host, f.host) && slices.ContainsFunc(d.completions[followUpOn{earlier, host}], isLater)
			if ranAgain && f.n.runsTogetherWith(earlier) && !d.b.onlyReads(earlier) {
				return true
			}
		}
	}
	return false
}

// notCompleted lists the changes for which an item of a follow-up has no completion.
func (d *dueFollowUps) notCompleted(f followUpOn, item *Item) []followup.Note {
	return lists.Filter(d.changesFor(f.n, f.host), func(change followup.Note) bool {
		return !slices.ContainsFunc(d.completions[followUpOn{f.n, f.n.hostKey(f.host)}], func(note followup.Note) bool {
			return note.Finished == "" && note.Token == change.Token && coversItem(note, item)
		})
	})
}

// markDependenciesRepeated recursively marks the follow-ups that f needs as repeated. withBlock includes the other
// tasks of f's block. It is false for a read that is repeated only for its own block, because that read must not start
// the block on further hosts.
func (d *dueFollowUps) markDependenciesRepeated(f followUpOn, withBlock bool, expanded map[followUpOn]bool) {
	if hadBlock, seen := expanded[f]; seen && (hadBlock || !withBlock) {
		return
	}
	expanded[f] = withBlock
	for other, hosts := range d.hosts {
		together := f.n.runsTogetherWith(other)
		usesOutput := d.b.usesOutputOf(f.n, other)
		if skipsBlock := together && !withBlock && !usesOutput; skipsBlock || !d.b.needsFollowUp(f.n, other) {
			continue
		}
		sharesHost := slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(d.hosts[f.n], host) })
		everywhere := !sharesHost || (usesOutput && d.usesOtherHosts(f, other))
		needsItsBlock := !d.b.onlyReads(other) || (usesOutput && !together)
		for _, host := range hosts {
			if everywhere || host == f.host {
				d.repeated[followUpOn{other, host}] = true
				d.markDependenciesRepeated(followUpOn{other, host}, needsItsBlock, expanded)
			}
		}
	}
}

// usesOtherHosts reports whether the expressions of a follow-up become invalid if an earlier task runs only on the same host.
func (d *dueFollowUps) usesOtherHosts(f followUpOn, earlier *node) bool {
	result, known := d.b.unchangedResult(earlier)
	if !known {
		return false
	}
	t := d.b.followUps.declared[f.n]
	s := d.scopeOn(f, Scope{Results: map[string]TaskResult{earlier.task.Name: result}})
	isValid := func() bool {
		_, _, inCondition := t.evaluateWhen(s)
		_, _, inArguments := t.Args(s)
		return !inCondition.HasErrors() && !inArguments.HasErrors()
	}
	validWithAll := isValid()
	for host := range result.Hosts {
		if host != f.host {
			result.Hosts[host] = HostResult{Status: event.Skipped}
		}
	}
	return validWithAll && !isValid()
}

// isDue reports whether a follow-up is pending or repeated on a host; for "", on any host.
func (d *dueFollowUps) isDue(n *node, host string) bool {
	return slices.ContainsFunc(d.hosts[n], func(own string) bool {
		return hostsOverlap(own, host) && (d.pending[followUpOn{n, own}] || d.repeated[followUpOn{n, own}])
	})
}

// visibleChanges lists the changes that the expressions of a host see: those of which any follow-up is due there.
func (d *dueFollowUps) visibleChanges(n *node, host string) []followup.Note {
	return lists.Filter(d.changesFor(n, host), func(change followup.Note) bool {
		return slices.ContainsFunc(d.b.followUps.followers[change.Step], func(other *node) bool { return d.isDue(other, n.followUpHost(host)) })
	})
}

// changesToFollowUp lists the changes for which an item of a follow-up has to run on a host.
func (d *dueFollowUps) changesToFollowUp(n *node, host string, item *Item) []followup.Note {
	switch f := (followUpOn{n, n.followUpHost(host)}); {
	case d.repeated[f]:
		return d.changesFor(n, host)
	case d.pending[f]:
		return d.notCompleted(f, item)
	}
	return nil
}

// changesForHostSelection lists the changes with which the hosts of a follow-up are chosen. It omits the changes of hosts that have
// finished, unless a host on which the follow-up is due would then not be chosen.
func (d *dueFollowUps) changesForHostSelection(n *node) []followup.Note {
	all := d.changesFor(n, "")
	unfinished := lists.Filter(all, func(change followup.Note) bool { return d.isDue(n, change.Host) })
	for _, host := range d.hosts[n] {
		hasOwn := slices.ContainsFunc(unfinished, func(change followup.Note) bool { return change.Host == host })
		if !hasOwn && d.isDue(n, host) {
			return all
		}
	}
	return unfinished
}
