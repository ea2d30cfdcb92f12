package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// printed is the value that a task shows, without secrets; "" if the task shows none.
func (t *target) printed(args any) string {
	printer, prints := args.(traits.Printer)
	switch {
	case !prints:
		return ""
	case t.Sensitive():
		return secret.Masked
	case t.Secrets() == nil:
		return printer.Printed(func(text string) string { return text })
	}
	return printer.Printed(t.Secrets().Redact)
}

func (r *run) printValue(ctx context.Context, key taskHostItem, text string) {
	if text != "" {
		r.e.tell(ctx, key.step, key.host, event.Note{Text: text, Result: true, Printed: true, Item: key.item})
	}
}

// printPlannedValues shows the values of a plan whose tasks do not run, because it has nothing to do.
func (r *run) printPlannedValues(ctx context.Context, p *Plan) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			r.printValue(ctx, taskHostItem{t.Step, h.Host, h.Item}, h.Printed)
		}
	}
}
