package finding

import (
	"context"
	"slices"
	"sync"
)

// Devices collects what declared guests have beyond their tasks, where that is no finding.
type Devices struct {
	// OfAllGuests includes the guests whose tasks do not ask for a report.
	OfAllGuests bool

	mu  sync.Mutex
	all []string
}

type devicesKey struct{}

// WithDevices returns a context whose plans add to d.
func WithDevices(ctx context.Context, d *Devices) context.Context {
	return context.WithValue(ctx, devicesKey{}, d)
}

// DevicesOf is nil if nobody asks for them.
func DevicesOf(ctx context.Context) *Devices {
	d, _ := ctx.Value(devicesKey{}).(*Devices)
	return d
}

// Add notes a statement.
func (d *Devices) Add(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, text)
}

// List has each statement once, sorted.
func (d *Devices) List() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(d.all)))
}
