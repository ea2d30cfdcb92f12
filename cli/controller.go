package cli

import (
	"cmp"
	"context"
	"os"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/runbooks"
)

// controller makes the controller of this command.
func (a *app) controller(o networkOptions) *controller.Controller {
	v := &view{app: a}
	c := &controller.Controller{
		StateDir: a.stateDir, Modules: a.Modules, Secrets: &a.secrets, Environ: a.Environ, Home: a.Home, Version: buildInfo().Version, Release: buildInfo().Release,
		Owner: a.owner(), Flags: a.stateFlag(), IsLabRunning: a.labRuns, View: v, Now: a.Now, Clock: o.clock, InTest: a.practice != nil,
		Send: a.Send, LoadCache: a.loads, Labs: a.labIDs, ShowResume: v.showResume, PollPause: a.PollPause, OnApproval: a.OnApproval,
	}
	c.Connect = func(ctx context.Context, doc *runbooks.Document, r controller.Request, warn func(string)) (controller.Network, error) {
		o := o
		o.lab, o.cluster = r.Lab, r.Cluster
		o.scripted, o.runbook = r.Scripted, r.Runbook
		if r.Saved != nil && r.Saved.Checkout != nil && r.Lab {
			a.plannedIn = r.Saved.Checkout.Root
		}
		if o.rehearsal == nil && len(r.Unsaved) == 0 { // otherwise the files may be temporary
			a.scope.recordSite(c.CommandFlags(r), r.Cluster, len(doc.Site.Clusters))
			a.scope.recordWholeSite(c.WholeSiteFlags(ctx, r))
		}
		net, err := a.network(ctx, doc, o, warn)
		if err != nil {
			return nil, err
		}
		return net, nil
	}
	if a.practice != nil && o.rehearsal == nil {
		c.Clock, c.Jobs.Sleep = a.practice.Clock, a.practice.Clock.Sleep
	}
	if a.global.json {
		c.WarnAlways = a.warn
	}
	if a.Boot != nil && a.practice == nil {
		c.Boot = nextBoot{a, o}
	}
	c.Supervised = a.command == "serve" && a.underSystemd()
	if a.InTerminal {
		c.AskSecret, c.ExpectKeyLogins = a.askSecret, a.logins.ExpectKeys
		if !a.global.json {
			c.Prompter = prompter{a, a.ask}
		}
	}
	return c
}

func (a *app) store() (*journal.Store, error) { return a.controller(networkOptions{}).Store() }

// owner names this machine and its user to those whom a lock keeps out.
func (a *app) owner() string {
	name, err := os.Hostname()
	if err != nil {
		name = "unknown"
	}
	name = cmp.Or(a.Hostname, name)
	user := a.person()
	if user == "" {
		return name
	}
	return user + "@" + name
}
