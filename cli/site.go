package cli

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/pflag"
)

// siteOptions say which files make the site, and the values of its variables.
type siteOptions struct {
	paths    []string
	vars     []string
	varFiles []string
	// secretsOf are the runbooks whose secrets are needed; nil means all.
	secretsOf []string
}

func (o *siteOptions) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.vars, "var", nil, "set a variable: `NAME=VALUE`; can be repeated")
	f.StringArrayVar(&o.varFiles, "var-file", nil, "read variables from this `FILE`; can be repeated")
}

// loadForLab reads the secrets too if that is possible: the lab's users have the passwords that the site knows. A lab
// of which nothing needs them starts without.
func (a *app) loadForLab(ctx context.Context, o siteOptions) (*runbooks.Document, error) {
	doc, problems, err := a.read(ctx, o, true)
	if err != nil {
		return nil, err
	}
	if problems.HasErrors() {
		return a.load(ctx, o, false)
	}
	return doc, nil
}

// request is the site of the command line: its paths, then those of -i.
func (o siteOptions) request(a *app) controller.Request {
	return controller.Request{Files: slices.Concat(o.paths, a.global.inventory), Vars: o.vars, VarFiles: o.varFiles, SecretsOf: o.secretsOf}
}

func (o siteOptions) files(a *app) []string { return o.request(a).Paths() }

func (a *app) load(ctx context.Context, o siteOptions, secrets bool) (*runbooks.Document, error) {
	return a.controller(networkOptions{}).Load(ctx, o.request(a), secrets)
}

func (a *app) read(ctx context.Context, o siteOptions, secrets bool) (*runbooks.Document, diag.List, error) {
	return a.controller(networkOptions{}).Read(ctx, o.request(a), secrets)
}
