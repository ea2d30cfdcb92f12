package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// rollingSnapshot holds all inputs for deciding what a rolling block does next: start a host, wait, ask for approval,
// or stop. New and resumed runs use the same logic, because both compute their progress (event.Terms) from events.
type rollingSnapshot struct {
	block *Rolling
	terms event.Terms // the saved progress of this block's hosts
	now   time.Time
	// began is when this process began the block, or its window opened.
	began time.Time
	// beginBy is the end of the schedule's window. unattended (Config.FinishBegun) means that this process has taken over
	// the run automatically.
	beginBy    time.Time
	unattended bool
	// notStarted are the hosts with work that this process has not begun, idle are the hosts without work, and inProgress
	// are the hosts being worked on.
	notStarted, idle, inProgress []string
	// host is the candidate to start next, and estimate is its expected duration. If host is "", decide returns what must
	// happen before a candidate is chosen.
	host       string
	estimate   time.Duration
	canaryTest module.Trial // the canary test that the candidate must wait for
	// incident says that an incident has ended the soaks. Only hosts that have the update are candidates then.
	incident bool
}

// action is what a block does next.
type action int

const (
	proceed        action = iota
	finishIdleHost        // finish the soak of an interrupted host that has no work left, and run the tasks between hosts
	countFailure          // count a host as failed, as the earlier process would have
	awaitSoak             // wait for the rest of a host's soak
	awaitWindow           // wait until the block's hours begin
	askApproval
	postponeRest // the time is used up
	refuseRest
)

// rollingDecision is the next action of a rolling block, with its parameters.
type rollingDecision struct {
	action action
	host   string
	until  time.Time    // of awaitWindow
	reason string       // of postponeRest and refuseRest
	ask    event.Paused // of askApproval
	// first means that the other hosts need an approval after this host.
	first bool
	// canaryLimit shortens the canary test that the host waits for; 0 means no limit.
	canaryLimit time.Duration
}

// decide returns the block's next action. It first deals with what an earlier process has left: interrupted, failed and
// rejected hosts. Only then does it consider the candidate.
func (p rollingSnapshot) decide() rollingDecision {
	own := p.terms.Of(p.block.Name, p.host)
	if _, due := p.terms.Find(p.mustFinishFirst); due && (p.host == "" || p.mustFinishFirst(own)) {
		return rollingDecision{action: proceed}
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
		return rollingDecision{action: proceed}
	}
	return p.decideOnCandidate(own)
}

// decideOnCandidate checks what the candidate must wait for: soaks, an open question, the time limits and an approval.
// own is the candidate's saved progress.
func (p rollingSnapshot) decideOnCandidate(own event.HostTerms) rollingDecision {
	if h, found := p.terms.Find(p.hasSoakLeft); found && !p.incident {
		return rollingDecision{action: awaitSoak, host: h.Host}
	}
	if h, found := p.terms.Find(p.hasOpenQuestion); found && p.needsApproval(own) {
		again := *h.Attempt.Question
		again.Again = true
		if !p.unattended { // the window of an earlier process does not bind a person
			again.Until = h.Attempt.AskedAt.Add(p.block.pauseLimit())
		}
		again.Until = WithinWindow(again.Until, p.beginBy)
		return rollingDecision{action: askApproval, host: h.Host, ask: again}
	}
	decision := p.checkTimeWithCanary()
	if decision.action != proceed {
		return decision
	}
	if p.needsApproval(own) {
		return rollingDecision{action: askApproval, host: p.host, ask: p.approvalQuestion()}
	}
	decision.first = p.block.Pause == AfterFirst && !own.Approved && !own.Started
	return decision
}

// mustFinishFirst reports whether a takeover has yet to finish an interrupted host. That host comes first, even
// outside the window.
func (p rollingSnapshot) mustFinishFirst(h event.HostTerms) bool {
	wasInterrupted := h.Open && !h.Attempt.StartedAt.IsZero() && !h.Attempt.Failed
	return p.unattended && wasInterrupted && slices.Contains(p.notStarted, h.Host)
}

// hasSoakLeft reports whether another host has soak time left that this process is not already waiting for.
func (p rollingSnapshot) hasSoakLeft(h event.HostTerms) bool {
	served := h.Host == p.host || slices.Contains(p.inProgress, h.Host) || p.canaryCoversSoak(h.Host)
	return !h.SoakSince.IsZero() && !served && p.now.Before(h.SoakSince.Add(p.block.Soak))
}

// hasOpenQuestion reports whether an earlier process has asked for an approval that covers the candidate. A takeover
// keeps an expired question, and so ends as the earlier process would have. A manual resume asks a new question.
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
		return pauses || p.unattended // a manual run without a pause overrides the rejection
	}
	_, followsFirst := p.terms.Find(func(h event.HostTerms) bool { return h.Started || h.First })
	pausesAfterFirst := p.block.Pause == AfterFirst && followsFirst && !own.First
	return p.block.Pause == BeforeHost || pausesAfterFirst
}

// approvalQuestion builds the request to approve the candidate. It names every host that the approval allows to start.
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

// checkTimeLimits checks whether the candidate can finish within the schedule's window, the block's hours and
// stop_after.
func (p rollingSnapshot) checkTimeLimits() rollingDecision {
	postpone := func(format string, args ...any) rollingDecision {
		return rollingDecision{action: postponeRest, reason: p.host + " was not started: " + fmt.Sprintf(format, args...)}
	}
	b, done := p.block, p.now.Add(p.estimate)
	if !p.beginBy.IsZero() && !b.earliestStart(p.now).Add(p.estimate).Before(p.beginBy) {
		return postpone("the work would not finish before the schedule's window ends, %s", formatDayAndTime(p.beginBy))
	}
	began, anyHostStarted := p.firstStart()
	if b.Hours != nil {
		switch open, change := b.Hours.At(p.now); {
		case !open && !anyHostStarted:
			return rollingDecision{action: awaitWindow, until: change}
		case !open:
			return postpone("the window is closed; resume the run when the window opens again, %s", formatDayAndTime(change))
		case done.After(change):
			return postpone("the work takes about %s, and the window closes %s; resume the run in the next window", minutes(p.estimate), formatDayAndTime(change))
		}
	}
	if end := began.Add(b.StopAfter); b.StopAfter > 0 && done.After(end) {
		return postpone("the work takes about %s, and the time limit stop_after ends %s; resume the run when there is time",
			minutes(p.estimate), formatDayAndTime(end))
	}
	return rollingDecision{}
}

// firstStart returns the time from which stop_after counts. After a takeover, that may be before this process began.
func (p rollingSnapshot) firstStart() (began time.Time, anyHostStarted bool) {
	began = p.began
	for _, h := range p.terms.Hosts {
		if at := h.Attempt.StartedAt; !at.IsZero() {
			anyHostStarted = true
			if at.Before(began) {
				began = at
			}
		}
	}
	return began, anyHostStarted
}

// preferredHost chooses the next host: a host with unfinished work, else a host whose approval was requested or given,
// else the first candidate.
func preferredHost(terms event.Terms, block string, candidates []string) string {
	for _, wanted := range []func(event.HostTerms) bool{
		func(h event.HostTerms) bool { return h.Open && h.Started && !h.Attempt.Failed },
		func(h event.HostTerms) bool { return h.Attempt.Question != nil || (h.Approved && !h.Started) },
	} {
		if i := slices.IndexFunc(candidates, func(host string) bool { return wanted(terms.Of(block, host)) }); i >= 0 {
			return candidates[i]
		}
	}
	return candidates[0]
}

// blockProgress returns the saved progress of a block, restricted to the given hosts, because a script may run blocks
// with the same name on several clusters. A manual resume resets the stop_after timer and retries the failed hosts.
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
