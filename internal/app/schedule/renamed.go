package schedule

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// PauseScope says which schedules inherit a pause when the paused schedule leaves the site.
type PauseScope struct {
	// Work is the runbook, with "drift of " before it for a drift check.
	Work string `json:"work"`
	// Except are the other schedules that had the same work when the pause began.
	Except []string `json:"except,omitempty"`
}

func (s Schedule) work() string {
	if s.Drift {
		return "drift of " + s.Runbook
	}
	return s.Runbook
}

func (s Schedule) pauseScope(site []Schedule) *PauseScope {
	scope := &PauseScope{Work: s.work()}
	for _, other := range site {
		if other.Name != s.Name && other.work() == scope.Work {
			scope.Except = append(scope.Except, other.Name)
		}
	}
	return scope
}

// FollowRenames passes the pauses, approvals and rejections of schedules that have left the site to the schedules that
// run the same runbook now. site has the schedules of the board's cluster. A pause also stays under its old name,
// because other controllers may still have the old files.
func (b *Board) FollowRenames(site []Schedule, now time.Time) {
	former := b.formerEntries(site)
	for _, s := range site {
		for _, old := range former {
			s.inheritPause(b.Entry(s.Name), old, now)
			s.inheritAnswer(b.Entry(s.Name), old, now)
		}
		if e := b.Schedules[s.Name]; e != nil && e.Pause.Covers(now) {
			if e.PauseScope == nil {
				e.PauseScope = s.pauseScope(site)
			}
			e.PauseScope.Work = s.work()
		}
	}
}

// SetPause replaces the pause of a schedule, and removes the pause from its former names. A nil pause resumes it.
func (b *Board) SetPause(s Schedule, site []Schedule, pause *Pause) {
	e := b.Entry(s.Name)
	for _, old := range b.formerEntries(site) {
		if e.Pause != nil && s.isInScopeOf(old) {
			old.Pause, old.PauseScope = nil, nil
		}
	}
	e.Pause, e.PauseScope = pause, nil
	if pause != nil {
		e.PauseScope = s.pauseScope(site)
	}
}

// formerEntries are the entries of schedules that the site no longer has.
func (b *Board) formerEntries(site []Schedule) (former []*Entry) {
	for _, name := range slices.Sorted(maps.Keys(b.Schedules)) {
		exists := slices.ContainsFunc(site, func(s Schedule) bool { return s.Name == name })
		if !exists && !strings.Contains(name, "@") {
			former = append(former, b.Entry(name))
		}
	}
	return former
}

func (s Schedule) isInScopeOf(old *Entry) bool {
	if scope := old.PauseScope; scope != nil {
		return scope.Work == s.work() && !slices.Contains(scope.Except, s.Name)
	}
	return s.mayHaveWorkOf(old)
}

// mayHaveWorkOf compares the runbook with the stored definitions. A schedule that was never due has no definition.
func (s Schedule) mayHaveWorkOf(old *Entry) bool {
	for _, d := range old.Definitions {
		if strings.HasPrefix(d.Text, s.work()+" ") || strings.HasPrefix(d.Text, s.work()+";") {
			return true
		}
	}
	return len(old.Definitions) == 0
}

func (s Schedule) inheritPause(e, old *Entry, now time.Time) {
	if !old.Pause.Covers(now) || e.Pause.Covers(now) || !s.isInScopeOf(old) {
		return
	}
	// Earlier releases store no scope. Their forgotten pauses must not stop a schedule that is already in use.
	inUse := !e.Settled.IsZero() || e.Claim != nil || e.ResumedBy != ""
	if old.PauseScope == nil && inUse {
		return
	}
	e.Pause, e.PauseScope, e.ResumedBy = new(*old.Pause), nil, ""
}

// inheritAnswer copies a rejection, but moves an approval, so that one approval never starts two runs.
func (s Schedule) inheritAnswer(e, old *Entry, now time.Time) {
	q := old.lastAnswer()
	if q == nil || !s.mayHaveWorkOf(old) {
		return
	}
	isDueThen := s.Next(q.Due.Add(-time.Second)).Equal(q.Due)
	isPending := q.Due.After(e.Settled) && !s.TooLate(q.Due, now)
	hasOwnRequest := e.Question != nil && !e.Question.Due.Before(q.Due)
	switch {
	case !isDueThen || !isPending || hasOwnRequest:
	case !q.Yes:
		e.Question = new(*q)
	case old.Claim == nil && old.AskedSettings != nil && q.Covers(s):
		e.Question, e.AskedSettings = q, old.AskedSettings
		old.Question, old.AskedSettings = nil, nil
	}
}

// lastAnswer is the answered request, or else the rejection that has settled the last run. It may be nil.
func (e *Entry) lastAnswer() *Question {
	if e.Question != nil && e.Question.By != "" {
		return e.Question
	}
	for _, o := range e.History {
		if o.rejected() && o.Due.Equal(e.Settled) {
			return &Question{Due: o.Due, Until: o.Due, By: o.rejecter()}
		}
	}
	return nil
}
