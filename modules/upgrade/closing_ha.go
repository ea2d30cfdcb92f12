package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file is the part of the closing step for the guests under HA, which only the HA manager starts.

// haStepLimit bounds the wait until the HA manager has obeyed a request.
const haStepLimit = 2 * time.Minute

// startByHA waits until HA has started a guest. If HA has given up, it resets the resource once, on the guest's refuge if it has one.
func (s starter) startByHA(ctx context.Context, v verdict.Verdict) (a attempt) {
	g := v.Guest
	if s.hurried && !v.HAGaveUp() {
		return a
	}
	defer moves.NewHAStarts(s.actor, g).Watch(ctx, s.t)()
	if v.OwnLock && s.refuseStart(ctx, v) == nil {
		if a.err = unlock(ctx, s.t, g, ""); a.err != nil {
			return a
		}
	}
	if g.Managed.State == "started" {
		if g, a.err = s.awaitHAStart(ctx, g); g.Managed.Service.State != "error" || g.Managed.State != "started" {
			return a
		}
	}
	if g.Lock != "migrate" || v.OwnLock {
		g.Lock = ""
	}
	v.Guest = g
	if a.err = s.refuseStart(ctx, v); a.err != nil {
		return a
	}
	refuge := s.refuge(v)
	if refuge != "" && v.Cause != asfound.Pxrun {
		a.left, a.failure = g.Node, errors.New(v.Saw())
	}
	if a.err = s.resetHA(ctx, g, refuge); a.err == nil {
		_, a.err = s.awaitHAStart(ctx, g)
	}
	return a
}

// resetHA ends the state "error", which only the state "disabled" does. It moves the guest to a node, unless that is "".
func (s starter) resetHA(ctx context.Context, g guest.Guest, node string) error {
	editFound(ctx, s.t, s.Now, func(r *asfound.Record) { // The next attempt must not take the request for a person's.
		entry := r.Guests[g.ID]
		entry.Disabled = true
		r.Guests[g.ID] = entry
	})
	request := func(restsOn string, limit time.Duration, words ...string) error {
		if err := runOn(ctx, s.t, s.actor, "reset "+g.String()+" in HA", transport.Command{
			Script: haManagerScript + `ha_manager "$@"`, Argv: words, Mutates: true, Timeout: 3 * time.Minute,
		}); err != nil {
			return err
		}
		_, err := s.awaitGuest(ctx, g, "rests on "+restsOn, limit, func(now guest.Guest, _ bool) bool {
			return now.Managed.Service.State == "stopped" && now.Node == restsOn
		})
		return err
	}
	err := request(g.Node, haStepLimit, "set", g.SID(), "--state", "disabled")
	mayMove := err == nil && node != "" && moves.RemoveUIDFor(ctx, s.t, s.Site, g, node) == nil
	if mayMove && request(node, 5*haStepLimit, "migrate", g.SID(), node) == nil { // Otherwise it starts where it is.
		s.t.Record(g.Node, module.Moved{Guest: g.String(), From: g.Node, To: node, Way: "ha", Why: "put back"})
		g.Node = node
	}
	if failed := (moves.Start{Guest: g, Command: g.HAStartCommand(s.start)}).Run(ctx, s.t); failed != nil {
		return failed
	}
	editFound(ctx, s.t, s.Now, func(r *asfound.Record) {
		entry := r.Guests[g.ID]
		entry.Disabled = false
		r.Guests[g.ID] = entry
	})
	return nil
}

func (s starter) awaitHAStart(ctx context.Context, g guest.Guest) (guest.Guest, error) {
	return s.awaitGuest(ctx, g, "runs", s.awaitHA, func(now guest.Guest, runs bool) bool {
		return runs || now.Managed.State != "started" || now.Managed.Service.State == "error"
	})
}

// awaitGuest polls one guest, and returns its last known state.
func (s starter) awaitGuest(ctx context.Context, g guest.Guest, state string, limit time.Duration, reached func(now guest.Guest, runs bool) bool) (guest.Guest, error) {
	err := s.t.WaitFor(ctx, module.Condition{Name: g.String() + " " + state, Timeout: limit, Every: 5 * time.Second, Check: func(ctx context.Context) error {
		w := readGuests(ctx, s.t, []int{g.ID}, false)
		now, exists := w.Guest(g.ID)
		if exists {
			g = now
		}
		if runs, _ := w.Runs(now); w.Members != nil && (!exists || reached(now, runs)) {
			return nil
		}
		return fmt.Errorf("the HA manager has %s in the state %s on %s (check: ha-manager status)", g, g.Managed.Service.State, g.Node)
	}})
	return g, err
}
