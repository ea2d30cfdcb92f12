// Package precheck has nodes judge the API calls of a plan by their own validator, before any is made. The calls of all
// tasks are collected, so a plan costs one program on each node that it writes through, and none if it has no changes.
package precheck

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Write is what a task will send for one object, by the API or by a tool that has the same parameters.
type Write struct {
	// Host judges the calls. Gate names the object in a refusal.
	Host, Gate string
	Calls      []api.Call
	// Type is that of an existing object, such as "nfs". A creation has it among its parameters.
	Type string
	// Partial says that an earlier task creates the object, so the calls may lack what a creation needs.
	Partial bool
}

// Post is the Write of one creation.
func Post(host, gate, path string, params url.Values) Write {
	return Write{Host: host, Gate: gate, Calls: []api.Call{{Method: http.MethodPost, Path: path, Params: params}}}
}

// Put is the Write of one update.
func Put(host, gate, path string, params url.Values) Write {
	return Write{Host: host, Gate: gate, Calls: []api.Call{{Method: http.MethodPut, Path: path, Params: params}}}
}

// Params are the parameters that set some options and remove others.
func Params(set map[string]string, remove []string) url.Values {
	params := url.Values{}
	for name, value := range set {
		params.Set(name, value)
	}
	if len(remove) > 0 {
		params.Set("delete", strings.Join(remove, ","))
	}
	return params
}

// Ask has a write judged once all tasks are planned. A fault then refuses the task. Calls without a path are left out:
// they stand for what the plan cannot know.
func Ask(t module.Target, w Write) {
	w.Calls = slices.DeleteFunc(slices.Clone(w.Calls), func(c api.Call) bool { return c.Path == "" })
	if len(w.Calls) == 0 {
		return
	}
	var b *batch
	q := &question{Write: w, t: t, answered: make(chan struct{})}
	if !t.Memory().AfterPlan(func(ctx context.Context) error { return b.verdict(ctx, q) }) {
		return
	}
	b, _ = module.Remember(t, "precheck", module.AcrossSettings, func() (*batch, error) { return &batch{}, nil }) // it cannot fail
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = append(b.open, q)
}

// question is a write with the node's answer.
type question struct {
	Write
	t        module.Target
	faults   []fault
	answered chan struct{}
}

// batch holds the questions that were not sent yet.
type batch struct {
	mu   sync.Mutex
	open []*question
}

// verdict sends all open questions, and gives the refusal of one.
func (b *batch) verdict(ctx context.Context, q *question) error {
	b.send(ctx)
	select {
	case <-q.answered:
	case <-ctx.Done():
		return ctx.Err()
	}
	var sure []fault
	for _, f := range q.faults {
		switch why := mayPass(f, forecast.Of(q.t)); {
		case f.harmless(q.Partial):
		case why != "":
			q.t.Warn(q.Host, fmt.Sprintf("%s: %s would be refused now, but may be valid during the run: %s", q.Gate, f.subject(), why))
		default:
			sure = append(sure, f)
		}
	}
	if len(sure) == 0 {
		return nil
	}
	return refusal(q.Gate, sure)
}

// send asks all nodes at once. One that cannot judge gets a warning: Proxmox VE still judges each call in the run.
func (b *batch) send(ctx context.Context) {
	byHost := map[string][]*question{}
	b.mu.Lock()
	for _, q := range b.open {
		byHost[q.Host] = append(byHost[q.Host], q)
	}
	b.open = nil
	b.mu.Unlock()
	var nodes sync.WaitGroup
	for host, questions := range byHost {
		nodes.Go(func() {
			if err := judge(ctx, host, questions); err != nil && ctx.Err() == nil {
				questions[0].t.Warn(host, fmt.Sprintf(
					"%s cannot check options in advance, so an invalid option is detected only during the run: %v", host, err))
			}
			for _, q := range questions {
				close(q.answered)
			}
		})
	}
	nodes.Wait()
}
