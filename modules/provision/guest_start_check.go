package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// CheckStart returns module.Refusals if a guest could not start on its node with the given options, such as those of a snapshot.
// The caller sets Gate and Override.
func CheckStart(ctx context.Context, t module.Target, id int, options map[string]string) error {
	if t.Situation().Rehearsal { // a snapshot of a cluster has no images, snippets or folders
		return nil
	}
	w, err := readGuests(ctx, t, id)
	if err != nil {
		return err
	}
	g, there := w.Guest(id)
	if !there {
		return fmt.Errorf("guest %d: %w", id, guest.ErrNoGuest)
	}
	own := guest.ParseDetail(g, w.texts[id]).Options
	delete(own, "cipassword") // callers do not read it
	asItIs := maps.Equal(own, options)
	if !asItIs {
		w.texts[id] = configText(options)
	}
	e, done := earlierOf(t)
	defer done()
	l := &lifecycle{Life: Life{ID: id}, kind: g.Kind, name: g.Name}
	p := &planning{lifecycle: l, guests: w, ctx: ctx, t: t, earlier: e}
	if err := p.admitStart(g); err != nil || !asItIs {
		return err
	}
	if _, now := p.nodeOf(g); !now.Running() {
		return nil // to build a stopped VM's command, Proxmox VE activates its volumes and leaves them active
	}
	err = p.admitCommand(g)
	if refusal, ok := errors.AsType[*module.Refusal](err); ok {
		return module.Refusals{refusal}
	}
	return err
}

// configText writes the options that matter to a start as a guest's file has them.
func configText(options map[string]string) string {
	var text strings.Builder
	for key, lines := range options {
		if key == "description" {
			continue
		}
		for line := range strings.SplitSeq(lines, "\n") {
			fmt.Fprintf(&text, "%s: %s\n", key, line)
		}
	}
	return text.String()
}
