package controller

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
)

// The values for the last parameter of Load and Read. Reading a secret may run a program or prompt the user.
const (
	WithSecrets    = true
	WithoutSecrets = false
)

// Load reads and checks a site, and shows its problems. Secrets are read only when they are going to be used.
func (c *Controller) Load(ctx context.Context, r Request, secrets bool) (*runbooks.Document, error) {
	doc, problems, err := c.Read(ctx, r, secrets)
	if err != nil {
		return nil, err
	}
	if err := c.showProblems(problems); err != nil {
		return nil, err
	}
	return doc, nil
}

// loadWithoutWarnings is Load for a command that shows the site's warnings at another load, or does not need them.
func (c *Controller) loadWithoutWarnings(ctx context.Context, r Request, secrets bool) (*runbooks.Document, error) {
	doc, problems, err := c.Read(ctx, r, secrets)
	if problems.HasErrors() {
		return nil, c.showProblems(problems)
	}
	return doc, err
}

// showProblems shows problems, and fails if one of them is an error.
func (c *Controller) showProblems(problems diag.List) error { return Check(c.View, problems) }

// Check shows problems, and returns a *ProblemsError if one of them is an error.
func Check(v View, problems diag.List) error {
	if len(problems) == 0 {
		return nil
	}
	if err := v.Problems(problems); err != nil || !problems.HasErrors() {
		return err
	}
	return &ProblemsError{problems}
}

// Read is Load for callers that show problems themselves. The site's secrets become known to the redactor.
func (c *Controller) Read(ctx context.Context, r Request, secrets bool) (*runbooks.Document, diag.List, error) {
	opts := runbooks.Options{
		VarFiles: r.VarFiles, Runbook: r.Runbook, Cluster: r.Cluster, Unsaved: r.Unsaved, ResolveSecrets: secrets, SecretsOf: r.SecretsOf, Scripted: scripts.Scripted, Facts: pve.FactsType(),
		Environ: c.Environ, Home: c.Home, Modules: c.Modules, Version: c.Release, Prompt: c.AskSecret, Redactor: c.Secrets,
		CommandLine: !r.ArgumentsInFile && r.Schedule == "", CheckUnused: r.CheckUnused, OptionalNotify: r.optionalNotify || r.isWayBack(),
		WithoutGates: r.withoutGates, Compile: scripts.CompileRunbook, InLibrary: scripts.InLibrary,
		TaggedGuests: r.guests, Kept: r.keptSecrets, Now: func() time.Time { return c.timestampOf(r) },
	}
	if r.Lab {
		opts.Environ = WithLabProxy(c.Environ)
	}
	if c.LoadCache != nil {
		opts.Kept = &c.LoadCache.secrets
	}
	for _, text := range r.Vars {
		v, err := runbooks.ParseAssignment(text)
		if err != nil {
			return nil, nil, Invalid("--var: %w", err)
		}
		opts.Vars = append(opts.Vars, v)
	}
	for _, text := range r.Arguments {
		v, err := runbooks.ParseAssignment(text)
		if err != nil {
			return nil, nil, Invalid("--arg: %w", err)
		}
		v.Recorded = slices.Contains(r.recordedArguments, text)
		opts.Arguments = append(opts.Arguments, v)
	}
	doc, problems := c.fromFiles(ctx, r.Paths(), opts)
	if ctx.Err() != nil && problems.HasErrors() { // they may only follow from the interrupt
		return nil, nil, context.Cause(ctx)
	}
	if c.Secrets != nil && secrets {
		c.Secrets.Public(publicNames(doc)...)
	}
	return doc, problems, nil
}

func (c *Controller) fromFiles(
	ctx context.Context, paths []string, o runbooks.Options,
) (*runbooks.Document, diag.List) {
	if c.sharedLoader != nil {
		return c.sharedLoader(paths, o)
	}
	return runbooks.Load(ctx, paths, o)
}
