package runbooks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// Load reads files and folders as one document and checks all of it. Problems come sorted; when there are errors among
// them the document is still returned, for its Files, but nothing of it should be run. The context bounds the commands
// that secrets are read with, and slow evaluations, also those of a later run.
func Load(ctx context.Context, paths []string, o Options) (*Document, diag.List) {
	l := newLoader(ctx, o, readSources(ctx, paths, o.BaseDir, o.Unsaved))
	defer l.src.budget.Loaded()
	l.load(func() {
		for _, name := range l.wanted() {
			l.buildRunbook(name)
		}
	})
	if why := l.src.budget.Stopped(); why != nil { // other problems may only follow from it
		l.diags = slices.Concat(l.src.diags, why)
	}
	return l.document(), l.shown()
}

// believable leaves out what may only follow from a syntax error: everything else in that file, which was not
// understood, and names that other files use and that may stand in the part that was lost.
func (l *loader) believable() diag.List {
	if len(l.src.broken) == 0 {
		return l.diags
	}
	syntax := len(l.src.diags)
	return slices.Concat(l.diags[:syntax], slices.DeleteFunc(l.diags[syntax:], func(d *hcl.Diagnostic) bool {
		return d.Subject == nil || l.src.broken[d.Subject.Filename] || diag.IsUndeclared(d)
	}))
}

// maxProblems is how many are shown at once. More are never read: they come from a file that is something else.
const maxProblems = 100

// maxErrors is where the loader stops checking. Each misspelt name is compared with all declared names, so the time
// would grow with the square of the site's size.
const maxErrors = 10 * maxProblems

func (l *loader) hasTooManyErrors() bool { return l.errors >= maxErrors }

func countErrors(diags diag.List) (n int) {
	for _, d := range diags {
		if d.Severity == hcl.DiagError {
			n++
		}
	}
	return n
}

// shown is the part of the loader's problems that is displayed.
func (l *loader) shown() diag.List {
	diags := shown(diag.Sort(l.believable()))
	if l.hasTooManyErrors() {
		detail := fmt.Sprintf("pxrun stopped checking after %d errors. Correct the errors above, then check the site again.", maxErrors)
		diags = append(diags, diag.Error("Too many errors", detail, diag.Range{})...)
	}
	return diags
}

func shown(diags diag.List) diag.List {
	if len(diags) <= maxProblems {
		return diags
	}
	more := fmt.Sprintf("There are %d more problems, which are not shown.", len(diags)-maxProblems)
	severity := diag.Warning
	if diags[maxProblems:].HasErrors() {
		severity = diag.Error
	}
	return append(diags[:maxProblems:maxProblems], severity("More problems not shown", more, diag.Range{})...)
}

// loader is the work of one Load.
type loader struct {
	ctx    context.Context //nolint:containedctx // lives as long as the call that it belongs to
	opts   Options
	around surroundings
	src    *sources
	diags  diag.List
	errors int // how many of diags are errors

	decls           *declarations
	skeleton        *skeleton
	settings        []*hcl.BodyContent
	variables       []*Variable
	variableBy      map[string]*Variable
	secretBy        map[string]*secretDecl
	optional        bool                 // secrets that are asked for now need not be there
	forMessages     bool                 // likewise, and they may be empty; but a passphrase is still asked for
	unread          map[string]diag.List // why such secrets were not read, by name
	hidden          *hiddenTexts
	defaults        siteDefaults
	clusterDefaults map[string]siteDefaults
	secretText      map[string]secret.String // those that were read, by name
	evaluation      evaluator
	functionsIn     map[string]map[string]function.Function
	clusterSSH      map[string]inventory.SSH
	stock           map[string]*hcl.Block // built-in runbooks that were asked for

	libraries     libraries
	libraryLocals map[*library.Library]cty.Value
	libraryInfos  []RunbookInfo

	argumentsOf map[*engine.Task]*arguments

	bareSite  *inventory.Site            // see namesOnly
	selves    *sync.Map                  // see environment.objects
	texts     *sync.Map                  // see Document.hashOfTexts
	taskCount int                        // see maxExpandedTasks
	usedOnce  map[*hcl.Block]int         // with the number of their tasks
	many      map[*hcl.Block][]string    // see manyOf
	seenFrom  map[*clusterDecl]cty.Value // see clustersSeenFrom
	scripts   map[*hcl.Block]scriptFile
	afterLoad *sync.Mutex // held by whoever asks the loader again

	site      *inventory.Site
	values    map[string]cty.Value // of the runbooks' expressions
	modules   []ModuleDecl
	tasks     module.Registry // what tasks can be: opts.Modules and those that the files declare
	runbooks  []*engine.Runbook
	infos     []RunbookInfo
	waves     []schedule.Wave
	further   map[string][]*engine.Runbook // the builds of a runbook for its other clusters
	schedules []Schedule
	notifies  []Notify
	accepted  []checks.Acceptance

	pending     pendingGroups
	placedHooks map[*engine.Rolling][]placedHook
	usedAsTask  map[string]bool // the runbooks and modules that the tasks of other runbooks name
}

func newLoader(ctx context.Context, o Options, src *sources) *loader {
	hidden := &hiddenTexts{redactor: o.Redactor}
	l := &loader{
		ctx: ctx, opts: o, src: src, hidden: hidden,
		around:      surroundings{env: o.environment(), home: o.Home, seen: &filesSeen{}, inputs: &filesSeen{}, hidden: hidden.add, secrets: o.Redactor},
		variableBy:  map[string]*Variable{},
		many:        map[*hcl.Block][]string{},
		scripts:     map[*hcl.Block]scriptFile{},
		afterLoad:   &sync.Mutex{},
		further:     map[string][]*engine.Runbook{},
		usedOnce:    map[*hcl.Block]int{},
		seenFrom:    map[*clusterDecl]cty.Value{},
		argumentsOf: map[*engine.Task]*arguments{},
		secretBy:    map[string]*secretDecl{},
		secretText:  map[string]secret.String{},
		evaluation:  evaluator{done: map[ref]cty.Value{}},
		functionsIn: map[string]map[string]function.Function{},
		clusterSSH:  map[string]inventory.SSH{},
		stock:       map[string]*hcl.Block{},
		texts:       &sync.Map{},
		selves:      &sync.Map{},
	}
	l.around.budget = src.budget
	l.recordReads()
	if o.Now != nil {
		l.around.now = o.Now()
	}
	return l
}

// stopped reports whether no more is to be built. Shared builds runbooks when the budget itself stops nothing any more.
func (l *loader) stopped() bool { return l.src.budget.Exceeded() || l.src.budget.Stopped() != nil }

// report takes problems in. HCL's own carry the values that the expression saw, for a printer that shows them; these
// may be secret.
func (l *loader) report(diags diag.List) {
	l.src.explainDigitNames(diags)
	l.diags = append(l.diags, clean(diags)...)
	l.errors += countErrors(diags)
}

func clean(diags diag.List) diag.List {
	for _, d := range diags {
		explainFailedBinding(d)
		explainItemKey(d)
		explainMissingKey(d)
		d.Expression, d.EvalContext = nil, nil
		if d.Summary == diag.InvalidInterpolation {
			d.Summary, d.Detail = "Not a string", d.Detail+interpolationHint(d.Detail)
		}
	}
	return diags
}

// interpolationHint says how a text is made of what is none.
func interpolationHint(detail string) string {
	switch {
	case strings.HasSuffix(detail, "have object."):
		return " Use one of the object's attributes, such as its name."
	case strings.HasSuffix(detail, "have tuple."), strings.Contains(detail, "have list of"):
		return ` Join its elements: join(", ", …).`
	}
	return ""
}

// load goes from names to values to steps. Each stage goes on with what the one before could make sense of, so that
// all problems are found at once.
func (l *loader) load(buildRunbooks func()) {
	var diags diag.List
	l.decls, diags = declare(l.src.bodies())
	l.readLibraries()
	l.report(l.src.diags)
	l.report(diags)
	if l.decls.blocks == 0 && !l.src.diags.HasErrors() && !diags.HasErrors() {
		l.report(diag.Warning("Empty site", "The files contain no declarations. To create a site, run this command in an empty folder: pxrun init", diag.Range{}))
	}
	l.skeleton, diags = newSkeleton(l.decls)
	l.report(diags)

	l.setVariables()
	l.readSettings()
	l.declareSecrets()
	l.declareGuests()
	l.checkSecrets()
	for _, name := range l.decls.localNames {
		l.get(ref{"local", name}, l.decls.locals[name].NameRange)
	}
	l.loadSite()
	l.evaluateLibraries()
	l.src.budget.StopCounting()
	l.declareModules()
	l.loadDefaults()
	l.checkHooks()
	l.checkGates()
	l.loadWaves()
	l.describeLibraryRunbooks()
	l.prepareRunbooks()
	l.findCalledRunbooks()
	buildRunbooks()
	l.loadNotifies()
	l.loadSchedules()
	l.loadAcceptances()
	l.loadBMCs()
	if l.opts.CheckUnused {
		l.validateExtensions()
		l.checkScheduledLibraries()
	}
	l.report(l.around.seen.jinja.takeWarnings())
}

func (l *loader) setVariables() {
	// Defaults and validations may call functions; files are read from the folder of the first file.
	functions := l.around.in(l.src.base)
	if len(l.src.order) > 0 {
		functions = l.functions(l.src.order[0])
	}
	vars, diags := setVariables(&l.decls.variables, l.opts, l.src, functions)
	l.report(diags)
	l.variables = vars
	for _, v := range vars {
		l.variableBy[v.Name] = v
		l.recordVariable(v)
		if v.Sensitive {
			l.hidden.add(v.Value)
		}
	}
}

// loadSite evaluates the inventory and checks what concerns several hosts.
func (l *loader) loadSite() {
	for _, h := range l.skeleton.hosts {
		l.get(ref{"host", h.name}, h.block.DefRange)
	}
	for _, g := range l.skeleton.groups {
		l.get(ref{"group", g.name}, g.block.DefRange)
	}
	for _, c := range l.skeleton.clusters {
		l.get(ref{"cluster", c.name}, c.block.DefRange)
	}
	l.connections()
	l.checkAddresses()
	l.checkNameCase()
	l.warnOfJinja()
	for _, c := range l.skeleton.clusters {
		l.checkNodes(c)
	}
	l.site = l.assemble()
	l.pending = l.skeleton.pendingGroups()
	l.values = l.staticValues()
}

// assemble makes the inventory. Variables of a cluster and of groups apply to hosts that do not set them.
func (l *loader) assemble() *inventory.Site {
	site := &inventory.Site{Vars: map[string]cty.Value{}}
	for _, v := range l.variables {
		site.Vars[v.Name] = v.Value
	}
	for _, c := range l.skeleton.clusters {
		site.Clusters = append(site.Clusters, &inventory.Cluster{
			Name: c.name, Nodes: c.nodeNames(), SSH: l.clusterSSH[c.name], Range: c.block.DefRange,
			Infrastructure: l.infrastructureOf(c),
		})
	}
	byHost := map[string][]*groupDecl{}
	for _, g := range l.skeleton.groups {
		site.Groups = append(site.Groups, g.group)
		for _, name := range g.group.Hosts {
			byHost[name] = append(byHost[name], g)
		}
	}
	for _, h := range l.skeleton.hosts {
		host := h.host
		vars := map[string]cty.Value{}
		if h.cluster != nil {
			maps.Copy(vars, h.cluster.vars)
		}
		for _, g := range byHost[h.name] {
			host.Groups = append(host.Groups, g.name)
		}
		maps.Copy(vars, groupVars(byHost[h.name]))
		for key, v := range h.host.Vars {
			vars[key] = v
		}
		host.Vars = vars
		site.Hosts = append(site.Hosts, host)
	}
	site.IndexHosts()
	return site
}

// staticValues are what expressions of runbooks see on every host.
func (l *loader) staticValues() map[string]cty.Value {
	hosts := map[string]cty.Value{}
	for _, h := range l.site.Hosts {
		if own := l.skeleton.hostBy[h.Name]; len(own.host.Vars) == len(h.Vars) && own.object != cty.NilVal {
			hosts[h.Name] = own.object // its groups add nothing
			continue
		}
		hosts[h.Name] = hostObject(h)
	}
	groups := map[string]cty.Value{}
	for _, g := range l.site.Groups {
		groups[g.Name] = l.skeleton.groupBy[g.Name].object(func(name string) cty.Value { return hosts[name] })
	}
	clusters := map[string]cty.Value{}
	for _, c := range l.site.Clusters {
		clusters[c.Name] = l.clusterObject(c, hosts)
	}
	locals := map[string]cty.Value{}
	for _, name := range l.decls.localNames {
		locals[name] = l.get(ref{"local", name}, l.decls.locals[name].NameRange)
	}
	return map[string]cty.Value{
		"var": cty.ObjectVal(l.site.Vars), "local": cty.ObjectVal(locals), "host": cty.ObjectVal(hosts),
		"group": cty.ObjectVal(groups), "cluster": cty.ObjectVal(clusters),
	}
}

func (l *loader) clusterObject(c *inventory.Cluster, hosts map[string]cty.Value) cty.Value {
	parts := map[string]cty.Value{"name": cty.StringVal(c.Name)}
	if decl := l.skeleton.clusterBy[c.Name]; l.skeleton.hasVars(decl) {
		parts["vars"] = cty.ObjectVal(decl.vars)
	}
	nodes := make([]cty.Value, len(c.Nodes))
	for i, name := range c.Nodes {
		nodes[i], parts[name] = hosts[name], hosts[name]
	}
	parts["nodes"] = cty.TupleVal(nodes)
	return cty.ObjectVal(parts)
}

// checkAddresses finds hosts that would be one and the same machine.
func (l *loader) checkAddresses() {
	type endpoint struct {
		address string
		port    int
	}
	seen := map[endpoint]*hostDecl{}
	for _, h := range l.skeleton.hosts {
		if h.host.Address == "" {
			continue
		}
		e := endpoint{canonicalAddress(h.host.Address), h.host.SSH.Port}
		if e.port == 0 {
			e.port = 22
		}
		first, twice := seen[e]
		if !twice {
			seen[e] = h
			continue
		}
		l.report(diag.Error("Duplicate address",
			fmt.Sprintf("%s has the same address %s as %s, which is defined at %s. Remove one of the hosts. Otherwise, pxrun would change the same machine twice.",
				h.name, h.host.Address, first.name, place(first.block.DefRange)), h.content.Attributes["address"].Expr.Range()))
	}
}
