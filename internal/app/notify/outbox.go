package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// Outbox delivers the messages about one cluster. A message is first written to a file of this machine, and moves from
// there to the box that all controllers share as soon as that can be reached. It is sent from wherever it is. An Outbox
// is safe for concurrent use.
type Outbox struct {
	Targets []Target
	Send    Sender
	// Owner names this controller.
	Owner string
	Now   func() time.Time
	// Redact takes the secrets out of what is stored and sent. May be nil.
	Redact func(string) string
	// CommandFlags complete the pxrun commands in a message.
	CommandFlags string
	// Pages gives each message its link.
	Pages Pages
	// Trouble is told of messages that could not be sent or stored.
	Trouble func(text string)
	// File is this machine's box. While it cannot be written, and if it is "", the box is in memory.
	File string
	// Shared changes the shared box; only its last call of change counts. nil if there is none.
	Shared func(ctx context.Context, change func(b *outbox.Box, now time.Time)) error

	mu        sync.Mutex
	memory    *localBox       // nil while the file works
	withdrawn map[string]bool // IDs
	turn      chan struct{}   // held during an exchange; guards downUntil
	downUntil time.Time
	unstored  atomic.Pointer[error] // why the file cannot be written, until that is reported
}

const (
	// sharedWithin allows for one node that does not answer. downFor is how long a shared box that failed is left alone
	// by this process, and lookAgain by the timer.
	sharedWithin = 20 * time.Second
	downFor      = 30 * time.Second
	lookAgain    = 5 * time.Minute
	// lateAfter is the age from which a message says when it was written.
	lateAfter = 5 * time.Minute
	// stuckAfter is the age from which the other blocks hear of a message that cannot be delivered.
	stuckAfter   = 10 * time.Minute
	noticePrefix = "undelivered/"
)

// Items are a message for each of some targets, ready to be added to a box.
func (o *Outbox) Items(m Message, to []Target) []outbox.Item {
	m.Body = suggest.Complete(ansi.Strip(m.Body), o.CommandFlags)
	var items []outbox.Item
	for _, t := range to {
		items = append(items, outbox.Item{
			ID: m.ID, To: t.Name, Moment: m.Event, Subject: o.redact(m.Subject),
			Body:    characters.fit(o.redact(o.Pages.LinkedBody(m)), outbox.MaxBody),
			Created: o.Now(), Expires: m.Expires, Claim: m.Claim, Destination: t.destination(), Origin: digest(o.File),
		})
	}
	return items
}

// destination tells blocks of the same name apart. It is short and omits the login, so that it is of no use for guessing a secret.
func (t Target) destination() string {
	u, err := url.Parse(strings.TrimSpace(t.URL.Reveal()))
	if err != nil || t.URL.Empty() {
		return "" // a controller that has a valid URL must send the item
	}
	u.User = nil
	return digest(u.String())[:4]
}

// isForeign reports whether an item is for another site's block of the same name. But the controllers of one site may differ in their
// URL too, so an abandoned item is sent anyway.
func (o *Outbox) isForeign(item outbox.Item, now time.Time) bool {
	own, found := lists.Find(o.Targets, func(t Target) bool { return t.Name == item.To })
	goesElsewhere := found && item.Destination != "" && item.Destination != own.destination()
	return goesElsewhere && item.Origin != digest(o.File) && now.Before(item.AbandonedAt()) && !item.Stale(now)
}

// route gives each target the first of some alternatives that it asks for.
func (o *Outbox) route(alternatives []Message) (items []outbox.Item) {
	for _, t := range o.Targets {
		if wanted, ok := lists.Find(alternatives, func(m Message) bool { return wants(o.Targets, t, m.Event) }); ok {
			items = append(items, o.Items(wanted, []Target{t})...)
		}
	}
	return items
}

func (o *Outbox) redact(text string) string {
	if o.Redact == nil {
		return text
	}
	return o.Redact(text)
}

// Post stores items on this machine. Flush sends them.
func (o *Outbox) Post(items ...outbox.Item) {
	o.local(func(b *localBox) {
		for _, item := range items {
			delete(o.withdrawn, item.ID)
		}
		b.Add(items...)
	})
}

// Watch notes on this machine that something waits in the shared box, so that the next tick looks there.
func (o *Outbox) Watch() {
	if len(o.Targets) > 0 {
		o.local(func(b *localBox) { b.Look = o.Now() })
	}
}

// withdraw ends a question, in every box that this process changes from now on.
func (o *Outbox) withdraw(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.withdrawn == nil {
		o.withdrawn = map[string]bool{}
	}
	o.withdrawn[id] = true
}

// Flush sends what is due in both boxes, to all targets at once.
func (o *Outbox) Flush(ctx context.Context) { o.flush(ctx, true) }

// flush leaves the shared box alone unless share is set, or something is known to wait there.
func (o *Outbox) flush(ctx context.Context, share bool) {
	for notices := true; notices && len(o.Targets) > 0; {
		var due []Target
		share = o.exchange(ctx, share, nil, func(b *outbox.Box, now time.Time) {
			due = slices.DeleteFunc(slices.Clone(o.Targets), func(t Target) bool {
				at, waits := b.Next(t.Name, o.Owner, now)
				return !waits || at.After(now)
			})
		})
		added := wait.All(due, len(due), func(t Target) bool { return o.drain(ctx, t, share) })
		notices = slices.Contains(added, true) && ctx.Err() == nil
	}
	if err := o.unstored.Swap(nil); err != nil {
		o.Trouble(fmt.Sprintf("cannot save the outbox in the state folder: %v", *err))
	}
}

// drain sends the items of one target in order, until two fail in a row. It reports whether it has made messages for others.
func (o *Outbox) drain(ctx context.Context, t Target, share bool) (notices bool) {
	var note func(*outbox.Box, time.Time)
	var failed []string
	for inARow := 0; ; {
		var item *outbox.Item
		share = o.exchange(ctx, share, note, func(b *outbox.Box, now time.Time) {
			if item = nil; inARow < 2 && ctx.Err() == nil {
				item = b.Take(t.Name, o.Owner, now, failed, inARow > 0)
			}
		})
		if item == nil {
			return notices
		}
		sent, m := *item, Message{Event: item.Moment, Subject: item.Subject, Body: item.Body}
		if o.Now().Sub(sent.Created) > lateAfter {
			m.Body += "\nDelayed: this message is from " + sent.Created.Format("Mon 2 Jan 15:04 MST") + "."
		}
		sending, progress := withProgress(ctx, sent.Reached)
		err := t.attempt(sending, o.Send, m)
		if sent.Reached = progress.reached; errors.Is(err, errPartly) {
			o.Trouble(fmt.Sprintf("notify %q: the message (%s) was not sent %s", t.Name, sent.Moment, o.redact(err.Error())))
			err = nil
		}
		if err == nil {
			note, inARow = func(b *outbox.Box, now time.Time) { b.Delivered(sent, now) }, 0
			continue
		}
		failed, inARow = append(failed, sent.Key()), inARow+1
		cause := o.redact(err.Error())
		o.Trouble(fmt.Sprintf("notify %q: the message (%s) was not sent: %s. It stays in the outbox", t.Name, sent.Moment, cause))
		notice := o.notice(sent, err)
		note = func(b *outbox.Box, now time.Time) {
			b.Failed(sent, o.Owner, cause, retryAfter(err), now)
			before := len(b.Waiting)
			b.Add(notice...)
			notices = notices || len(b.Waiting) > before
		}
	}
}

// notice tells the other blocks that one cannot be reached, at most once a day, and passes its message on.
func (o *Outbox) notice(item outbox.Item, cause error) []outbox.Item {
	if strings.HasPrefix(item.ID, noticePrefix) || o.Now().Sub(item.Created) < stuckAfter && !errors.Is(cause, errInvalidURL) {
		return nil
	}
	return o.Items(Message{
		ID: noticePrefix + item.To + "/" + o.Now().UTC().Format(time.DateOnly), Event: event.MomentAttention,
		Subject: fmt.Sprintf("pxrun: cannot deliver messages to %s, check the service and its URL", item.To),
		Body: fmt.Sprintf("%s cannot send to notify %q: %v. To test delivery: pxrun notify test %s\nThe oldest undelivered message:\n\n%s\n%s",
			o.Owner, item.To, cause, item.To, item.Subject, item.Body),
	}, o.substitutesFor(item.To))
}

// substitutesFor are the targets that are notified when the named target fails.
func (o *Outbox) substitutesFor(name string) []Target {
	broken := func(t Target) bool { return t.Name == name || t.Unreadable != "" }
	if to := slices.DeleteFunc(Recipients(o.Targets, event.MomentAttention), broken); len(to) > 0 {
		return to
	}
	return slices.DeleteFunc(slices.Clone(o.Targets), broken)
}

// ReportUnreadable posts a message for the other targets about each target without a URL, at most once a day.
func (o *Outbox) ReportUnreadable() {
	for _, t := range lists.Filter(o.Targets, func(t Target) bool { return t.Unreadable != "" }) {
		o.Post(o.Items(Message{
			ID: noticePrefix + t.Name + "/secret/" + o.Now().UTC().Format(time.DateOnly), Event: event.MomentAttention,
			Subject: fmt.Sprintf("pxrun: cannot deliver messages to %s, check its secret", t.Name),
			Body: fmt.Sprintf("%s cannot send to notify %q. %s.\nScheduled runs continue. To test delivery: pxrun notify test %s",
				o.Owner, t.Name, t.Unreadable, t.Name),
		}, o.substitutesFor(t.Name))...)
	}
}

// exchange notes a result in both boxes, moves this machine's box into the shared one if it can, and calls use with the
// box that has the messages then. It reports whether that was the shared one. note may be nil.
func (o *Outbox) exchange(ctx context.Context, share bool, note, use func(*outbox.Box, time.Time)) bool {
	var withdrawn []string
	update := func(b *outbox.Box, now time.Time) {
		if note != nil {
			note(b, now)
		}
		for _, id := range withdrawn {
			b.Withdraw(id, now)
		}
	}
	var turn chan struct{}
	o.local(func(b *localBox) { // before any wait: a kill must not lose a receipt
		if o.turn == nil {
			o.turn = make(chan struct{}, 1)
		}
		turn, withdrawn = o.turn, slices.Collect(maps.Keys(o.withdrawn))
		update(&b.Box, o.Now())
	})
	turn <- struct{}{} // also for this machine's box: what is taken from it must not be on its way to the shared one
	defer func() { <-turn }()
	share = o.Shared != nil && (share || !o.read().Look.IsZero())
	if share && o.share(ctx, func(b *outbox.Box, now time.Time) { update(b, now); use(b, now) }) {
		return true
	}
	o.local(func(b *localBox) { use(&b.Box, o.Now()) })
	return false
}

// share moves this machine's box into the shared one, changes that, and notes here when it needs the next look.
func (o *Outbox) share(ctx context.Context, change func(*outbox.Box, time.Time)) bool {
	if o.Now().Before(o.downUntil) {
		return false
	}
	var mine outbox.Box
	o.local(func(b *localBox) { mine = b.Clone() })
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sharedWithin)
	defer cancel()
	var look time.Time
	err := o.Shared(ctx, func(b *outbox.Box, now time.Time) {
		b.Merge(mine)
		foreign := outbox.Box{Waiting: lists.Filter(b.Waiting, func(i outbox.Item) bool { return o.isForeign(i, now) })}
		b.Remove(foreign)
		change(b, now)
		b.Trim(now)
		look = o.next(b, now)
		for _, item := range foreign.Waiting {
			if at := item.AbandonedAt(); look.IsZero() || at.Before(look) {
				look = at
			}
		}
		b.Add(foreign.Waiting...)
		b.Trim(now)
		if !look.IsZero() {
			look = o.Now().Add(look.Sub(now)) // from the nodes' clock to this one
		}
	})
	if err != nil {
		o.downUntil = o.Now().Add(downFor)
	}
	o.local(func(b *localBox) {
		if err == nil {
			b.Remove(mine)
			b.Look = look
		} else if !b.Look.IsZero() {
			b.Look = o.Now().Add(lookAgain)
		}
	})
	return err == nil
}

// next is when this controller has something to send from a box; zero if nothing waits for its targets.
func (o *Outbox) next(b *outbox.Box, now time.Time) (first time.Time) {
	for _, t := range o.Targets {
		if at, waits := b.Next(t.Name, o.Owner, now); waits && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// Due reports whether Flush has work, as far as this machine knows. It connects to nothing.
func (o *Outbox) Due() bool {
	b, now := o.read(), o.Now()
	next := o.next(&b.Box, now)
	look := o.Shared != nil && !b.Look.IsZero() && (!b.Look.After(now) || b.Look.Sub(now) > 2*outbox.MaxHold)
	return look || !next.IsZero() && !next.After(now)
}

// Waiting lists the messages that have failed or were left behind, of this machine and of a copy of the shared box.
func (o *Outbox) Waiting(shared outbox.Box) []outbox.Item {
	all := shared.Clone()
	all.Merge(o.read().Box)
	all.Trim(o.Now())
	return slices.DeleteFunc(all.Waiting, func(i outbox.Item) bool {
		return i.Stale(o.Now()) || i.Error == "" && o.Now().Sub(i.Created) < time.Minute
	})
}
