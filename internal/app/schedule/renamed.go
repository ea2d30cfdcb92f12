package schedule

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// PauseScope says which schedules inherit a pause when the paused schedule leaves the site.
type PauseScope struct {
	// Work is the runbook, with "drift of " before it for a drift check.
	Work string `json:"work"`
	// Except are the other schedules that existed when the pause began, including those of other sites.
	Except []string `json:"except,omitempty"`
	// Resumed are the schedules whose pause a person has ended or replaced since. They do not inherit it again.
	Resumed []string `json:"resumed,omitempty"`
	// Traits are those of the paused schedule on the controllers that have seen the pause. Earlier releases store none.
	Traits []string `json:"traits,omitempty"`
}

// traits tell a renamed schedule from another site's new schedule, because sites have no identity. A rename keeps at least one:
// the time if it changes only the name, and the folder on the same controller. They are a stored format.
func (s Schedule) traits() []string { return []string{s.timing(), "in " + s.Folder} }

func (p *PauseScope) includes(s Schedule) bool {
	isSameSite := len(p.Traits) == 0 || slices.ContainsFunc(s.traits(), func(trait string) bool { return slices.Contains(p.Traits, trait) })
	return isSameSite && p.Work == s.describeWork() && !slices.Contains(p.Except, s.Name)
}

// describeWork is the key by which the board stores what a schedule runs. It is a stored format, and must not be reworded.
func (s Schedule) describeWork() string {
	if s.Drift {
		return "drift of " + s.Runbook
	}
	return s.Runbook
}

func (s Schedule) pauseScope(b *Board, site []Schedule) *PauseScope {
	scope := &PauseScope{Work: s.describeWork()}
	for _, other := range site {
		if other.Name != s.Name && other.describeWork() == scope.Work {
			scope.Except = append(scope.Except, other.Name)
		}
	}
	scope.Except = append(scope.Except, absentFrom(site, b.knownSchedules())...)
	return scope
}

// FollowRenames passes the pauses, approvals and rejections of schedules that have left the site to the schedules that
// run the same runbook now. site has the schedules of the board's cluster. A pause also stays under its old name,
// because other controllers may still have the old files.
func (b *Board) FollowRenames(site []Schedule, now time.Time) {
	absent := b.absentNames(site)
	for _, s := range site {
		for _, old := range absent {
			s.dropResumedPause(b, old)
			s.inheritPause(b, old, now)
			if e := b.Entry(s.Name); e.Settled.IsZero() || slices.Contains(s.Formerly, old) { // else old is of another site
				s.inheritAnswer(e, b.Entry(old), now)
			}
		}
		if e := b.Schedules[s.Name]; e != nil && e.Pause.Covers(now) {
			if e.PauseScope == nil {
				e.PauseScope = s.pauseScope(b, site)
			}
			e.PauseScope.Work = s.describeWork()
			e.PauseScope.Traits = lists.AppendNew(e.PauseScope.Traits, s.traits()...)
		}
	}
}

// SetPause replaces the pause of a schedule, including an inherited pause. A nil pause resumes the schedule.
func (b *Board) SetPause(s Schedule, site []Schedule, pause *Pause) {
	e := b.Entry(s.Name)
	for _, name := range b.absentNames(site) {
		old := b.Entry(name)
		// A timer may have passed on a pause that is not in scope on this machine.
		mayBeInherited := old.PauseScope != nil || s.inheritsPauseOf(b, name)
		if e.Pause == nil || old.Pause == nil || !mayBeInherited {
			continue
		}
		if old.PauseScope == nil {
			old.PauseScope = s.pauseScope(b, site)
		}
		old.PauseScope.Resumed = lists.AppendNew(old.PauseScope.Resumed, s.Name)
		s.dropResumedPause(b, name)
	}
	e.Pause, e.PauseScope = pause, nil
	if pause != nil {
		e.PauseScope = s.pauseScope(b, site)
		e.PauseScope.Traits = s.traits()
	}
}

// dropResumedPause removes the pause under an absent name only if that name is known to be the schedule's own.
func (s Schedule) dropResumedPause(b *Board, name string) {
	if old := b.Entry(name); s.wasResumed(old) && slices.Contains(s.Formerly, name) {
		old.Pause, old.PauseScope = nil, nil
	}
}

func (s Schedule) wasResumed(old *Entry) bool {
	isOwn := func(name string) bool { return name == s.Name || slices.Contains(s.Formerly, name) }
	return old.PauseScope != nil && slices.ContainsFunc(old.PauseScope.Resumed, isOwn)
}

// absentNames lists the board's schedules that have left the site, or that belong to another site.
func (b *Board) absentNames(site []Schedule) []string {
	return absentFrom(site, slices.Sorted(maps.Keys(b.Schedules)))
}

func absentFrom(site []Schedule, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(site, func(s Schedule) bool { return s.Name == name })
	})
}

func (s Schedule) inheritsPauseOf(b *Board, name string) bool {
	switch old := b.Entry(name); {
	case s.wasResumed(old):
		return false
	case slices.Contains(s.Formerly, name):
		return true
	case old.PauseScope != nil:
		return old.PauseScope.includes(s)
	default:
		return s.mayHaveSameRunbook(old)
	}
}

// mayHaveSameRunbook compares the runbook with the stored definitions. A schedule that was never due has no definition.
func (s Schedule) mayHaveSameRunbook(old *Entry) bool {
	for _, d := range old.Definitions {
		if strings.HasPrefix(d.Text, s.describeWork()+" ") || strings.HasPrefix(d.Text, s.describeWork()+";") {
			return true
		}
	}
	return len(old.Definitions) == 0
}

func (s Schedule) inheritPause(b *Board, name string, now time.Time) {
	e, old := b.Entry(s.Name), b.Entry(name)
	if !old.Pause.Covers(now) || e.Pause.Covers(now) || !s.inheritsPauseOf(b, name) {
		return
	}
	// Earlier releases store no scope. Their forgotten pauses must not stop a schedule that is already in use.
	inUse := !e.Settled.IsZero() || e.Claim != nil || e.ResumedBy != ""
	if old.PauseScope == nil && inUse {
		return
	}
	e.Pause, e.PauseScope, e.ResumedBy = new(*old.Pause), nil, ""
	if e.Pause.Reason != "" {
		e.Pause.Reason += "; "
	}
	e.Pause.Reason += "inherited from schedule " + name
}

// inheritAnswer copies a rejection, but moves an approval, so that one approval never starts two runs.
func (s Schedule) inheritAnswer(e, old *Entry, now time.Time) {
	q := old.lastAnswer()
	if q == nil || !s.mayHaveSameRunbook(old) {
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
