package event

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// A rolling block works on one host after the other. Each host goes through these events, which Terms.Add folds into its state:
//
//  1. Paused asks a person whether the host may start, if the block requires that. Continued approves, and Rejected declines.
//  2. NodeStarted opens the work on the host.
//  3. Waiting and Waited enclose the soak, the time for which the host is watched before the next one starts.
//  4. NodeDone closes the work, unless a part is unfinished.
//
// The state has three lifetimes. An Attempt lasts until RunDone, which a run also emits when it fails. The rest of HostTerms
// survives that event, for a resume of the run. An Obligation even passes to the next run, in an Inherited event.

// Terms is the saved progress of a run's rolling blocks: the approvals, rejections, soaks and unfinished work of each
// host. It is computed from the run's events, so a resumed process gets the same state. The zero value is a run that
// has not begun.
type Terms struct {
	Hosts []HostTerms
	// Questions counts the questions that the run has asked.
	Questions int
}

// Obligation is the part of a host's progress that the next run inherits. See Terms.Owed.
type Obligation struct {
	Block string `json:"block"`
	Host  string `json:"host"`
	// First means that this host was started first, and that the other hosts still need an approval.
	First bool `json:"first,omitempty"`
	// RejectedBy names the person who rejected the host's start. Starting a new host then needs an approval, and clears
	// the field.
	RejectedBy string `json:"rejected_by,omitempty"`
	// SoakSince is the start time of an unfinished soak.
	SoakSince time.Time `json:"soak_since,omitzero"`
	// Unclosed and Served carry HostTerms.Open and HostTerms.Soaked to the next run. Unclosed means that the work on the host is
	// unfinished, and Served that its soak is nevertheless complete.
	Unclosed bool `json:"unclosed,omitempty"`
	Served   bool `json:"served,omitempty"`
	// FailedTask is NodeDone.FailedTask, until the work on the host succeeds.
	FailedTask string `json:"failed_task,omitempty"`
	// Suspect is set only in a rollback. It says that the upgrade has stopped at this host, which may have closed a gate.
	Suspect bool `json:"suspect,omitempty"`
}

// HostTerms is the saved progress of one host in one rolling block.
type HostTerms struct {
	Obligation
	// Approved says that a person has allowed the host to start, and Started that it has.
	Approved, Started bool
	// Soaked says that the host's soak is complete.
	Soaked bool
	// Open says that the host has started, and that its tasks, its soak or the tasks between hosts are not done.
	Open bool
	// Attempt matters only to a process that takes over an interrupted run. The end of the run clears it.
	Attempt Attempt
}

// Attempt is what has happened to a host in the current try of a run. It survives a crash, because there is no RunDone then. A
// resume after RunDone starts with an empty one.
type Attempt struct {
	StartedAt time.Time
	// Limit is NodeStarted.Limit, the most hosts that may be out of service at once.
	Limit int
	// Failed and Rejected end the block.
	Failed, Rejected bool
	// Question is the open question about the host, asked at AskedAt; nil if there is none.
	Question *Paused
	AskedAt  time.Time
	// WorkDone means that a person has confirmed that the current manual work on the host is finished.
	WorkDone bool
}

// Of gives the terms of a host.
func (t Terms) Of(block, host string) HostTerms {
	if i := t.index(block, host); i >= 0 {
		return t.Hosts[i]
	}
	return HostTerms{Obligation: Obligation{Block: block, Host: host}}
}

// Find gives the first host that matches.
func (t Terms) Find(match func(HostTerms) bool) (HostTerms, bool) {
	return lists.Find(t.Hosts, match)
}

// Clone makes a copy that later events do not change.
func (t Terms) Clone() Terms {
	t.Hosts = slices.Clone(t.Hosts)
	return t
}

// Owed returns what the next run of the same runbook and cluster inherits: missing approvals, rejections, unfinished
// soaks and pending tasks between hosts. Granted approvals are not inherited, because the next run has its own plan.
func (t Terms) Owed() []Obligation {
	var owed []Obligation
	for _, h := range t.Hosts {
		if h.First || h.RejectedBy != "" || !h.SoakSince.IsZero() || h.Open {
			h.Unclosed = h.Open
			h.Served = h.Open && h.Soaked
			owed = append(owed, h.Obligation)
		}
	}
	return owed
}

func (t Terms) index(block, host string) int {
	return slices.IndexFunc(t.Hosts, func(h HostTerms) bool { return h.Block == block && h.Host == host })
}

func (t *Terms) ensureHost(block, host string) *HostTerms {
	i := t.index(block, host)
	if i < 0 {
		i = len(t.Hosts)
		t.Hosts = append(t.Hosts, HostTerms{Obligation: Obligation{Block: block, Host: host}})
	}
	return &t.Hosts[i]
}

func (t *Terms) each(change func(*HostTerms)) {
	for i := range t.Hosts {
		change(&t.Hosts[i])
	}
}

// Add updates the progress with the next event.
func (t *Terms) Add(e Event) {
	switch b := e.Body.(type) {
	case Inherited:
		for _, owed := range b.Terms {
			t.inherit(owed)
		}
	case NodeStarted:
		t.recordStart(e, b)
	case NodeDone:
		if t.index(b.Block, e.Host) >= 0 {
			t.ensureHost(b.Block, e.Host).recordDone(b)
		}
	case Waiting:
		alreadyWaited := b.Duration
		t.recordSoak(e.Host, b.Code, e.Time.Add(-alreadyWaited))
	case Waited:
		if b.Error == "" {
			t.recordSoak(e.Host, b.Code, time.Time{})
		}
	case Paused:
		isQuestion := b.Answer != "" // Answer is the command with which to answer. A wait for a window has none.
		asksAboutHost := isQuestion && e.Host != ""
		isRepetition := b.Overdue || b.Again
		if asksAboutHost && !isRepetition {
			t.Questions++
			a := &t.ensureHost(b.Block, e.Host).Attempt
			a.Question, a.AskedAt = &b, e.Time
		}
	case Continued:
		t.recordApproval(b.Block, e.Host)
	case Rejected:
		t.recordRejection(e.Host, b)
	case RunDone:
		t.recordRunEnd(b.Status)
	}
}

// recordRunEnd ends all attempts. A successful run also leaves no unfinished work to the next run.
func (t *Terms) recordRunEnd(status Status) {
	succeeded := status == OK || status == Changed || status == Skipped
	t.each(func(h *HostTerms) {
		h.Attempt = Attempt{}
		if succeeded {
			h.First = false
			h.Open = false
			h.SoakSince = time.Time{}
		}
	})
}

func (t *Terms) inherit(owed Obligation) {
	h := t.ensureHost(owed.Block, owed.Host)
	h.Obligation = owed
	if owed.Unclosed {
		h.Open = true
		h.Soaked = owed.Served
	}
	if owed.RejectedBy != "" {
		t.revokeApprovals(owed.Block)
	}
}

// revokeApprovals clears the approvals of all hosts of a block.
func (t *Terms) revokeApprovals(block string) {
	t.each(func(h *HostTerms) { h.Approved = h.Approved && h.Block != block })
}

func (t *Terms) recordStart(e Event, b NodeStarted) {
	if !t.Of(b.Block, e.Host).Started { // The start of a new host ends earlier rejections.
		t.each(func(h *HostTerms) {
			if h.Block == b.Block {
				h.RejectedBy = ""
			}
		})
	}
	h := t.ensureHost(b.Block, e.Host)
	h.Started = true
	h.Open = true
	h.First = h.First || b.First
	h.SoakSince, h.Soaked = time.Time{}, false
	if h.Attempt.StartedAt.IsZero() {
		h.Attempt.Limit = b.Limit
		h.Attempt.StartedAt = e.Time
	}
}

func (h *HostTerms) recordDone(b NodeDone) {
	h.Attempt.WorkDone = false
	switch b.Status {
	case OK, Changed, Skipped:
		h.Open = b.Unfinished
		h.FailedTask = ""
	case Cancelled: // The work stays open, but has not failed.
	default:
		h.Attempt.Failed = true
		h.FailedTask = cmp.Or(b.FailedTask, h.FailedTask)
	}
}

// recordSoak notes the start of a host's soak, or its end if since is zero. The events of a soak name no block.
func (t *Terms) recordSoak(host, code string, since time.Time) {
	if code != reasons.Soak {
		return
	}
	t.each(func(h *HostTerms) {
		if h.Host == host && (h.Open || !h.SoakSince.IsZero()) {
			h.SoakSince, h.Soaked = since, since.IsZero()
		}
	})
}

// asksToStartHost is false for the other two kinds of question: whether a person has finished manual work on the host
// (Handover), and the confirmation of a single action (Confirm).
func (q Paused) asksToStartHost() bool { return !q.Handover && !q.Confirm }

// recordApproval answers the host's open question with yes. One approval may cover further hosts (Releases).
func (t *Terms) recordApproval(block, host string) {
	q := t.Of(block, host).Attempt.Question
	if q == nil {
		return
	}
	a := &t.ensureHost(block, host).Attempt
	a.Question = nil
	a.WorkDone = q.Handover
	if !q.asksToStartHost() {
		return
	}
	for _, released := range append([]string{host}, q.Releases...) {
		t.ensureHost(block, released).Approved = true
	}
	t.each(func(h *HostTerms) {
		if h.Block == block {
			h.First, h.RejectedBy = false, ""
		}
	})
}

// recordRejection answers the host's open question with no. All hosts of the block then need a new approval.
func (t *Terms) recordRejection(host string, b Rejected) {
	h := t.ensureHost(b.Block, host)
	q := h.Attempt.Question
	h.Attempt.Question = nil
	if q != nil && !q.asksToStartHost() {
		return // declining a confirmation does not reject the host
	}
	h.RejectedBy, h.Attempt.Rejected = b.By, true
	t.revokeApprovals(b.Block)
}
