package readings

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Recorder collects reads from many goroutines. The zero value is ready.
type Recorder struct {
	mu      sync.Mutex
	answers map[Question][]Answer
}

// Record keeps each answer of a command, unless it repeats the host's last answer.
func (r *Recorder) Record(phase string, t transport.Traced) {
	if errors.Is(t.Err, context.Canceled) { // pxrun no longer needed the answer
		return
	}
	reads := split(t)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answers == nil {
		r.answers = map[Question][]Answer{}
	}
	for q, a := range reads {
		a.Phase = phase
		earlier := lists.Filter(r.answers[q], func(b Answer) bool { return b.Host == a.Host })
		if len(earlier) == 0 || !a.repeats(earlier[len(earlier)-1]) {
			r.answers[q] = append(r.answers[q], a)
		}
	}
}

// Masked returns all reads, without secrets and notes. It first adds the credentials in all answers to secrets.
func (r *Recorder) Masked(secrets *secret.Redactor) []Read {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range sortedQuestions(r.answers) {
		for _, a := range r.answers[q] {
			Learn(q, strings.Join(slices.Concat(a.Output, a.Stderr, []string{a.Error}), "\n"), secrets)
		}
	}
	return lists.Map(sortedQuestions(r.answers), func(q Question) Read {
		answers := lists.Map(r.answers[q], func(a Answer) Answer { return maskAnswer(q, a, secrets) })
		slices.SortStableFunc(answers, func(a, b Answer) int { return strings.Compare(a.Host, b.Host) })
		return Read{Question{secrets.Redact(q.Name), maskURLs(secrets.Redact(q.Command))}, answers}
	})
}
