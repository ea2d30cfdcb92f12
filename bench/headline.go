package main

import (
	"context"
	"net/netip"
	"slices"
)

const headlineRow = "headline"

// longRounds bounds the rounds of what takes several seconds each time.
const longRounds = 3

// headline measures many tasks, large output and the start of the program, with only the clients that their targets name.
func (r *report) headline(ctx context.Context, dir string) error {
	w := twenty(100)
	f, err := newFarm(ctx, dir, netip.MustParseAddr("127.77.0.2"), w.hosts)
	if err != nil {
		return err
	}
	defer f.stop()
	if err := f.ready(ctx); err != nil {
		return err
	}
	wanted := func(c way) bool { return slices.Contains([]string{"bare shell", "pxrun", "baseline"}, c.name) }
	if err := r.compare(ctx, f, w, w.key(), wanted); err != nil {
		return err
	}
	if err := r.output(ctx, f); err != nil {
		return err
	}
	return r.startUp(ctx)
}
