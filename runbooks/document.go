package runbooks

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// Document is what a set of files says.
type Document struct {
	// Site is the inventory.
	Site *inventory.Site
	// Files are the sources by name, for excerpts in diagnostics.
	Files map[string]*hcl.File
	// Names are the files in the order in which they were read.
	Names []string
	// Variables are in the files' order.
	Variables []*Variable
	// Secrets are the values that must never be shown: secrets that were read, and what is in
	// sensitive variables and was given to sensitive().
	Secrets []secret.String
	// Runbooks describe the runbooks in the files' order; Runbook gives one.
	Runbooks  []RunbookInfo
	Schedules []Schedule
	Notifies  []Notify
	// Acceptances are the accept blocks, including those that have expired.
	Acceptances []checks.Acceptance
	// Waves are in the files' order.
	Waves []schedule.Wave
	// ModuleDecls are the modules that the files declare, Modules all that tasks can be.
	ModuleDecls []ModuleDecl
	Modules     module.Registry
	// Libraries are those of the library blocks. LibraryRunbooks have the names, descriptions and arguments of their runbooks.
	// Such a runbook is among Runbooks only if it is Options.Runbook.
	Libraries       library.Set
	LibraryRunbooks []RunbookInfo

	built           []*engine.Runbook
	further         map[string][]*engine.Runbook // see Builds
	reads           map[string][32]byte
	inputs          map[string][32]byte // see Inputs
	base            string              // the folder that relative paths start at
	defaults        siteDefaults
	clusterDefaults map[string]siteDefaults
	pending         pendingGroups
	// secretText are the secrets that were read, by name.
	secretText map[string]secret.String
	late       func(ctx context.Context, name string) (secret.String, error) // reads one that the files declare
	buildLater func(path, cluster string, build func(*builder)) diag.List
	seen       *filesSeen
	around     surroundings
	texts      *sync.Map                   // see hashOfTexts
	libraryOf  map[string]*library.Library // by HCL file
}

// RunbookInfo describes a runbook for lists.
type RunbookInfo struct {
	Name, Description string
	// Cluster is the name of its cluster, or "".
	Cluster string
	// Clusters are set for a runbook that runs on each of several. It is built for Options.Cluster, or else for the
	// first.
	Clusters []string
	// InWaves says that it installs updates, and that the site has waves for that.
	InWaves bool
	// Tasks are the names of its tasks in order, Tags all tags that they bear.
	Tasks, Tags []string
	// Uses are the runbooks that it has as tasks.
	Uses []string
	// Arguments are what it may be told. BuiltIn ones come with pxrun.
	Arguments []Argument
	BuiltIn   bool
	// Drift says whether pxrun drift compares it without being given its name; nil leaves that to its tasks.
	Drift *bool

	script *Script
	hosts  []string // those of its argument "hosts" that are known before the run; nil without that argument
	known  bool     // its arguments were given, as far as they were
	Range  diag.Range
}

// HostsOf returns the hosts that a runbook declares: its "hosts", or else the nodes of its cluster.
func (d *Document) HostsOf(rb *engine.Runbook) []string {
	if hosts := d.infoOf(rb.Name).hosts; hosts != nil || rb.Cluster == nil {
		return hosts
	}
	return rb.Cluster.Nodes
}

func (l *loader) document() *Document {
	return &Document{
		Site: l.site, Files: l.src.files, Names: l.src.names(), Variables: l.variables, Secrets: l.hidden.list(),
		Acceptances: l.accepted,
		Runbooks:    l.infos, Schedules: l.schedules, Notifies: l.notifies, ModuleDecls: l.modules, Modules: l.tasks, built: l.runbooks,
		defaults: l.defaults, clusterDefaults: l.clusterDefaults, pending: l.pending,
		reads: l.around.seen.snapshot(), inputs: l.around.inputs.snapshot(), secretText: l.secretText, base: l.src.base, late: l.secretByName(),
		Waves: l.waves, further: l.further, buildLater: l.buildLater, seen: l.around.seen, around: l.around, texts: l.texts,
		Libraries: l.libraries.all, LibraryRunbooks: l.libraryInfos, libraryOf: l.libraries.byFile,
	}
}

// KnownArguments are those of a task's arguments that need no run; the others are zero. They are not checked: a plan
// uses Task.Args. A task that no files declare has nil.
func (d *Document) KnownArguments(t *engine.Task, s engine.Scope) any {
	if t.KnownArgs == nil {
		return nil
	}
	return t.KnownArgs(s)
}

func (a *arguments) known(s engine.Scope) any {
	v, _, _ := a.read(s)
	args := a.module.NewArgs()
	a.decodeInto(v, args)
	return args
}

// RunbookNames lists the runbooks in the files' order.
func (d *Document) RunbookNames() []string {
	return valuesOf(d.Runbooks, func(r RunbookInfo) string { return r.Name })
}

// SiteRunbook is the name of the runbook that a command takes from several when it is given none.
const SiteRunbook = "site"

// DefaultRunbook is SiteRunbook, or else the first runbook of the files; "" if they hold none.
func (d *Document) DefaultRunbook() string {
	if slices.Contains(d.RunbookNames(), SiteRunbook) {
		return SiteRunbook
	}
	if len(d.Runbooks) == 0 {
		return ""
	}
	return d.Runbooks[0].Name
}

// Builds are the runbooks that are ready to run. Unless a cluster was chosen, one of several clusters comes once for each.
func (d *Document) Builds() (all []*engine.Runbook) {
	for _, name := range d.RunbookNames() {
		if rb, problems := d.Runbook(name); !problems.HasErrors() {
			all = append(append(all, rb), d.further[name]...)
		}
	}
	return all
}

// Runbook returns the runbook of a name, ready to run.
func (d *Document) Runbook(name string) (*engine.Runbook, diag.List) {
	i := slices.IndexFunc(d.built, func(rb *engine.Runbook) bool { return rb.Name == name })
	if i < 0 {
		shared := valuesOf(d.LibraryRunbooks, func(r RunbookInfo) string { return r.Name })
		return nil, diag.Error(diag.Unknown("runbook"), fmt.Sprintf("There is no runbook %q.%s", name,
			suggestion(name, slices.Concat(d.RunbookNames(), shared, stockNames()))), diag.Range{})
	}
	info := lists.First(d.Runbooks, func(r RunbookInfo) bool { return r.Name == name })
	for _, a := range info.Arguments {
		if a.Default == cty.NilVal && !info.known {
			return nil, diag.Error("Missing argument", fmt.Sprintf(
				"%s Specify the runbook by name, and set the argument with --arg %s=…",
				missingArgument(name, a.Name, a.Description), a.Name), info.Range)
		}
	}
	return d.built[i], nil
}
