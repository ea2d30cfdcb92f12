package frame

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// phase has the answers of a short piece of work that changes nothing. A nil phase shares no answer.
type phase struct {
	shared map[string]Read // by command

	mu      sync.Mutex
	answers map[question]Answer // by command
	asked   map[question]bool   // by script
}

type question struct{ host, text string }

type phaseKey struct{}

// Once returns a context in which a Packing connection makes each of some reads once, even if several scripts have it.
// Use it only for work that changes nothing. A script that is sent again, as by a wait, gets new answers.
func Once(ctx context.Context, reads []Read) context.Context {
	p := &phase{shared: map[string]Read{}, answers: map[question]Answer{}, asked: map[question]bool{}}
	for _, r := range reads {
		p.shared[r.Command] = r
	}
	return context.WithValue(ctx, phaseKey{}, p)
}

func phaseOf(ctx context.Context) *phase {
	if transport.WantsFresh(ctx) {
		return nil
	}
	p, _ := ctx.Value(phaseKey{}).(*phase)
	return p
}

// recall returns the answers that other scripts have brought for the reads of a command.
func (p *phase) recall(host string, c transport.Command) map[string]Answer {
	if p == nil || len(c.Argv) > 0 {
		return nil
	}
	l, _ := listingOf(c)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asked[question{host, c.Script}] {
		return nil
	}
	known := map[string]Answer{}
	for _, r := range l.reads {
		if a, ok := p.answers[question{host, r.Command}]; ok {
			known[r.Name] = a
		}
	}
	return known
}

func (p *phase) keepAnswers(host string, c transport.Command, result transport.Result) {
	if p == nil || len(c.Argv) > 0 {
		return
	}
	l, _ := listingOf(c)
	answers, _ := parse(result.Stdout) // the caller reports the error
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked[question{host, c.Script}] = true
	for _, r := range l.reads {
		a, answered := answers[r.Name]
		shared, isShared := p.shared[r.Command]
		if !answered || !isShared {
			continue
		}
		p.answers[question{host, r.Command}] = a
		if shared.SameAs != "" && a.RC == 0 && len(a.Text) > 0 {
			p.answers[question{host, shared.SameAs}] = a
		}
	}
}
