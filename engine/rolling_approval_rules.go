package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// A rolling block can wait for a person's approval before it starts its next host, the candidate. With three hosts:
//
//	BeforeHost  asks three times, once before each host.
//	AfterFirst  starts pve1 without a question, and then asks once for both pve2 and pve3.
//
// This file decides whether to ask, and builds the question. A takeover is a resume that no person has started.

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
		hosts = append(hosts, without(p.notStarted, p.candidate)...)
	}
	expires := WithinWindow(p.now.Add(p.block.pauseLimit()), p.scheduleEnds)
	reason := "an approval is needed before " + strings.Join(hosts, ", ")
	if h, rejected := p.rejection(); rejected {
		reason += fmt.Sprintf("; approving overrides the rejection by %s", h.RejectedBy)
	}
	return event.Paused{Block: p.block.Name, Releases: event.NewHostList(hosts...), Until: expires, Reason: reason}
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
	coversCandidate := slices.Contains(q.Releases.Names(), p.candidate)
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
