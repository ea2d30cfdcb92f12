package cli

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/pflag"
)

// clustersHelp is the paragraph about --cluster in the help of commands.
const clustersHelp = `--cluster takes names and patterns, such as 'prod-*' or '*,!test'. Without --cluster, a runbook with clusters = [...] runs on
all listed clusters. The clusters are read in parallel and shown in one table. The worst result sets the exit status.`

func clusterFlag(f *pflag.FlagSet, to *controller.ClusterChoice) {
	f.StringSliceVar((*[]string)(to), "cluster", nil, "select only these `CLUSTERS`: names or patterns such as 'prod-*', separated by commas")
}

// across does a command's work for one cluster or for several, as --cluster and the runbook say.
func (a *app) across(
	ctx context.Context, o runOptions, r controller.Request,
	one func(*controller.Controller, controller.Request) error, many func(*controller.Controller, []*controller.Part) error,
) error {
	a.readSecretsOnce()
	c := a.controller(o.network)
	if len(o.split.Clusters) == 0 {
		err := one(c, r)
		if o.split.After, _ = errors.AsType[*controller.SeveralError](err); o.split.After == nil {
			return a.offerRunbooks(err, o)
		}
	}
	parts, err := c.Parts(ctx, r, o.split)
	if o.split.After = nil; err != nil { // its document is large
		return a.offerRunbooks(err, o)
	}
	if o.split.Clusters.One() != "" {
		return one(c, parts[0].Request)
	}
	stop, err := a.oneLab(ctx, &o.network, parts[0].Request)
	if err != nil {
		return err
	}
	defer stop()
	return many(a.controller(o.network), parts)
}

// readSecretsOnce is for a command that may load the site for each of several clusters.
func (a *app) readSecretsOnce() { a.loads = &controller.LoadCache{Time: a.Now()} }

// oneLab starts the temporary lab that all clusters of a command share, if it needs one. r is the request of any of them.
func (a *app) oneLab(ctx context.Context, o *networkOptions, r controller.Request) (stop func(), err error) {
	if _, none := a.labIn(ctx, r.Paths()[0]); !o.lab || none == nil {
		o.running = &foundLab{}
		return func() {}, nil
	}
	if r.SecretsOf = []string{r.Runbook}; !runbooks.IsBuiltIn(r.Runbook) {
		r.Cluster = "" // the lab is fitted to the tasks of all clusters
	}
	c := a.controller(*o)
	doc, problems, err := c.Read(ctx, r, true)
	if err == nil && problems.HasErrors() {
		err = controller.Check(c.View, problems)
	}
	if err != nil {
		return nil, err
	}
	var access *labsite.Access
	if access, stop, err = a.labFor(ctx, doc, *o); stop == nil {
		return func() {}, err
	}
	o.rehearsal = access
	return stop, nil
}
