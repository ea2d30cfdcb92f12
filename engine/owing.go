package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/owed"
	"github.com/sourcegraph/conc/iter"
)

// debtProbes are the reads of readDebts. A runbook without follow-ups makes none.
func (b *book) debtProbes() []command {
	if len(b.debts.followers) == 0 {
		return nil
	}
	return []command{owed.Read}
}

// readDebts takes in the notes of a host.
func (e *Engine) readDebts(ctx context.Context, b *book, k *link) {
	d := b.debts
	_, reads := k.conns()
	if len(d.followers) == 0 || reads == nil {
		return
	}
	r, err := reads.Run(ctx, owed.Read)
	if err = cmp.Or(err, r.Err(owed.Read)); err != nil {
		e.tell(ctx, "", k.host.Name, event.Warning{Text: "cannot read the list of pending follow-up tasks: " + err.Error()})
	}
	notes := owed.Parse(r.Out())
	for i, note := range notes {
		first := i == 0 || notes[i-1].Token != note.Token
		if first && note.By == "" && strings.HasPrefix(note.Step, b.rb.Name+"/") && b.byPath(note.Step) == nil {
			e.tell(ctx, "", k.host.Name, event.Warning{Text: fmt.Sprintf("%s made a change in run %s, and no task has that name "+
				"now, so its follow-up tasks will not run. To run them, restore the task's old name and apply once. Alternatively, do their work "+
				"manually, then remove %s.* from /var/lib/pxrun/owed or ~/.local/state/pxrun/owed", note.Step, note.Run, note.Token)})
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, note := range notes {
		d.keepers[k.host.Name] = append(d.keepers[k.host.Name], note.Token)
	}
	for _, note := range owed.WithoutWithdrawn(notes) {
		if note.By != "" {
			d.paid[paymentOf(note)], d.payments = true, append(d.payments, note)
		} else if note.Token != d.tokens[note.Step] { // a host is read again after a checkpoint
			d.earlier = append(d.earlier, note)
		}
	}
}

// hookDue reports whether another process has changed a host, and has not run the task's after hook there.
func (t *target) hookDue(asked *call, host string) bool {
	return slices.ContainsFunc(t.b.open(t.n, asked.host, asked.item), func(debt owed.Note) bool {
		return debt.Step == t.n.task.Path && debt.At == host
	})
}

// borrow notes on the hosts what changes will owe. If the hosts refuse that note, the changes are not made.
func (r *run) borrow(ctx context.Context, n *node, asked *call, changes []module.Change) error {
	d, path := r.b.debts, n.task.Path
	if len(d.followers[path]) == 0 || n.neverChanges(asked) {
		return nil
	}
	var noted []string
	for _, c := range acts(changes) {
		if slices.Contains(noted, c.Host) {
			continue
		}
		noted = append(noted, c.Host)
		d.mu.Lock()
		d.tokens[path] = cmp.Or(d.tokens[path], rand.Text())
		debt := owed.Note{
			Token: d.tokens[path], Step: path, Run: r.e.cfg.RunID, Host: n.owner(asked.host), Item: asked.item,
			At: c.Host, Limit: r.e.cfg.Limit,
		}
		d.own = append(d.own, debt)
		d.mu.Unlock()
		follower := d.followers[path][0].task.Path
		if err := r.keep(ctx, c.Host, debt); errors.Is(err, errNoKeeper) {
			text := fmt.Sprintf("cannot record the pending follow-up task %s, so that task will not run if this run is interrupted: %v", follower, err)
			r.e.tell(ctx, path, c.Host, event.Warning{Text: text})
		} else if err != nil {
			return fmt.Errorf("nothing was changed, because the pending follow-up task %s cannot be recorded: %w", follower, err)
		}
	}
	return nil
}

// withdrawDebts takes back what borrow has noted, after the task has failed without changing anything.
func (r *run) withdrawDebts(ctx context.Context, n *node, asked *call, changes []module.Change) {
	d := r.b.debts
	for _, host := range slices.Compact(slices.Sorted(slices.Values(lists.Map(acts(changes), hostOf)))) {
		d.mu.Lock()
		i := slices.IndexFunc(d.own, func(debt owed.Note) bool {
			return debt.Step == n.task.Path && debt.Host == n.owner(asked.host) && debt.Item == asked.item && debt.At == host
		})
		if i < 0 {
			d.mu.Unlock()
			continue
		}
		withdrawal := d.own[i].Withdrawal()
		d.own = slices.Delete(d.own, i, i+1)
		d.payments = append(d.payments, withdrawal)
		d.mu.Unlock()
		if err := r.keep(context.WithoutCancel(ctx), host, withdrawal); err != nil {
			text := "cannot record that nothing was changed, so a later apply may run the follow-up tasks: " + err.Error()
			r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
		}
	}
}

func hostOf(c module.Change) string { return c.Host }

// pay notes that a task has succeeded for a host and item, and so has followed up all changes that came before.
func (r *run) pay(ctx context.Context, n *node, asked *call, at string) {
	d := r.b.debts
	var payments []owed.Note
	d.mu.Lock()
	for _, debt := range slices.Concat(d.earlier, d.own) {
		p := debt.Payment(n.task.Path, n.owner(asked.host), asked.item)
		if slices.Contains(n.follows(), debt.Step) && !d.paid[paymentOf(p)] {
			d.paid[paymentOf(p)], payments = true, append(payments, p)
		}
	}
	d.mu.Unlock()
	if len(payments) == 0 {
		return
	}
	if err := r.keep(context.WithoutCancel(ctx), at, payments...); err != nil {
		text := "cannot record that the task succeeded, so a later apply may repeat it: " + err.Error()
		r.e.tell(ctx, n.task.Path, asked.host, event.Warning{Text: text})
	}
}

// errNoKeeper says that there is no place for notes, as before machines are switched on.
var errNoKeeper = errors.New("no host is connected")

// keep writes notes of one task on a host, or else on the first other host that takes them.
func (r *run) keep(ctx context.Context, host string, notes ...owed.Note) (err error) {
	for _, name := range slices.Compact(append([]string{host}, r.b.hosts...)) {
		asked, failure := r.runBeside(ctx, name, owed.Write(notes...))
		if !asked {
			continue
		}
		r.b.debts.mu.Lock()
		for _, note := range notes {
			r.b.debts.keepers[name] = append(r.b.debts.keepers[name], note.Token)
		}
		r.b.debts.mu.Unlock()
		if failure == nil {
			return nil
		}
		err = cmp.Or(err, failure)
	}
	return cmp.Or(err, errNoKeeper)
}

// runBeside runs a command on a host, if that is connected, and leaves the reads that were fetched ahead as they are.
func (r *run) runBeside(ctx context.Context, host string, c command) (asked bool, err error) {
	k, err := r.e.links.of(r.b.rb.Site, host)
	if err != nil {
		return false, err
	}
	raw, _ := k.conns()
	if raw == nil {
		return false, nil
	}
	result, err := raw.Run(ctx, c)
	if err = cmp.Or(err, result.Err(c)); err != nil {
		return true, fmt.Errorf("%s: %w", host, err)
	}
	return true, nil
}

// clearDebts removes the notes of all that is repaid.
func (r *run) clearDebts(ctx context.Context) {
	tokens, keepers := r.repaid(), r.b.debts.keepers
	hosts := slices.DeleteFunc(slices.Sorted(maps.Keys(keepers)), func(host string) bool {
		return !slices.ContainsFunc(keepers[host], func(token string) bool { return slices.Contains(tokens, token) })
	})
	for _, ending := range []string{owed.Debts, owed.Payments} {
		_, err := iter.Mapper[string, bool]{MaxGoroutines: r.e.cfg.Parallelism}.MapErr(hosts, func(host *string) (bool, error) {
			asked, err := r.runBeside(ctx, *host, owed.Remove(ending, tokens))
			if !asked {
				err = fmt.Errorf("%s is not connected", *host)
			}
			return asked, err
		})
		if err != nil {
			r.e.tell(ctx, "", "", event.Warning{Text: "cannot remove the records of completed follow-up tasks (the next apply tries again): " + err.Error()})
			return
		}
	}
}
