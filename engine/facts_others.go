package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/zclconf/go-cty/cty"
)

// Facts are the properties that the engine reads from a host for use in expressions. An expression may use the facts of
// other hosts, and may compute their names, so those hosts are not known in advance. An evaluation therefore records the
// hosts that it asks for (factsFor). gatherOtherFacts reads their facts and evaluates again, until no new host is requested.
// No other host is contacted. subject is the host for which the task is evaluated.

// factsFor returns the function (Scope.FactsOf) through which the expressions of task n get the cached facts of any host.
// The function records each requested host in n.factHosts.
func (e *Engine) factsFor(n *node, subject string) func(string) (cty.Value, error) {
	if !n.task.NeedsFacts {
		return nil
	}
	return func(host string) (cty.Value, error) {
		n.mu.Lock()
		if n.factHosts == nil {
			n.factHosts = map[string][]string{}
		}
		n.factHosts[subject] = lists.AppendNew(n.factHosts[subject], host)
		n.mu.Unlock()
		return e.links.factsOrError(host)
	}
}

// factsOrError returns a host's cached facts, or an error if their last refresh failed.
func (l *links) factsOrError(host string) (cty.Value, error) {
	l.mu.Lock()
	k := l.byHost[host]
	l.mu.Unlock()
	if k == nil {
		return cty.NilVal, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.factsErr != nil {
		return cty.NilVal, fmt.Errorf("the facts of %s cannot be read: %w", host, k.factsErr)
	}
	return k.facts, nil
}

// factHostsOf lists the hosts whose facts were asked for, in the order of the first request.
func (n *node) factHostsOf(subject string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clip(n.factHosts[subject])
}

// gatherOtherFacts reads the facts that the condition and arguments of task n need in scope s. If the task has a for_each
// and s has no item yet, it reads the facts that the for_each expression needs instead.
func (e *Engine) gatherOtherFacts(ctx context.Context, b *book, n *node, s Scope) {
	if !n.task.NeedsFacts {
		return
	}
	for gathered := 0; ; {
		n.discoverFactHosts(s, gathered)
		missing := n.factHostsOf(s.Host.Name)[gathered:]
		if len(missing) == 0 {
			return
		}
		wait.All(missing, e.cfg.Parallelism, func(host string) error { return e.refreshFacts(ctx, b, host) })
		gathered += len(missing)
	}
}

// discoverFactHosts evaluates a task only so that factsFor records the hosts that it asks for. gathered counts the recorded
// hosts whose facts have been read.
func (n *node) discoverFactHosts(s Scope, gathered int) {
	if s.Item == nil && n.task.Items != nil {
		_, _, _ = n.evaluateItems(s)
		return
	}
	c := n.callOf(s)
	// An unknown condition ends the evaluation before the arguments. If no missing facts explain it, only the run can decide the
	// condition. The plan then shows what the task would do, so the arguments need their facts too.
	hasAllFacts := len(n.factHostsOf(s.Host.Name)) == gathered
	if c.unknownCondition && hasAllFacts {
		n.evaluate(s, nil) // nil omits the condition
	}
}

// refreshFacts reads a host's facts. It also stores any error, so that the expressions that need the facts can report
// it.
func (e *Engine) refreshFacts(ctx context.Context, b *book, host string) error {
	k, err := e.links.get(ctx, b.rb.Site, host)
	if k == nil {
		return err
	}
	if err == nil {
		err = e.gather(ctx, k)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.factsErr = err
	return err
}

// changeSearch searches the changes of a plan or run for one that passes a filter, and that affects what the Reader reads.
// It returns nil if there is none.
type changeSearch func(certainty.Reader, func(*certainty.Change) bool) *certainty.Change

// changeOfFacts finds a change that may alter any facts that the task uses for a host.
func (n *node) changeOfFacts(subject string, find changeSearch, selected func(*certainty.Change) bool) *certainty.Change {
	if change := find(certainty.Facts(subject), selected); change != nil {
		return change
	}
	return n.changeOfOtherFacts(subject, find, selected)
}

// changeOfOtherFacts checks only the hosts that factsFor has recorded.
func (n *node) changeOfOtherFacts(subject string, find changeSearch, selected func(*certainty.Change) bool) *certainty.Change {
	for _, host := range n.factHostsOf(subject) {
		if change := find(certainty.Facts(host), selected); change != nil {
			return change
		}
	}
	return nil
}
