package webhook

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// State is what has become of a delivery.
type State string

// The states of a delivery. All but the first two are outcomes.
const (
	Pending    State = "pending"
	Starting   State = "starting"
	Superseded State = "superseded"
	Unchanged  State = "unchanged"
	Planned    State = "planned"
	Held       State = "held"
	Started    State = "started"
	Failed     State = "failed"
)

// Delivery is one commit that was reported for a site.
type Delivery struct {
	Commit   string    `json:"commit"`
	Received time.Time `json:"received"`
	State    State     `json:"state" doc:"The state of the delivery: pending, starting, superseded, unchanged, planned, held, started or failed."`
	Reason   string    `json:"reason,omitempty"`
	Plan     string    `json:"plan,omitempty"`
	Run      string    `json:"run,omitempty"`
	Settled  bool      `json:"settled" doc:"If true, sending the webhook again for the same commit has no effect."`
}

// author is the name on the delivery's plan and run.
func (d Delivery) author() string { return fmt.Sprintf("webhook %.12s", d.Commit) }

func (d Delivery) failed(err error) Delivery {
	d.State, d.Reason = Failed, err.Error()
	return d
}

func (d Delivery) superseded(head string) Delivery {
	d.State, d.Reason = Superseded, fmt.Sprintf("the branch has moved on to %.12s", head)
	return d
}

func (d Delivery) settled(state State, reason string) Delivery {
	d.State, d.Reason, d.Settled = state, reason, true
	return d
}

const maxDeliveries = 100

// history is the deliveries of one site, newest first. It is kept in a file, so a restart forgets neither a push nor that it was applied.
type history struct {
	file string

	mu  sync.Mutex
	all []Delivery // replaced, never modified
}

func openHistory(file string) (*history, error) {
	h := &history{file: file, all: []Delivery{}}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return h, os.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err == nil {
		err = json.Unmarshal(text, &h.all)
	}
	if err != nil {
		return nil, fmt.Errorf("read the deliveries in %s: %w", file, err)
	}
	for i := range h.all {
		if d := &h.all[i]; d.State == Starting {
			d.State, d.Reason = Failed, "the server stopped while the run was starting; the list of runs shows whether the run started"
		}
	}
	return h, nil
}

func (h *history) list() []Delivery {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.all
}

func (h *history) pending() []Delivery {
	return slices.DeleteFunc(slices.Clone(h.list()), func(d Delivery) bool { return d.State != Pending })
}

// add queues a commit unless it is pending or settled.
func (h *history) add(commit string, now time.Time) (added bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := []Delivery{{Commit: commit, Received: now, State: Pending}}
	for _, d := range h.all {
		if d.Commit != commit {
			all = append(all, d)
		} else if d.Settled || d.State == Pending {
			return false, nil
		}
	}
	if all = pruned(all); len(all) > maxDeliveries {
		return false, fmt.Errorf("%w: too many pushes are pending; resend this webhook later", fleet.ErrBusy)
	}
	if err := h.save(all); err != nil {
		return false, err
	}
	h.all = all
	return true, nil
}

// pruned drops the oldest outcomes. The newest settled one stays, or replays of older pushes could make it run again.
func pruned(all []Delivery) []Delivery {
	settled := slices.IndexFunc(all, func(d Delivery) bool { return d.Settled })
	for i := len(all) - 1; i >= 0 && len(all) > maxDeliveries; i-- {
		if i != settled && all[i].State != Pending {
			all = slices.Delete(all, i, i+1)
		}
	}
	return all
}

// update replaces a delivery, in memory even if it cannot be saved.
func (h *history) update(d Delivery) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.all, func(old Delivery) bool { return old.Commit == d.Commit })
	if i < 0 || h.all[i] == d {
		return nil
	}
	h.all = slices.Clone(h.all)
	h.all[i] = d
	return h.save(h.all)
}

func (h *history) save(all []Delivery) error {
	text, err := json.Marshal(all)
	if err == nil {
		err = safefile.WriteFile(h.file, text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the delivery: %w", err)
	}
	return nil
}
