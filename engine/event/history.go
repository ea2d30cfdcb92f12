package event

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Pending is a temporary change that was registered and is not known to be taken back.
type Pending struct {
	Run   string      `json:"run"`
	Step  string      `json:"step,omitempty"`
	ID    string      `json:"id"`
	Since time.Time   `json:"since"`
	Undo  module.Undo `json:"undo"`
	// Updated is when a script last registered the undo again. Since keeps the time of the first registration.
	Updated time.Time `json:"updated,omitzero"`
	// Back is a change that was to take it back, and was begun: if its task does not want that any more, it has.
	Back *Taking `json:"back,omitempty"`
}

// Taking is a change that takes temporary changes back, and was begun: it was done, or nobody knows.
type Taking struct {
	Step   string    `json:"step"`
	Host   string    `json:"host"`
	ID     string    `json:"id"` // of the change
	Since  time.Time `json:"since"`
	Undoes []string  `json:"undoes"`
	// Proved says that the task does not want the change any more once it was made; else only Done tells that it was.
	Proved bool `json:"proved,omitempty"`
	Done   bool `json:"done,omitempty"`
}

// Takes reports whether a change takes a temporary one back: one of its own host, or one about its host that is taken back through
// another, whose id begins with the host.
func Takes(c module.Change, p Pending) bool {
	if strings.HasPrefix(p.ID, c.Host+"/") && slices.Contains(c.Undoes, module.EverythingOn(c.Host)) {
		return true
	}
	return slices.Contains(c.Undoes, p.ID) && (p.Undo.Host == c.Host || c.Host == "" || strings.HasPrefix(p.ID, c.Host+"/"))
}

// Mark notes in temporary changes of any run which of them were being taken back.
func Mark(pending []Pending, takings []Taking) {
	for i := range pending {
		for _, t := range takings {
			if t.Since.After(pending[i].Since) && Takes(module.Change{Host: t.Host, Undoes: t.Undoes}, pending[i]) {
				pending[i].Back = &t
			}
		}
	}
}

// Unfinished is a change that was about to be made when the process ended: whether it was is not known.
type Unfinished struct {
	Step   string        `json:"step,omitempty"`
	Since  time.Time     `json:"since"`
	Change module.Change `json:"change"`
	// Receipt may be nil.
	Receipt *replay.Receipt `json:"-"`
}

// History is what the events of one run say about it. It tells about the run; about the cluster only the cluster does.
type History struct {
	Run      string
	Started  time.Time
	Last     time.Time // of the newest event
	Runbook  string
	Hosts    []string
	Tasks    int
	Step     string // where the run was last
	Began    bool   // a task was begun, beyond planning it
	Changes  int    // changes made without an error
	Unknown  []Unfinished
	GoesOn   []Unfinished // what may go on by itself, since the run was interrupted meanwhile
	Rebooted []Unfinished // reboots, since their end, of hosts whose turn has not succeeded: they may still be rejoining their cluster
	Pending  []Pending
	Undone   []Undone       // of other runs
	Takings  []Taking       // what was to take temporary changes back, of this run or others
	Owed     []Owed         // hosts that tasks have changed since what their hooks do afterwards was last done
	Hooks    []HookState    // of the tasks that have an after hook
	InTurn   []Turn         // begun and not ended
	Looked   []string       // hosts that tasks looked at: no others can have a lease of the run
	Stages   map[string]any // what the stages that are over returned
	Ended    bool
	Status   Status
	Summary  Summary
	Duration time.Duration
	Elapsed  time.Duration   // see RunDone.Elapsed
	Censuses []module.Census // which guests ran where, oldest first
	Packages Packages        // the versions that bind the run
	Terms    Terms
	Rollback rollbacks.History
	InPlace  []module.InPlace // the nodes that the run must not drain
	Stays    []module.Stays   // the containers that stay on their nodes, for each drain task
	// Addresses are those to which changes may have moved hosts, by host name.
	Addresses map[string]string
	// KeyLogins are the hosts whose latest login needed only a key.
	KeyLogins []string
	// HandedOver is set if the latest process left the run to another.
	HandedOver *HandedOver
	// BeforeRestart are the imperative changes that were completed before the run restarted its own machine. It is empty
	// once the run has ended.
	BeforeRestart []Completed
	// Nodes says how far the work on each drained node has come.
	Nodes nodestate.Progress
	// Progress says how far each task has come on each host.
	Progress []progress.Entry
	// Calls has what the calls of a script have returned, and what has happened to their work since.
	Calls []replay.Entry
}

// Completed names a change that was made without an error.
type Completed struct{ Step, Host, ID string }

// Turn is that of a host in a rolling block.
type Turn struct{ Block, Host string }

// Undone is a temporary change of another run that this one took back.
type Undone struct{ Run, Host, ID string }

// Owed is a task and a host that it has changed.
type Owed struct{ Step, Host string }

type changeKey struct{ step, host, id string }

type undoKey struct{ host, id string }

// Fold reads the events of one run in their order. A run that was resumed has its attempts one after the other.
func Fold(events []Event) History {
	var f Folding
	for _, e := range events {
		f.Add(e)
	}
	return f.History()
}

// Folding makes a History event by event. The zero value is ready.
type Folding struct {
	h       History
	open    map[changeKey]Unfinished
	pending map[undoKey]Pending
	takings map[changeKey]Taking
	owed    map[Owed]bool
	hooks   map[Owed]HookState
	stages  map[string]any
	byKey   map[string]bool
	scripts map[string]string // by their ScriptReference

	imperative []Completed // since the run last ended

	planning bool                 // the latest task was only planned
	applying map[string]bool      // by path: the latest start of a script's task was not for a plan
	subjects map[changeKey]string // the hosts for which the open changes are made
}

// Add takes the next event in.
func (f *Folding) Add(e Event) {
	if f.open == nil {
		f.open, f.pending, f.takings, f.owed = map[changeKey]Unfinished{}, map[undoKey]Pending{}, map[changeKey]Taking{}, map[Owed]bool{}
		f.stages, f.byKey, f.scripts = map[string]any{}, map[string]bool{}, map[string]string{}
	}
	h := &f.h
	h.Run, h.Last = cmp.Or(e.Run, h.Run), e.Time
	h.Step = cmp.Or(e.Step, h.Step)
	h.Terms.Add(e)
	if f.leavesCommandUnknown(e) {
		return
	}
	f.addProgress(e)
	f.updateNodeStates(e)
	f.addCalls(e)
	f.closeSettledCommands(e)
	h.Rollback = h.Rollback.With(e.Host, e.Body)
	switch b := e.Body.(type) {
	case module.InPlace:
		h.InPlace = append(h.InPlace, b)
	case module.Stays:
		h.Stays = b.Replace(h.Stays)
	case RunStarted:
		if h.Started.IsZero() {
			h.Started = e.Time
		}
		h.Runbook, h.Hosts, h.Tasks = b.Runbook, b.Hosts, b.Tasks
		h.Ended, h.Status, h.HandedOver = false, "", nil
		f.forgetCheckableChanges()
		h.GoesOn = nil
	case HostConnected:
		if b.Error == "" {
			f.byKey[e.Host] = b.Key
		}
	case Note:
		if b.Address != "" {
			moved := map[string]string{}
			maps.Copy(moved, h.Addresses)
			moved[e.Host] = b.Address
			h.Addresses = moved
		}
	case StepStarted:
		h.Began = h.Began || !b.Planning
		h.Looked = slices.Compact(slices.Sorted(slices.Values(append(h.Looked, b.Hosts...))))
	case ChangeStarted:
		h.Began = true
		f.open[changeKey{e.Step, e.Host, b.Change.ID}] = Unfinished{Step: e.Step, Since: e.Time, Change: b.Change, Receipt: b.Receipt}
		f.takes(e, b.Change)
		if b.HookDue {
			f.setHook(e, true)
		}
		if (b.Change.Hook != module.After || b.HookDue) && b.Outside == "" {
			f.owed[Owed{e.Step, e.Host}] = true
		}
	case ChangeDone:
		key := changeKey{e.Step, e.Host, b.ID}
		if b.Error == "" && f.open[key].Change.Hook == module.After {
			delete(f.owed, Owed{e.Step, e.Host})
			f.setHook(e, false)
		}
		if c := f.open[key].Change; c.Action == module.Reboot && b.Error == "" && len(h.InTurn) > 0 {
			h.Rebooted = append(slices.Clip(h.Rebooted), Unfinished{Step: e.Step, Since: e.Time, Change: c})
		}
		if f.open[key].Change.Imperative && b.Error == "" {
			f.imperative = append(f.imperative, Completed{e.Step, e.Host, b.ID})
		}
		if b.GoesOn {
			h.GoesOn = append(h.GoesOn, f.open[key])
		}
		delete(f.open, key)
		t, takes := f.takings[key]
		switch {
		case b.Error != "":
			delete(f.takings, key)
		case b.Outside.Informs(), b.Waited, b.Unchanged: // it leaves nothing to resume
		case takes:
			t.Done = true
			f.takings[key] = t
			fallthrough
		default:
			h.Changes++
		}
	case StageStarted, Paused:
		h.Began = true
	case NodeStarted:
		h.InTurn = append(h.InTurn, Turn{b.Block, e.Host})
	case NodeDone:
		if b.Status == OK || b.Status == Changed {
			h.Rebooted = slices.DeleteFunc(slices.Clone(h.Rebooted), func(u Unfinished) bool { return u.Change.Host == e.Host })
		}
		h.InTurn = slices.DeleteFunc(slices.Clone(h.InTurn), func(t Turn) bool { return t == Turn{b.Block, e.Host} })
	case StageDone:
		f.stages[b.Stage] = b.Result
	case module.PackageSet, module.TestedPackages:
		h.Packages = h.Packages.With(b)
	case module.Census:
		h.Censuses = append(h.Censuses, b)
	case UndoRegistered:
		p := Pending{Run: e.Run, Step: e.Step, ID: b.ID, Since: e.Time, Undo: f.withScript(b).Undo}
		if was, updates := f.pending[undoKey{e.Host, b.ID}]; updates && b.Undo.Origin != nil {
			p.Updated = e.Time
			p.Since = was.Since // the undo of a script keeps its place in the order
		}
		f.pending[undoKey{e.Host, b.ID}] = p
	case UndoDone:
		f.undone(e, b)
	case undo.Obsolete:
		for _, u := range b.Undos {
			done := UndoDone{ID: u.ID, ByChange: true}
			one := Event{Run: e.Run, Host: u.Host, Body: done}
			f.addCalls(one)
			f.undone(one, done)
		}
	case HandedOver:
		h.HandedOver = &b
		if b.Restart != "" {
			h.BeforeRestart = slices.Clone(f.imperative)
		}
	case RunDone:
		h.BeforeRestart, f.imperative = nil, nil
		h.Ended, h.Status, h.Summary, h.Duration = true, b.Status, b.Summary, b.Duration
		h.Elapsed = b.Elapsed(h.Started, e.Time)
	}
}

// Elapsed is the duration of a run that people are shown: from the start of its first attempt to its end, with planning and
// waiting. It is at least Duration, which a faster clock may have measured.
func (d RunDone) Elapsed(started, ended time.Time) time.Duration {
	if started.IsZero() {
		return d.Duration
	}
	return max(ended.Round(0).Sub(started), d.Duration) // by the wall clock, as a journal has it
}

func (f *Folding) takes(e Event, c module.Change) {
	if len(c.Undoes) > 0 {
		f.takings[changeKey{e.Step, e.Host, c.ID}] = Taking{Step: e.Step, Host: c.Host, ID: c.ID, Since: e.Time, Undoes: c.Undoes, Proved: !c.Imperative}
	}
}

func (f *Folding) undone(e Event, b UndoDone) {
	switch {
	case b.Error != "":
	case b.Of != "" && b.Of != e.Run:
		f.h.Undone = append(f.h.Undone, Undone{b.Of, e.Host, b.ID})
	default:
		if !b.ByChange {
			f.pending[undoKey{e.Host, b.ID}].forgetStepResults(f.stages)
		}
		delete(f.pending, undoKey{e.Host, b.ID})
	}
}

// History is what the events so far say.
func (f *Folding) History() History {
	h := f.h
	h.Progress = slices.Clip(h.Progress)
	h.Nodes = h.Nodes.Clone()
	h.Calls = slices.Clip(h.Calls)
	h.Hooks, h.Terms = f.hookStates(), h.Terms.Clone()
	h.Undone, h.GoesOn, h.Stages = slices.Clone(h.Undone), slices.Clone(h.GoesOn), maps.Clone(f.stages)
	for host, key := range f.byKey {
		if key {
			h.KeyLogins = append(h.KeyLogins, host)
		}
	}
	slices.Sort(h.KeyLogins)
	for _, u := range f.open {
		h.Unknown = append(h.Unknown, u)
	}
	for _, p := range f.pending {
		h.Pending = append(h.Pending, p)
	}
	for _, t := range f.takings {
		h.Takings = append(h.Takings, t)
	}
	for o := range f.owed {
		h.Owed = append(h.Owed, o)
	}
	slices.SortFunc(h.Owed, func(a, b Owed) int { return cmp.Or(cmp.Compare(a.Step, b.Step), cmp.Compare(a.Host, b.Host)) })
	slices.SortFunc(h.Takings, func(a, b Taking) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Host, b.Host))
	})
	Mark(h.Pending, h.Takings)
	slices.SortFunc(h.Unknown, func(a, b Unfinished) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Change.Host, b.Change.Host), cmp.Compare(a.Change.ID, b.Change.ID))
	})
	slices.SortFunc(h.Pending, func(a, b Pending) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Undo.Host, b.Undo.Host), cmp.Compare(a.ID, b.ID))
	})
	return h
}
