package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A rolling block works through its hosts in turn. This file decides, without any I/O, what the block does next. The block asks
// once before it chooses a host, and then about that host: the candidate. The first rule that applies decides.
//
// Rules 1 to 4 deal with what an earlier process has left:
//
//  1. A takeover first finishes the host that was interrupted, even outside the time limits.
//  2. A takeover does not retry a failed host, but counts it towards the failures that the block tolerates.
//  3. A takeover stops if somebody has rejected a host.
//  4. An interrupted host without work left finishes its soak and the tasks between hosts.
//
// Rules 5 to 8 say what the candidate must wait for:
//
//  5. The soak of another host.
//  6. An approval that was requested and not answered.
//  7. Enough time for its work (rolling_time_limits.go).
//  8. Its own approval (rolling_approval_rules.go).

// rollingSnapshot holds all inputs of the decision.
type rollingSnapshot struct {
	block    *Rolling
	progress event.Terms // the saved progress of this block's hosts
	now      time.Time
	// began is when this process began the block, or its window opened.
	began time.Time
	// scheduleEnds is the end of the schedule's window.
	scheduleEnds time.Time
	// isTakeover means that this process has resumed the run automatically.
	isTakeover bool
	// notStarted are the hosts with work that this process has not begun, idle are the hosts without work, and inProgress
	// are the hosts being worked on.
	notStarted, idle, inProgress []string
	// candidate is the host to start next, and estimate is its expected duration. If candidate is "", decide returns what must
	// happen before a candidate is chosen.
	candidate  string
	estimate   time.Duration
	canaryTest module.Trial // the canary test that the candidate must wait for
	// soaksEndedByIncident turns rule 5 off. After an incident, the only candidates are half-upgraded hosts, which must finish.
	soaksEndedByIncident bool
}

// action is what a block does next.
type action int

const (
	proceed        action = iota // start the candidate, or choose one if there is none
	finishIdleHost               // finish the soak of an interrupted host that has no work left, and run the tasks between hosts
	countFailure                 // count a host as failed, as the earlier process would have
	awaitSoak                    // wait for the rest of a host's soak
	awaitWindow                  // wait until the block's hours begin
	askApproval
	postponeRest // the time is used up
	refuseRest   // end the block as refused
)

// rollingDecision is the next action of a rolling block, with its parameters.
type rollingDecision struct {
	action action
	host   string
	until  time.Time    // of awaitWindow
	reason string       // of postponeRest and refuseRest
	ask    event.Paused // of askApproval
	// first is set if the block pauses for an approval after its first host, and the candidate is that host.
	first bool
	// canaryLimit shortens the canary test that the host waits for; 0 means no limit.
	canaryLimit time.Duration
}

// decide applies the rules. The HostTerms of a host are its saved progress, and Open means started but not finished.
func (p rollingSnapshot) decide() rollingDecision {
	hasCandidate := p.candidate != ""
	candidate := p.progress.Of(p.block.Name, p.candidate)
	// Rule 1. Without a candidate, proceed lets preferredHost choose the interrupted host. That host then bypasses all other rules.
	_, hasInterruptedHost := p.progress.Find(p.mustFinishFirst)
	if hasInterruptedHost && (!hasCandidate || p.mustFinishFirst(candidate)) {
		return rollingDecision{action: proceed}
	}
	if h, found := p.progress.Find(p.hasUncountedFailure); found { // rule 2
		return rollingDecision{action: countFailure, host: h.Host}
	}
	if h, found := p.progress.Find(func(h event.HostTerms) bool { return h.Attempt.Rejected }); found && p.isTakeover { // rule 3
		return rollingDecision{action: refuseRest, reason: fmt.Sprintf("%s was not started: rejected by %s", h.Host, h.RejectedBy)}
	}
	if h, found := p.progress.Find(func(h event.HostTerms) bool { return h.Open && slices.Contains(p.idle, h.Host) }); found { // rule 4
		return rollingDecision{action: finishIdleHost, host: h.Host}
	}
	if !hasCandidate {
		return rollingDecision{action: proceed}
	}
	return p.decideOnCandidate(candidate)
}

func (p rollingSnapshot) decideOnCandidate(candidate event.HostTerms) rollingDecision {
	if h, found := p.progress.Find(p.hasSoakLeft); found && !p.soaksEndedByIncident { // rule 5
		return rollingDecision{action: awaitSoak, host: h.Host}
	}
	if h, found := p.progress.Find(p.hasOpenQuestion); found && p.needsApproval(candidate) { // rule 6
		return rollingDecision{action: askApproval, host: h.Host, ask: p.repeatedQuestion(h)}
	}
	decision := p.checkTimeWithCanary() // rule 7
	if decision.action != proceed {
		return decision
	}
	if p.needsApproval(candidate) { // rule 8
		return rollingDecision{action: askApproval, host: p.candidate, ask: p.approvalQuestion()}
	}
	// If the block pauses after its first host, only that host gets here without an approval.
	decision.first = p.block.Pause == AfterFirst && !candidate.Approved && !candidate.Started
	return decision
}

func (p rollingSnapshot) mustFinishFirst(h event.HostTerms) bool {
	wasInterrupted := h.Open && !h.Attempt.StartedAt.IsZero() && !h.Attempt.Failed
	return p.isTakeover && wasInterrupted && slices.Contains(p.notStarted, h.Host)
}

// hasUncountedFailure reports whether a host failed in an earlier process, and this process has not dealt with it yet.
// That happens only in a takeover, because blockProgress clears the failures for a manual resume.
func (p rollingSnapshot) hasUncountedFailure(h event.HostTerms) bool {
	return h.Attempt.Failed && (slices.Contains(p.notStarted, h.Host) || slices.Contains(p.idle, h.Host))
}

// hasSoakLeft reports whether another host has soak time left that this process is not already waiting for.
func (p rollingSnapshot) hasSoakLeft(h event.HostTerms) bool {
	awaitedElsewhere := h.Host == p.candidate || slices.Contains(p.inProgress, h.Host) || p.canaryCoversSoak(h.Host)
	return !h.SoakSince.IsZero() && !awaitedElsewhere && p.now.Before(h.SoakSince.Add(p.block.Soak))
}

// preferredHost chooses the candidate: a host with unfinished work, else a host whose approval was requested or given,
// else the first host.
func preferredHost(terms event.Terms, block string, hosts []string) string {
	for _, host := range hosts {
		if h := terms.Of(block, host); h.Open && h.Started && !h.Attempt.Failed {
			return host
		}
	}
	for _, host := range hosts {
		if h := terms.Of(block, host); h.Attempt.Question != nil || (h.Approved && !h.Started) {
			return host
		}
	}
	return hosts[0]
}

// blockProgress returns the saved progress of a block, restricted to the given hosts, because a script may run blocks
// with the same name on several clusters. A manual resume resets the stop_after timer and retries the failed hosts.
func blockProgress(all event.Terms, block string, hosts []string, isTakeover bool) event.Terms {
	var own event.Terms
	for _, h := range all.Hosts {
		if h.Block != block || !slices.Contains(hosts, h.Host) {
			continue
		}
		if !isTakeover {
			h.Attempt.StartedAt, h.Attempt.Failed = time.Time{}, false
		}
		own.Hosts = append(own.Hosts, h)
	}
	return own
}
