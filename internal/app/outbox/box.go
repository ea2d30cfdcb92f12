// Package outbox keeps messages until they are delivered. It holds pure functions on a Box; package notify stores boxes
// and sends what they hand out.
package outbox

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Item is one message for one notify block. It holds the block's name, never its URL.
type Item struct {
	// ID is the same whichever controller makes the message.
	ID      string    `json:"id"`
	To      string    `json:"to"`
	Moment  string    `json:"moment"`
	Subject string    `json:"subject"`
	Body    string    `json:"body,omitempty"`
	Created time.Time `json:"created"`
	// Expires is when a question stops being worth sending; zero for other messages.
	Expires time.Time `json:"expires,omitzero"`
	// Claim is set in the last message of a scheduled run: the token of the claim that its process held. See Supersede.
	Claim string `json:"claim,omitempty"`
	// Destination and Origin are short digests of the block's URL, and of the site's place on the machine that made the item. Items of
	// earlier releases have neither, and belong to every site.
	Destination string `json:"destination,omitempty"`
	Origin      string `json:"origin,omitempty"`

	Tries int    `json:"tries,omitempty"`
	Error string `json:"error,omitempty"` // of the last try
	// Reached has digests of the recipients that have the message already, if the block has several.
	Reached string `json:"reached,omitempty"`
	// Held keeps all controllers off the block: one is sending, or the service has asked for a pause.
	Held time.Time `json:"held,omitzero"`
	// By is the controller that failed last. It waits until Retry; others may have a better network, and do not.
	By    string    `json:"by,omitempty"`
	Retry time.Time `json:"retry,omitzero"`
}

// Key identifies an item in a box.
func (i Item) Key() string { return i.ID + " " + i.To }

// Describe is one line for people.
func (i Item) Describe() string {
	return strings.TrimSuffix(fmt.Sprintf("to %s: %q: %s", i.To, i.Subject, i.Error), ": ")
}

// Box is a set of messages that wait, with receipts for those that were delivered. The zero value is empty.
type Box struct {
	Waiting []Item `json:"waiting,omitempty"` // oldest first
	// Sent says, by key, until when a delivered item is remembered.
	Sent map[string]time.Time `json:"sent,omitempty"`
}

const (
	// KeepFor is how long a message waits, and how long its delivery is remembered.
	KeepFor = 7 * 24 * time.Hour
	// MaxBody is how many characters of a body are stored.
	MaxBody = 16 << 10
	// sendingFor is how long a controller that dies while sending keeps the others waiting.
	sendingFor = time.Minute
	// The pause after a failure grows with the age of the message, between these two.
	minPause, maxPause = 15 * time.Second, 30 * time.Minute
	// firstTryWithin is how long a question that was answered at once is still sent.
	firstTryWithin = time.Minute
	abandonedAfter = 10 * time.Minute

	// Limits that keep a box far below the size of a file in /etc/pve.
	maxPerBlock = 30
	maxBytes    = 192 << 10
	maxError    = 300
	maxReceipts = 500
)

func (b *Box) index(key string) int {
	return slices.IndexFunc(b.Waiting, func(i Item) bool { return i.Key() == key })
}

// Add takes in the items that are neither waiting nor delivered.
func (b *Box) Add(items ...Item) {
	for _, item := range items {
		_, superseded := b.Sent[claimKey(item.Claim)]
		if _, sent := b.Sent[item.Key()]; sent || superseded {
			continue
		}
		if i := b.index(item.Key()); i >= 0 {
			b.Waiting[i].Expires = item.Expires
			continue
		}
		item.Body = fmt.Sprintf("%.*s", MaxBody, item.Body)
		b.Waiting = append(b.Waiting, item)
	}
	slices.SortStableFunc(b.Waiting, func(x, y Item) int { return x.Created.Compare(y.Created) })
}

// Merge takes in the items and receipts of another box.
func (b *Box) Merge(other Box) {
	for key, until := range other.Sent {
		b.receipt(key, until)
	}
	b.Add(other.Waiting...)
}

// Remove drops what another box has.
func (b *Box) Remove(other Box) {
	b.Waiting = slices.DeleteFunc(b.Waiting, func(i Item) bool { return other.index(i.Key()) >= 0 })
	for key := range other.Sent {
		delete(b.Sent, key)
	}
}

// Clone is a copy that shares nothing.
func (b *Box) Clone() Box { return Box{slices.Clone(b.Waiting), maps.Clone(b.Sent)} }

func (b *Box) receipt(key string, until time.Time) {
	if b.Sent == nil {
		b.Sent = map[string]time.Time{}
	}
	if _, known := b.Sent[key]; !known {
		b.Sent[key] = until
	}
	b.Waiting = slices.DeleteFunc(b.Waiting, func(i Item) bool { return i.Key() == key })
}

func claimKey(token string) string { return "claim/" + token }

// Supersede refuses the last message of a process whose run another one has taken over. A controller that was cut off
// would report a failure when it is back, perhaps long after the run has ended well.
func (b *Box) Supersede(token string, now time.Time) {
	if token != "" {
		b.receipt(claimKey(token), now.Add(2*KeepFor))
	}
}

// Withdraw ends the questions whose ID begins with a prefix: they need no answer any more.
func (b *Box) Withdraw(prefix string, now time.Time) {
	for i := range b.Waiting {
		if item := &b.Waiting[i]; strings.HasPrefix(item.ID, prefix) && (item.Expires.IsZero() || item.Expires.After(now)) {
			item.Expires = now
		}
	}
}

// Stale reports whether an item is not to be sent any more.
func (i Item) Stale(now time.Time) bool {
	age := now.Sub(i.Created)
	if i.Expires.IsZero() {
		return age > KeepFor
	}
	return !now.Before(i.Expires) && (i.Tries > 0 || age > firstTryWithin)
}

// AbandonedAt is when an item's own controllers count as gone, because none has tried to send it.
func (i Item) AbandonedAt() time.Time {
	return wallclock.Later(i.Created, wallclock.Later(i.Retry, i.Held)).Add(abandonedAfter)
}

// holds reports whether an item keeps the controllers off its block. It may be stale: a question can be answered while
// it is sent, and the next message must not overtake it.
func (i Item) holds(now time.Time) bool { return plausible(i.Held, now).After(now) }

// Trim drops what is stale, and then the oldest of what exceeds the limits.
func (b *Box) Trim(now time.Time) {
	var kept []Item
	count, size := map[string]int{}, 0
	for _, item := range slices.Backward(b.Waiting) {
		if item.Stale(now) && !item.holds(now) || count[item.To] == maxPerBlock {
			continue
		}
		count[item.To]++
		if size += len(item.Subject) + len(item.Body) + 2*maxError; size > maxBytes {
			break
		}
		kept = append(kept, item)
	}
	slices.Reverse(kept)
	b.Waiting = kept
	keys := slices.SortedFunc(maps.Keys(b.Sent), func(x, y string) int { return cmp.Or(b.Sent[y].Compare(b.Sent[x]), cmp.Compare(x, y)) })
	for n, key := range keys {
		if n >= maxReceipts || now.After(b.Sent[key]) {
			delete(b.Sent, key)
		}
	}
}

// Next is when a controller may try a block; ok is false if nothing waits for that block.
func (b *Box) Next(block, controller string, now time.Time) (at time.Time, ok bool) {
	var held time.Time
	for _, item := range b.Waiting {
		if item.To != block {
			continue
		}
		if held = wallclock.Later(plausible(item.Held, now), held); item.Stale(now) {
			continue
		}
		due := now
		if item.By == controller {
			due = plausible(item.Retry, now)
		}
		if !ok || due.Before(at) {
			at, ok = due, true
		}
	}
	return wallclock.Later(held, at), ok
}

// MaxHold bounds the pause that a service may ask for.
const MaxHold = time.Hour

// plausible is t, or now if t has passed or was written while a clock was wrong.
func plausible(t, now time.Time) time.Time {
	if t.Sub(now) > 2*MaxHold {
		return now
	}
	return wallclock.Later(now, t)
}

// Take hands out the oldest item of a block to be sent, and holds the block meanwhile; nil if none may be sent now.
// failed are the keys that have just failed. After one of them comes the newest item: if that is delivered, the fault
// was the message's and must not block the rest.
func (b *Box) Take(block, controller string, now time.Time, failed []string, newest bool) *Item {
	if at, ok := b.Next(block, controller, now); !ok || at.After(now) && (len(failed) == 0 || b.held(block, now)) {
		return nil
	}
	var chosen *Item
	for i := range b.Waiting {
		item := &b.Waiting[i]
		if item.To == block && !item.Stale(now) && !slices.Contains(failed, item.Key()) && (chosen == nil || newest) {
			chosen = item
		}
	}
	if chosen == nil {
		return nil
	}
	chosen.Tries++
	chosen.Held = now.Add(sendingFor)
	return new(*chosen)
}

func (b *Box) held(block string, now time.Time) bool {
	return slices.ContainsFunc(b.Waiting, func(i Item) bool { return i.To == block && i.holds(now) })
}

// Delivered notes that an item has arrived. The others of its block are due at once.
func (b *Box) Delivered(item Item, now time.Time) {
	b.receipt(item.Key(), wallclock.Later(item.Expires, now).Add(KeepFor).Truncate(time.Second))
	for i := range b.Waiting {
		if other := &b.Waiting[i]; other.To == item.To {
			other.By, other.Retry = "", time.Time{}
		}
	}
}

// Failed notes that a controller could not deliver an item. hold is the pause that the service has asked for, or 0.
func (b *Box) Failed(item Item, controller, cause string, hold time.Duration, now time.Time) {
	retry := now.Add(min(max(now.Sub(item.Created)/4, minPause), maxPause))
	for i := range b.Waiting {
		other := &b.Waiting[i]
		if other.To == item.To {
			other.By, other.Retry, other.Error = controller, retry, fmt.Sprintf("%.*s", maxError, cause)
		}
		if other.Key() == item.Key() {
			other.Held, other.Reached = now.Add(min(hold, MaxHold)), item.Reached
		}
	}
}

// Reached reports whether a message was delivered to any block.
func (b *Box) Reached(id string) bool {
	for key := range b.Sent {
		if strings.HasPrefix(key, id+" ") {
			return true
		}
	}
	return false
}
