package controller

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// WarningView returns a View that passes warnings to warn, and shows nothing else.
func WarningView(warn func(text string)) View { return warner{warn} }

// SilentView returns a View that shows nothing.
func SilentView() View { return warner{func(string) {}} }

type warner struct{ warn func(text string) }

func (v warner) Report(*journal.Run) event.Sink { return v }
func (warner) Suspend(f func() error) error     { return f() }
func (warner) Plan(*engine.Plan) error          { return nil }
func (warner) Problems(diag.List) error         { return nil }
func (warner) Info(string)                      {}
func (v warner) Warn(text string)               { v.warn(text) }
func (warner) Close() error                     { return nil }

func (v warner) Handle(_ context.Context, e event.Event) error {
	if w, ok := e.Body.(event.Warning); ok {
		v.warn(strings.TrimPrefix(e.Host+": "+w.Text, ": "))
	}
	return nil
}
