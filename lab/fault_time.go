package lab

import (
	"context"
	"fmt"
	"time"
)

// now is the true time of day in the lab, as its time servers tell it.
func (l *Lab) now() time.Time {
	return time.Now().Add(time.Duration(l.skipped.Load() + l.advanced.Load()))
}

// TimeOfDay is what the machines' clocks show, without their skew.
func (l *Lab) TimeOfDay() time.Time { return l.now() }

// Skipped is the time that faults have jumped over without simulating it.
func (l *Lab) Skipped() time.Duration { return time.Duration(l.skipped.Load()) }

// AdvanceTo sets the time of day forward after simulated time has passed. It never sets it back.
func (l *Lab) AdvanceTo(t time.Time) {
	for {
		old := l.advanced.Load()
		if l.advanced.CompareAndSwap(old, old+int64(max(0, t.Sub(l.now())))) {
			return
		}
	}
}

func skipTime(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	d, err := time.ParseDuration(f.Value)
	if err != nil || d <= 0 {
		return nil, fmt.Errorf("%q is not a positive duration such as 90s", f.Value)
	}
	l.skipped.Add(int64(d))
	return func() error { return nil }, nil // uptimes never go back
}
