package system

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// guards say when there is nothing to run. They are read before, and again after: what ran and left its guard open has
// failed.
type guards struct {
	Creates string `hcl:"creates,optional" doc:"Nothing is run when this path exists on the host; the run must make it."`
	Removes string `hcl:"removes,optional" doc:"Nothing is run when this path does not exist on the host; the run must remove it."`
	Unless  string `hcl:"unless,optional" doc:"Shell text that changes nothing: nothing is run when it succeeds, and it must succeed after the run."`
	OnlyIf  string `hcl:"only_if,optional" doc:"Shell text that changes nothing: nothing is run unless it succeeds."`
}

func (g guards) validate() error {
	var errs []error
	for name, p := range map[string]string{"creates": g.Creates, "removes": g.Removes} {
		if p != "" && !path.IsAbs(p) {
			errs = append(errs, schema.At(name, errors.New("it must be an absolute path")))
		}
	}
	return errors.Join(errs...)
}

// proving reports whether a guard can tell after the run that it was done.
func (g guards) proving() bool { return g.Creates != "" || g.Removes != "" || g.Unless != "" }

type guard struct {
	name string
	read transport.Command
	// closed says whether a read that succeeded (or failed) means that there is nothing to do.
	closedBy bool
}

func (g guards) list() []guard {
	var all []guard
	if g.Creates != "" {
		all = append(all, guard{"creates", exists(g.Creates), true})
	}
	if g.Removes != "" {
		all = append(all, guard{"removes", exists(g.Removes), false})
	}
	if g.Unless != "" {
		all = append(all, guard{"unless", transport.Command{Script: g.Unless, Abridge: true}, true})
	}
	if g.OnlyIf != "" {
		all = append(all, guard{"only_if", transport.Command{Script: g.OnlyIf, Abridge: true}, false})
	}
	return all
}

func (g guards) reads() []transport.Command {
	var cs []transport.Command
	for _, one := range g.list() {
		cs = append(cs, one.read)
	}
	return cs
}

// permitted leaves out the guards that are shell text if the site's code must not run, and says what is unknown then.
func (g guards) permitted(ctx context.Context, t module.Target) (_ guards, unknown string) {
	var conditions []string
	if g.Unless != "" && sitecode.Skip(ctx, "task "+t.Task()+": the command in unless") {
		conditions = append(conditions, "unless")
		g.Unless = ""
	}
	if g.OnlyIf != "" && sitecode.Skip(ctx, "task "+t.Task()+": the command in only_if") {
		conditions = append(conditions, "only_if")
		g.OnlyIf = ""
	}
	if len(conditions) > 0 {
		unknown = "it may not be due; the plan did not run its " + strings.Join(conditions, " and ")
	}
	return g, unknown
}

// due reports whether there is something to run. A guard that could not be run at all says neither: that is an error,
// unless an earlier task of the plan may mend it, which foretells in predicted.
func (g guards) due(ctx context.Context, t module.Target) (due bool, predicted string, err error) {
	g, predicted = g.permitted(ctx, t)
	results, err := lookAll(ctx, t, g.reads())
	if err != nil {
		return false, "", err
	}
	due = true
	for i, one := range g.list() {
		r := results[i]
		notInstalled := r.Exit == 127 && len(r.Stderr) == 0 && strings.HasPrefix(one.read.Script, "command -v ") // dash's answer
		if r.Exit >= 126 && !notInstalled {
			earlier := forecast.Of(t).On(t.Host().Name)
			if first, found := earlier.First(); found || earlier.Awaits(forecast.Opaque|forecast.Installs|forecast.Files) {
				if predicted = "the guard " + one.name + " cannot be run yet; an earlier task may fix that"; found {
					predicted += ": " + first.String()
				}
				continue
			}
			return false, "", fmt.Errorf("the guard %s could not be run: %w", one.name, r.Err(one.read))
		}
		if (r.Exit == 0) == one.closedBy {
			due = false
		}
	}
	if !due {
		predicted = ""
	}
	return due, predicted, nil
}
