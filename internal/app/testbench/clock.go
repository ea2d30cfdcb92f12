package testbench

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/labsite"
)

// clock is the time of the runs of a test. Their scripts see the same time of day as the nodes.
func (l *testLab) clock(p *pace) engine.Clock {
	simulated := labsite.Clock(l.made, l.bench.runner.Now)
	return engine.Clock{Now: func() time.Time { return simulated.Now().Add(l.made.Skipped()) }, Sleep: p.sleep, Wall: l.made.TimeOfDay}
}

// advance lets time pass for the test, for the nodes and for the scripts of later runs.
func (l *testLab) advance(ctx context.Context, d time.Duration) error {
	end := l.made.TimeOfDay().Add(d)
	if err := l.kept.Clock.Sleep(ctx, d); err != nil {
		return err
	}
	l.made.AdvanceTo(end)
	return nil
}
