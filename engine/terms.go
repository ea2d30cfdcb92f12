package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// rollingSnapshot is all that decides what a rolling block may do next. A run that was never interrupted is only the simplest case:
// its terms come from its own events.
type rollingSnapshot struct {
	block *Rolling
	terms event.Terms // of this block's hosts
	now   time.Time
	// began is when this process began the block, or its window opened.
	began time.Time
	// beginBy and unattended are Config.BeginBy and Config.FinishBegun.
	beginBy    time.Time
	unattended bool
	// notStarted are the hosts with work that have not begun in this process, idle those without, away those in their turn.
	notStarted, idle, inProgress []string
	// host is the candidate, and takes its expected time; "" asks what is due before one is chosen.
	host  string
	takes time.Duration
	trial module.Trial // that the candidate has to wait for
	// incident says that an incident has ended the soaks. Only hosts that have the update are candidates then.
	incident bool
}

// action is what a block does next.
type action int

const (
	proceed        action = iota
	finishIdleHost        // serve the soak of an idle host whose turn was cut off, and do the tasks between hosts
	countFailure          // count a host as failed, as the earlier process would have
	awaitSoak             // wait for the rest of a host's soak
	awaitWindow           // wait until the block's hours begin
	askApproval
	postponeRest // the time is used up
	refuseRest
)

// rollingDecision is an action with what it needs.
type rollingDecision struct {
	action action
	host   string
	until  time.Time    // of awaitWindow
	reason string       // of postponeRest and refuseRest
	ask    event.Paused // of askApproval
	// first says that the host to proceed with is the one after which an approval is due.
	first bool
	// trialLimit shortens the trial that it has to wait for; 0 does not.
	trialLimit time.Duration
}

// decide is the one function that says what may happen next: for the first process of a run, a takeover, a resume, and the
// run that follows an unfinished one.
func (p rollingSnapshot) decide() rollingDecision {
	own := p.terms.Of(p.block.Name, p.host)
	if _, due := p.terms.Find(p.mustFinishFirst); due && (p.host == "" || p.mustFinishFirst(own)) {
		return rollingDecision{}
	}
	waiting := slices.Concat(p.notStarted, p.idle)
	if h, found := p.terms.Find(func(h event.HostTerms) bool { return h.Attempt.Failed && slices.Contains(waiting, h.Host) }); found {
		return rollingDecision{action: countFailure, host: h.Host}
	}
	if h, found := p.terms.Find(func(h event.HostTerms) bool { return h.Attempt.Rejected }); found && p.unattended {
		return rollingDecision{action: refuseRest, reason: fmt.Sprintf("%s was not started: rejected by %s", h.Host, h.RejectedBy)}
	}
	if h, found := p.terms.Find(func(h event.HostTerms) bool { return h.Open && slices.Contains(p.idle, h.Host) }); found {
		return rollingDecision{action: finishIdleHost, host: h.Host}
	}
	if p.host == "" {
		return rollingDecision{}
	}
	if h, found := p.terms.Find(p.hasSoakLeft); found && !p.incident {
		return rollingDecision{action: awaitSoak, host: h.Host}
	}
	if h, found := p.terms.Find(p.hasOpenQuestion); found && p.needsApproval(own) {
		again := *h.Attempt.Question
		if again.Again = true; !p.unattended { // the window of an earlier process does not bind a person
			again.Until = h.Attempt.AskedAt.Add(p.block.pauseLimit())
		}
		again.Until = WithinWindow(again.Until, p.beginBy)
		return rollingDecision{action: askApproval, host: h.Host, ask: again}
	}
	v := p.checkTimeWithCanary()
	if v.action != proceed {
		return v
	}
	if p.needsApproval(own) {
		return rollingDecision{action: askApproval, host: p.host, ask: p.approvalQuestion()}
	}
	v.first = p.block.Pause == AfterFirst && !own.Approved && !own.Started
	return v
}

// mustFinishFirst reports whether a takeover has yet to finish a host. That comes first, whatever the time.
func (p rollingSnapshot) mustFinishFirst(h event.HostTerms) bool {
	return p.unattended && h.Open && !h.Attempt.StartedAt.IsZero() && !h.Attempt.Failed && slices.Contains(p.notStarted, h.Host)
}

// hasSoakLeft reports whether another host's soak has time left that no turn of this process is serving.
func (p rollingSnapshot) hasSoakLeft(h event.HostTerms) bool {
	served := h.Host == p.host || slices.Contains(p.inProgress, h.Host) || p.canaryCoversSoak(h.Host)
	return !h.SoakSince.IsZero() && !served && p.now.Before(h.SoakSince.Add(p.block.Soak))
}

// hasOpenQuestion reports whether a question of an earlier process covers the candidate. One that has expired meanwhile stands for
// a takeover, which then ends as the earlier process would have; a person gets a new one.
func (p rollingSnapshot) hasOpenQuestion(h event.HostTerms) bool {
	q := h.Attempt.Question
	return q != nil && !q.Handover && slices.Contains(q.Releases.Names(), p.host) && (p.unattended || p.now.Before(q.Until))
}

func (p rollingSnapshot) rejection() (event.HostTerms, bool) {
	return p.terms.Find(func(h event.HostTerms) bool { return h.RejectedBy != "" })
}

func (p rollingSnapshot) needsApproval(own event.HostTerms) bool {
	if own.Approved || own.Started {
		return false
	}
	pauses := p.block.Pause == BeforeHost || p.block.Pause == AfterFirst
	if _, rejected := p.rejection(); rejected {
		return pauses || p.unattended // a person who turns the pause off lifts it
	}
	_, followsFirst := p.terms.Find(func(h event.HostTerms) bool { return h.Started || h.First })
	return p.block.Pause == BeforeHost || p.block.Pause == AfterFirst && followsFirst && !own.First
}

// approvalQuestion asks for the candidate, and names every host that a yes releases.
func (p rollingSnapshot) approvalQuestion() event.Paused {
	releases := []string{p.host}
	if p.block.Pause != BeforeHost {
		releases = append(releases, without(p.notStarted, p.host)...)
	}
	until := WithinWindow(p.now.Add(p.block.pauseLimit()), p.beginBy)
	q := event.Paused{Block: p.block.Name, Releases: event.NewHostList(releases...), Until: until}
	q.Reason = "an approval is needed before " + strings.Join(releases, ", ")
	if h, rejected := p.rejection(); rejected {
		q.Reason += fmt.Sprintf("; approving overrides the rejection by %s", h.RejectedBy)
	}
	return q
}

// checkTimeLimits holds the candidate against the schedule's window, the block's hours and stop_after.
func (p rollingSnapshot) checkTimeLimits() rollingDecision {
	late := func(format string, args ...any) rollingDecision {
		return rollingDecision{action: postponeRest, reason: p.host + " was not started: " + fmt.Sprintf(format, args...)}
	}
	b, done := p.block, p.now.Add(p.takes)
	if !p.beginBy.IsZero() && !b.earliestStart(p.now).Add(p.takes).Before(p.beginBy) {
		return late("the work would not finish before the schedule's window ends, %s", formatDayAndTime(p.beginBy))
	}
	began, working := p.began, false
	for _, h := range p.terms.Hosts {
		if at := h.Attempt.StartedAt; !at.IsZero() {
			if working = true; at.Before(began) {
				began = at
			}
		}
	}
	if b.Hours != nil {
		switch open, change := b.Hours.At(p.now); {
		case !open && !working:
			return rollingDecision{action: awaitWindow, until: change}
		case !open:
			return late("the window is closed; resume the run when the window opens again, %s", formatDayAndTime(change))
		case done.After(change):
			return late("the work takes about %s, and the window closes %s; resume the run in the next window", minutes(p.takes), formatDayAndTime(change))
		}
	}
	if end := began.Add(b.StopAfter); b.StopAfter > 0 && done.After(end) {
		return late("the work takes about %s, and the time limit stop_after ends %s; resume the run when there is time", minutes(p.takes), formatDayAndTime(end))
	}
	return rollingDecision{}
}

// preferredHost is the candidate to go on with: one whose turn is open, else one that was asked about or approved, else the first.
func preferredHost(terms event.Terms, block string, candidates []string) string {
	for _, wanted := range []func(event.HostTerms) bool{
		func(h event.HostTerms) bool { return h.Open && h.Started && !h.Attempt.Failed },
		func(h event.HostTerms) bool { return h.Attempt.Question != nil || h.Approved && !h.Started },
	} {
		if i := slices.IndexFunc(candidates, func(host string) bool { return wanted(terms.Of(block, host)) }); i >= 0 {
			return candidates[i]
		}
	}
	return candidates[0]
}

// blockProgress selects the terms of a block on some hosts: a script may run blocks of one name on several clusters. A person who
// resumes begins a new attempt, with the whole of stop_after, and with another try for the hosts that failed.
func blockProgress(all event.Terms, block string, hosts []string, unattended bool) event.Terms {
	var own event.Terms
	for _, h := range all.Hosts {
		if h.Block != block || !slices.Contains(hosts, h.Host) {
			continue
		}
		if !unattended {
			h.Attempt.StartedAt, h.Attempt.Failed = time.Time{}, false
		}
		own.Hosts = append(own.Hosts, h)
	}
	return own
}

func (b *Rolling) pauseLimit() time.Duration {
	if b.PauseLimit <= 0 {
		return pauseWithin
	}
	return b.PauseLimit
}

// earliestStart is the first moment from now on at which the block's own hours let a host begin.
func (b *Rolling) earliestStart(now time.Time) time.Time {
	if b.Hours != nil {
		if open, change := b.Hours.At(now); !open {
			return change
		}
	}
	return now
}

func formatDayAndTime(t time.Time) string { return t.Format("Mon 15:04 MST") }
