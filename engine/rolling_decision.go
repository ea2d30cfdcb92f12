package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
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
//  7. Enough time for its work.
//  8. Its own approval.
//
// The time limits are the schedule's window, the block's own hours, and stop_after. Hosts that do not fit are postponed until a
// resume. Only before its first host does a block wait for its hours. A takeover is a resume that no person has started.
//
// Tasks that continue an upgrade after its block, such as the restart of Ceph's daemons, must respect the same limits and
// approval. They ask through module.Rules.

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

// checkTimeLimits checks the limits for the next host, p.candidate, whose work takes about p.estimate.
func (p rollingSnapshot) checkTimeLimits() rollingDecision {
	block, scheduleEnds := p.block, p.scheduleEnds
	if !scheduleEnds.IsZero() && !block.earliestStart(p.now).Add(p.estimate).Before(scheduleEnds) {
		return p.postponef("the work would not finish before the schedule's window ends, %s", formatDayAndTime(scheduleEnds))
	}
	workEnds := p.now.Add(p.estimate)
	began, anyHostStarted := p.firstStart()
	if block.Hours != nil {
		open, nextChange := block.Hours.At(p.now) // An open window closes at nextChange, and a closed one opens.
		switch {
		case !open && !anyHostStarted:
			return rollingDecision{action: awaitWindow, until: nextChange}
		case !open:
			return p.postponef("the window is closed; resume the run when the window opens again, %s", formatDayAndTime(nextChange))
		case workEnds.After(nextChange):
			return p.postponef("the work takes about %s, and the window closes %s; resume the run in the next window",
				minutes(p.estimate), formatDayAndTime(nextChange))
		}
	}
	if end := began.Add(block.StopAfter); block.StopAfter > 0 && workEnds.After(end) {
		return p.postponef("the work takes about %s, and the time limit stop_after ends %s; resume the run when there is time",
			minutes(p.estimate), formatDayAndTime(end))
	}
	return rollingDecision{action: proceed}
}

// earliestLimit returns when the first time limit expires, or the zero time if there is none. The block's hours must be open.
func (p rollingSnapshot) earliestLimit() time.Time {
	end := p.scheduleEnds
	if hours := p.block.Hours; hours != nil {
		_, closes := hours.At(p.now)
		end = WithinWindow(closes, end)
	}
	if began, _ := p.firstStart(); p.block.StopAfter > 0 {
		end = WithinWindow(began.Add(p.block.StopAfter), end)
	}
	return end
}

func (p rollingSnapshot) postponef(format string, args ...any) rollingDecision {
	return rollingDecision{action: postponeRest, reason: p.candidate + " was not started: " + fmt.Sprintf(format, args...)}
}

// firstStart returns the time from which stop_after counts. After a takeover, that may be before this process began.
func (p rollingSnapshot) firstStart() (began time.Time, anyHostStarted bool) {
	began = p.began
	for _, h := range p.progress.Hosts {
		if at := h.Attempt.StartedAt; !at.IsZero() {
			anyHostStarted = true
			if at.Before(began) {
				began = at
			}
		}
	}
	return began, anyHostStarted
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

func (p rollingSnapshot) needsApproval(candidate event.HostTerms) bool {
	if candidate.Approved || candidate.Started {
		return false
	}
	if _, rejected := p.rejection(); rejected {
		return !p.startOverridesRejection()
	}
	if p.block.Pause == AfterFirst {
		// First marks the host that was started without a question.
		_, firstHasStarted := p.progress.Find(func(h event.HostTerms) bool { return h.Started || h.First })
		return firstHasStarted && !candidate.First
	}
	return p.block.Pause == BeforeHost
}

// rejection finds a host whose start somebody has rejected.
func (p rollingSnapshot) rejection() (event.HostTerms, bool) {
	return p.progress.Find(func(h event.HostTerms) bool { return h.RejectedBy != "" })
}

// startOverridesRejection reports whether an earlier rejection needs no approval to override it. That is so if somebody has
// started the block again, and has configured it not to ask.
func (p rollingSnapshot) startOverridesRejection() bool {
	return !p.block.asksForApprovals() && !p.isTakeover
}

func (b *Rolling) asksForApprovals() bool { return b.Pause == BeforeHost || b.Pause == AfterFirst }

// approvalQuestion builds the request to approve the candidate. It names every host that the approval allows to start.
func (p rollingSnapshot) approvalQuestion() event.Paused {
	hosts := []string{p.candidate}
	if asksOnceForAll := p.block.Pause != BeforeHost; asksOnceForAll {
		hosts = append(hosts, lists.Without(p.notStarted, p.candidate)...)
	}
	expires := WithinWindow(p.now.Add(p.block.pauseLimit()), p.scheduleEnds)
	reason := "an approval is needed before " + strings.Join(hosts, ", ")
	if h, rejected := p.rejection(); rejected {
		reason += fmt.Sprintf("; approving overrides the rejection by %s", h.RejectedBy)
	}
	return event.Paused{Block: p.block.Name, Releases: hosts, Until: expires, Reason: reason}
}

// pauseLimit is how long a question waits for its answer.
func (b *Rolling) pauseLimit() time.Duration {
	if b.PauseLimit <= 0 {
		return pauseWithin
	}
	return b.PauseLimit
}

// hasOpenQuestion reports whether a question from before the resume, saved with host h, still applies to the candidate.
func (p rollingSnapshot) hasOpenQuestion(h event.HostTerms) bool {
	q := h.Attempt.Question
	if q == nil || q.Handover { // A handover asks something else: whether manual work on a host is done.
		return false
	}
	coversCandidate := slices.Contains(q.Releases, p.candidate)
	// A takeover keeps even an expired question, and so ends as the earlier process would have.
	isStillValid := p.isTakeover || p.now.Before(q.Until)
	return coversCandidate && isStillValid
}

// repeatedQuestion returns the open question about h, to be asked again.
func (p rollingSnapshot) repeatedQuestion(h event.HostTerms) event.Paused {
	q := *h.Attempt.Question
	q.Again = true
	if !p.isTakeover { // The earlier process's window may have shortened the time to answer. A manual resume gets all of it.
		q.Until = h.Attempt.AskedAt.Add(p.block.pauseLimit())
	}
	q.Until = WithinWindow(q.Until, p.scheduleEnds)
	return q
}

// OutOfTime returns why no more work may start: a window has closed, or stop_after has expired. It returns "" if there is still
// time.
func (t *target) OutOfTime() string {
	if t.isPlanning() {
		return ""
	}
	now := t.e.cfg.Clock.Now()
	if end := t.e.cfg.BeginBy; !end.IsZero() && !now.Before(end) {
		return "the schedule's window has ended"
	}
	for _, block := range RollingBlocks(t.b.rb.Steps) {
		began, isOver := t.run.startOfFinishedBlock(block)
		if !isOver {
			continue
		}
		if why := block.timeLimitReason(began, now); why != "" {
			return why
		}
	}
	return ""
}

// Defer implements module.Rules.
func (t *target) Defer(reason string) {
	if !t.isPlanning() {
		t.run.failWith(&RunError{Status: event.Refused, Reason: reason, postponed: true})
	}
}

// SpareTime implements module.Rules.
func (t *target) SpareTime() time.Duration {
	if t.isPlanning() || t.block == nil {
		return 0
	}
	value, _ := t.run.latestStarts.Load(t.Host().Name)
	latest, _ := value.(time.Time)
	return latest.Sub(t.e.cfg.Clock.Now())
}

func (r *run) startOfFinishedBlock(block *Rolling) (began time.Time, isOver bool) {
	value, _ := r.passed.Load(block)
	began, isOver = value.(time.Time)
	return began, isOver
}

func (b *Rolling) timeLimitReason(began, now time.Time) string {
	if b.Hours != nil {
		if open, _ := b.Hours.At(now); !open {
			return "the window is closed"
		}
	}
	if b.StopAfter > 0 && now.After(began.Add(b.StopAfter)) {
		return "the stop_after time limit was reached"
	}
	return ""
}

// Unapproved reports whether it is known that the user has approved no work for this task.
func (t *target) Unapproved() bool {
	if t.isPlanning() {
		return false
	}
	h := t.run.approved[t.key]
	if h == nil { // The task was not planned for this host, for example because it was deferred as a whole.
		return false
	}
	return !h.isDeferred() && len(h.Changes) == 0
}
