package cli

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/newsite/siteimport"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks"
)

// unsavedSite is the request for a site that exists only as text.
func unsavedSite(text []byte) (controller.Request, error) {
	file, err := filepath.Abs("imported site.hcl")
	return controller.Request{Files: []string{file}, Unsaved: map[string][]byte{file: text}}, err
}

// loadImported returns the problems of a site that is not written yet.
func (a *app) loadImported(ctx context.Context, text []byte) (problems diag.List) {
	request, err := unsavedSite(text)
	if err == nil {
		_, problems, err = a.controller(networkOptions{}).Read(ctx, request, false)
	}
	if err != nil {
		return diag.Error("Site not loaded", err.Error(), diag.Range{})
	}
	return problems
}

// importPlanner plans a site that is not written yet, over the network of the import, and shows nothing.
func (a *app) importPlanner(o importOptions, net *network) siteimport.Planner {
	return func(ctx context.Context, text []byte, env []string) (*engine.Plan, diag.List, error) {
		request, err := unsavedSite(text)
		if err != nil {
			return nil, nil, err
		}
		c := a.controller(o.network)
		c.View, c.Environ = controller.SilentView(), slices.Concat(c.Environ, env)
		c.Connect = func(context.Context, *runbooks.Document, controller.Request, func(string)) (controller.Network, error) {
			return borrowedNetwork{net}, nil
		}
		plan, err := c.Plan(ctx, request, "", controller.NewInterrupts())
		if invalid := (*controller.ProblemsError)(nil); errors.As(err, &invalid) {
			return nil, invalid.List, nil
		}
		return plan, nil, err
	}
}

// borrowedNetwork leaves closing to the network's owner.
type borrowedNetwork struct{ *network }

func (borrowedNetwork) Close() error { return nil }
