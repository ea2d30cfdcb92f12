package fleet

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// view is a controller.View and an event.Sink that keeps only warnings. Everything else comes back as a result.
type view struct{ warn func(text string) }

func (v view) Report(*journal.Run) event.Sink { return v }
func (view) Suspend(f func() error) error     { return f() }
func (view) Plan(*engine.Plan) error          { return nil }
func (view) Problems(diag.List) error         { return nil }
func (view) Info(string)                      {}
func (v view) Warn(text string)               { v.warn(text) }
func (view) Close() error                     { return nil }

func (v view) Handle(_ context.Context, e event.Event) error {
	if w, ok := e.Body.(event.Warning); ok {
		v.warn(strings.TrimPrefix(e.Host+": "+w.Text, ": "))
	}
	return nil
}
