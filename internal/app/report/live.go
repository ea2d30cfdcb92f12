package report

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// Live folds a run's events into what the live view shows, for front ends that draw it themselves. It is not safe for concurrent use.
type Live struct {
	t      *tracker
	nodes  Progress
	status event.Status
}

// LiveState is a run at one moment.
type LiveState struct {
	Run string `json:"run"`
	// Status is "" until the run is over.
	Status event.Status `json:"status,omitempty"`
	Tasks  Progress     `json:"tasks"`
	// Nodes counts the hosts of the latest rolling block.
	Nodes  Progress      `json:"nodes,omitzero"`
	Active []ActiveNode  `json:"active,omitempty"`
	Waits  []Wait        `json:"waits,omitempty"`
	Pause  *event.Paused `json:"pause,omitempty"`
}

// Progress is how many of a number of things are done.
type Progress struct {
	Done int `json:"done"`
	Of   int `json:"of"`
}

// ActiveNode is a host that a rolling block is working on.
type ActiveNode struct {
	Host  string    `json:"host"`
	Task  string    `json:"task,omitempty"`
	Since time.Time `json:"since"`
}

// Wait is a condition that the run is waiting for.
type Wait struct {
	Host        string    `json:"host"`
	Task        string    `json:"task,omitempty"`
	For         string    `json:"for"`
	Saw         string    `json:"saw"`
	ClosedGates []string  `json:"closed_gates,omitempty"`
	Deadline    time.Time `json:"deadline"` // zero without a limit
}

// NewLive makes the state of a run without events.
func NewLive() *Live { return &Live{t: newTracker()} }

// Add takes the next event.
func (l *Live) Add(e event.Event) {
	l.t.see(e)
	switch b := e.Body.(type) {
	case event.RunStarted:
		l.nodes, l.status = Progress{}, ""
	case event.RunDone:
		l.status = b.Status
	}
	if l.t.rollout.total > 0 {
		l.nodes = Progress{l.t.nodesDone(), l.t.rollout.total}
	}
}

// State is the run now. Later events do not change the value.
func (l *Live) State() LiveState {
	t := l.t
	s := LiveState{Run: t.run, Status: l.status, Tasks: Progress{Of: t.taskProgress().Of}, Nodes: l.nodes}
	if !t.working.IsZero() {
		s.Tasks.Done = t.finished - t.inLoops
	}
	if l.status != "" {
		return s
	}
	s.Pause = t.rollout.pause
	for _, h := range t.turns {
		s.Active = append(s.Active, ActiveNode{Host: h.host, Task: h.at, Since: h.began})
	}
	for _, w := range t.waits {
		s.Waits = append(s.Waits, Wait{Host: w.host, Task: w.step, For: w.For, Saw: w.reading(), ClosedGates: slices.Clone(w.Gates), Deadline: w.deadline()})
	}
	return s
}
