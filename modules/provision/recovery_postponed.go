package provision

import (
	"context"
	"errors"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// A recovery ends with one edit of each guest's config, which removes the mark and restores onboot. A backup can lock
// the config for hours. The edit is then postponed until all guests have had their turn, so that it delays no start.
// If the run ends before that, the mark remains, and the next run makes the edit.

var errEditLocked = errors.New("cannot edit the config")

type applyFunc = func(context.Context, module.Target) error

// postponedEdits holds the postponed edits of one task.
type postponedEdits struct {
	mu        sync.Mutex
	remaining int // the number of guests whose change has not ended
	edits     []module.Change
}

func (p *postponedEdits) postpone(edit module.Change) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.edits = append(p.edits, edit)
}

// after extends the change of a guest, so that the last change to end also makes the postponed edits.
func (p *postponedEdits) after(apply applyFunc) applyFunc {
	return func(ctx context.Context, t module.Target) error {
		err := apply(ctx, t)
		for _, edit := range p.endChange() {
			err = errors.Join(err, edit.Apply(ctx, t))
		}
		return err
	}
}

// endChange counts a change as ended, and returns the edits that are now due.
func (p *postponedEdits) endChange() []module.Change {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remaining--
	if p.remaining != 0 {
		return nil
	}
	return p.edits
}

// retryWhileLocked returns an action that repeats an edit for as long as it fails with errEditLocked.
func retryWhileLocked(g guest.Guest, edit applyFunc) applyFunc {
	return func(ctx context.Context, t module.Target) error {
		check := func(ctx context.Context) error {
			err := edit(ctx, t)
			if err != nil && !errors.Is(err, errEditLocked) {
				return module.Fatal(err)
			}
			return err
		}
		return t.WaitFor(ctx, module.Condition{
			Name: g.String() + " is unlocked", Timeout: gueststart.LockTimeout, Every: gueststart.RetryEvery, Check: check,
		})
	}
}
