package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// A rolling block can pause for an approval before each host (BeforeHost), or once after its first host (AfterFirst). This
// file says whether the candidate, the host p.host that is to start next, needs an approval, and builds the question.
//
// p.terms has the saved progress of each host. A question is an event.Paused: Releases lists the hosts that a yes allows to
// start, and Until is when it expires, at the latest at the end of the schedule's window (p.beginBy).

func (p rollingSnapshot) needsApproval(candidate event.HostTerms) bool {
	if candidate.Approved || candidate.Started {
		return false
	}
	if _, rejected := p.rejection(); rejected {
		// Only a person can override a rejection: by approving, or by starting a block without pauses by hand.
		pauses := p.block.Pause == BeforeHost || p.block.Pause == AfterFirst
		return pauses || p.isTakeover
	}
	if p.block.Pause == AfterFirst {
		_, firstHasStarted := p.terms.Find(func(h event.HostTerms) bool { return h.Started || h.First })
		return firstHasStarted && !candidate.First
	}
	return p.block.Pause == BeforeHost
}

// rejection finds a host whose start somebody has rejected.
func (p rollingSnapshot) rejection() (event.HostTerms, bool) {
	return p.terms.Find(func(h event.HostTerms) bool { return h.RejectedBy != "" })
}

// approvalQuestion builds the request to approve the candidate. It names every host that the approval allows to start.
func (p rollingSnapshot) approvalQuestion() event.Paused {
	releases := []string{p.candidate}
	if p.block.Pause != BeforeHost {
		releases = append(releases, without(p.notStarted, p.candidate)...)
	}
	until := WithinWindow(p.now.Add(p.block.pauseLimit()), p.beginBy)
	q := event.Paused{Block: p.block.Name, Releases: event.NewHostList(releases...), Until: until}
	q.Reason = "an approval is needed before " + strings.Join(releases, ", ")
	if h, rejected := p.rejection(); rejected {
		q.Reason += fmt.Sprintf("; approving overrides the rejection by %s", h.RejectedBy)
	}
	return q
}

// hasOpenQuestion reports whether an earlier process has asked for an approval that covers the candidate. A takeover
// keeps an expired question, and so ends as the earlier process would have. A manual resume asks a new question.
func (p rollingSnapshot) hasOpenQuestion(h event.HostTerms) bool {
	q := h.Attempt.Question
	isAboutStart := q != nil && !q.Handover // Handover asks whether manual work on a host is done.
	return isAboutStart && slices.Contains(q.Releases.Names(), p.candidate) && (p.isTakeover || p.now.Before(q.Until))
}

// repeatedQuestion returns the open question about h, to be asked again.
func (p rollingSnapshot) repeatedQuestion(h event.HostTerms) event.Paused {
	q := *h.Attempt.Question
	q.Again = true
	if !p.isTakeover { // The earlier process's window may have shortened the time to answer. A manual resume gets all of it.
		q.Until = h.Attempt.AskedAt.Add(p.block.pauseLimit())
	}
	q.Until = WithinWindow(q.Until, p.beginBy)
	return q
}

// pauseLimit is how long a question waits for its answer.
func (b *Rolling) pauseLimit() time.Duration {
	if b.PauseLimit <= 0 {
		return pauseWithin
	}
	return b.PauseLimit
}
