package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Notes on the hosts tell a later run which follow-up tasks (handlers) are pending. This file stores them. A run reads the
// notes of all its hosts, so any connected host can take a note.

// errNoHostConnected says that there is no place for notes, as before machines are switched on.
var errNoHostConnected = errors.New("no host is connected")

// writeNotes writes notes of one task on a host, or else on the first other host that takes them.
func (r *run) writeNotes(ctx context.Context, host string, notes ...followup.Note) (err error) {
	if r.b.scripted { // See series_followups.go.
		return r.b.scriptCall.RecordFollowUpNotes(ctx, notes)
	}
	for _, name := range slices.Compact(append([]string{host}, r.b.hosts...)) {
		connected, failure := r.runIfConnected(ctx, name, followup.Write(notes...))
		if !connected {
			continue
		}
		// Even a failed write may leave a file, which the cleanup at the end of the run has to find.
		r.b.followUps.mu.Lock()
		for _, note := range notes {
			r.b.followUps.tokensByHost[name] = append(r.b.followUps.tokensByHost[name], note.Token)
		}
		r.b.followUps.mu.Unlock()
		if failure == nil {
			return nil
		}
		err = cmp.Or(err, failure)
	}
	return cmp.Or(err, errNoHostConnected)
}

// runIfConnected runs a command on a host without invalidating the prefetched reads. connected is false if the host is not
// connected.
func (r *run) runIfConnected(ctx context.Context, host string, c command) (connected bool, err error) {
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
