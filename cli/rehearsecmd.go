package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

// rehearseOptions are the flags of rehearse.
type rehearseOptions struct {
	source sourceOptions
	run    runOptions
	file   string
	faults []askedFault
	seed   uint64
	speed  float64
	// updates are what the repositories have besides what the snapshot knows of.
	updates []string
	report  string

	signals *controller.Interrupts
	// view is nil unless several clusters are rehearsed. announced says that an earlier one has listed the limits.
	view      controller.View
	announced bool
}

// Defaults of rehearsals.
const (
	rehearsedRunbook = "rolling_upgrade"
	recovery         = "recover"
	// The nodes of a simulation share this machine's processors. Where many are asked at once, each gets its turn later, and a read with a
	// limit of ten seconds, of theirs, must not run into it: the more there are, the slower their time goes.
	rehearsalSpeed = 60
	rehearsalNodes = 3 // for which that is not too fast
	siteSlower     = 4 // changes of network and firewall revert unless they are proved within seconds
	// rehearsals is the folder, in that for state, in which their runs are kept, so that status, runs and resume see nothing of them.
	rehearsals = "rehearsals"
)

func newRehearseCommand(a *app) *cobra.Command {
	var o rehearseOptions
	var faults []string
	cmd := &cobra.Command{
		Use: "rehearse [RUNBOOK] [USER@HOST | PATH...]", Short: "Try an upgrade or other runbook on a simulated copy of a cluster",
		Long: long(`Applies a runbook to a simulated copy of a cluster, without asking for approval. The real cluster is not changed.
Specify a site with -i, a node as USER@HOST, or a file from "pxrun snapshot" with --snapshot.

The default RUNBOOK is rolling_upgrade, or with --only the site's own runbook.

"pxrun lab fault list" shows the kinds for --fault. For the triggers (WHEN), see docs/guides/lab.md#rehearse-an-upgrade.

A rehearsal first lists the simulation's limitations. It is recorded separately from real runs.

`+clustersHelp+`
Each cluster is rehearsed on its own copy, one after the other.

  pxrun rehearse -i .
  pxrun rehearse major_upgrade -i .
  pxrun rehearse recover -i .
  pxrun rehearse rolling_upgrade --snapshot tonight.json --fault power-off:pve2:after=10m
  pxrun rehearse root@192.0.2.11 --arg policy=shutdown --report tonight.html`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.startsWithRunbook(args) {
				o.run.Runbook, args = args[0], args[1:]
			}
			if err := o.arguments(args); err != nil {
				return err
			}
			return runRehearse(cmd.Context(), a, o, faults)
		},
	}
	f := cmd.Flags()
	o.source.flags(f)
	o.run.onlyFlag(f)
	acceptFlag(f, &o.run.Accept)
	clusterFlag(f, &o.run.split.Clusters)
	f.StringVar(&o.file, "snapshot", "", "read the cluster from this snapshot `FILE`")
	f.StringArrayVar(&o.run.Arguments, "arg", nil, "set an argument of the runbook: `NAME=VALUE`; can be repeated")
	f.StringArrayVar(&faults, "fault", nil, "inject a fault: `KIND:HOST[:VALUE][:WHEN]`; can be repeated")
	f.Uint64Var(&o.seed, "seed", 1, "random seed; the same seed produces the same IDs and random faults")
	f.Float64Var(&o.speed, "speed", 0, "how many times faster than real time the rehearsal runs (default 60; with more than three nodes, "+
		"the default is 180 divided by the number of nodes)")
	f.StringSliceVar(&o.updates, "updates", nil, "additional updates to simulate; `WHAT` is a kind such as \"release\" or \"kernel\" (see pxrun lab updates add --help)")
	f.StringVar(&o.report, "report", "", "write the report of the run to this `FILE`: .html, .md or .json")
	return cmd
}

// arguments sorts a runbook, a host and paths apart.
func (o *rehearseOptions) arguments(args []string) error {
	var places []string
	for _, arg := range args {
		if strings.Contains(arg, "@") || exists(arg) || looksLikePath(arg) || o.run.Runbook != "" {
			places = append(places, arg)
			continue
		}
		o.run.Runbook = arg
	}
	if o.run.Runbook == "" && len(o.run.Only) == 0 {
		o.run.Runbook = rehearsedRunbook
	}
	o.source.backups = slices.Contains([]string{recovery, "recover_drill"}, o.run.Runbook)
	o.source.minor = o.run.Runbook == rehearsedRunbook || o.source.backups
	if o.run.Runbook == "major_upgrade" {
		o.defaultArgument("pause", "never") // there is nothing to inspect after the first node of a copy
	}
	if o.speed < 0 {
		return invalid("invalid --speed %g: it must be above 0", o.speed)
	}
	if o.file != "" && strings.Contains(strings.Join(places, " "), "@") {
		return invalid("--snapshot and USER@HOST both specify a cluster: use only one")
	}
	return o.source.arguments(places)
}

func (o *rehearseOptions) defaultArgument(name, value string) {
	if !slices.ContainsFunc(o.run.Arguments, func(arg string) bool { return strings.HasPrefix(arg, name+"=") }) {
		o.run.Arguments = append(o.run.Arguments, name+"="+value)
	}
}

// speedFor is the speed that was asked for, or one that suits a number of nodes.
func (o *rehearseOptions) speedFor(nodes int) float64 {
	if o.speed > 0 {
		return o.speed
	}
	return rehearsalSpeed * min(1, rehearsalNodes/float64(nodes))
}

func runRehearse(ctx context.Context, a *app, o rehearseOptions, faults []string) (err error) {
	var stop func()
	ctx, o.signals, stop = twoStage(ctx, a.Streams)
	defer stop()
	form := reportOptions{out: o.report}
	if o.report != "" {
		if _, err := form.form(false); err != nil {
			return err
		}
	}
	if o.faults, err = a.parseFaults(faults); err != nil {
		return err
	}
	a.readSecretsOnce()
	a.Environ = controller.WithLabProxy(a.Environ)
	o.run.site.vars, o.run.site.varFiles, o.run.site.paths = o.source.site.vars, o.source.site.varFiles, o.source.site.paths
	r := rehearsal{from: o.file}
	if len(o.source.site.paths)+len(a.global.inventory) > 0 || o.file == "" && o.source.host == "" {
		if r.doc, err = a.load(ctx, o.source.site, true); err != nil {
			return err
		}
	}
	switch parts, err := a.rehearsedParts(ctx, o, r.doc); {
	case err != nil:
		return err
	case len(parts) > 1:
		return a.rehearseMany(ctx, o, r.doc, parts)
	case len(parts) == 1:
		o.run.Runbook, o.run.Cluster, o.source.cluster = parts[0].Request.Runbook, parts[0].Request.Cluster, parts[0].Request.Cluster
	}
	if o.file == "" {
		r.cluster, r.from, err = a.observe(ctx, o.source, r.doc)
	} else {
		r.cluster, err = labsite.ReadSnapshot(o.file)
	}
	if err == nil {
		_, err = a.rehearse(ctx, o, r)
	}
	return err
}

// rehearse runs the runbook on a copy of one cluster, and returns the id of the run.
func (a *app) rehearse(ctx context.Context, o rehearseOptions, r rehearsal) (id string, err error) {
	s, doc := r.cluster, r.doc
	state, err := a.stateDir()
	if err != nil {
		return "", err
	}
	if o.view != nil {
		defer func(dir string, now func() time.Time) { a.global.stateDir, a.Now = dir, now }(a.global.stateDir, a.Now)
	}
	dir, err := os.MkdirTemp("", "pxrun-rehearsal-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	lost, err := o.losesCluster(s, doc)
	if err != nil {
		return "", err
	}
	if lost {
		o.defaultArgument("old_is_off", "true") // the lab has no old cluster
	}
	if o.run.Runbook == "replace_osd" {
		o.defaultArgument("disk_within", "1m") // nobody inserts a disk
	}
	if doc == nil {
		if o.run.site.paths, err = labsite.WriteInventory(s, dir); err != nil {
			return "", err
		}
		a.global.inventory = nil
	}
	site := o.run.site.request(a)
	site.Cluster = o.run.Cluster
	if doc, err = a.controller(networkOptions{}).Load(ctx, site, true); err != nil {
		return "", err
	}
	o.run.Arguments = slices.Concat(a.rollbackPolicies(ctx, o, doc, s), o.run.Arguments)
	a.global.stateDir = filepath.Join(state, rehearsals)
	made, notes, err := o.simulate(ctx, s, doc, lost)
	if err != nil {
		return "", err
	}
	defer made.Close()
	if err := a.announce(o, r, notes, lost); err != nil {
		return "", err
	}
	a.noteStandIns(made.StandIns())
	access, err := made.Access(filepath.Join(dir, "lab"))
	if err != nil {
		return "", err
	}
	clock := labsite.Clock(made, a.Now)
	a.Now = clock.Now
	o.run.network = networkOptions{
		lab: true, rehearsal: labsite.NewAccess(doc.Site, access, made.Dial), clock: clock, reinstall: made.ReinstallIfRemoved,
	}
	o.run.Rehearsal, o.run.AutoApprove = true, true
	if startsCluster(doc, o.run.Runbook) {
		if err := a.stopLab(ctx, made, o.run, clock, o.signals); err != nil {
			return "", err
		}
	}
	asked := map[int]string{}
	for _, f := range o.faults {
		id, err := made.AddFault(f.Fault)
		if err != nil {
			return "", controller.Fail(exitInvalid, err)
		}
		asked[id] = f.text
	}
	c := a.controller(o.run.network)
	c.View = cmp.Or(o.view, c.View)
	id, failed := c.Apply(ctx, o.run.request(a), o.signals)
	ended := slices.Contains([]int{exitOK, exitFailed, exitPartly}, controller.ExitCode(failed))
	if lost && ended && len(o.run.Only) == 0 {
		failed = errors.Join(failed, a.listLosses(ctx, o, s, doc))
	}
	return id, errors.Join(failed, a.spared(made.Faults(), asked), a.closeRehearsal(id, o.report), a.otherWays(doc, o, failed))
}

// rollbackPolicies reads the guest policies for a rollback from the records of real runs.
func (a *app) rollbackPolicies(ctx context.Context, o rehearseOptions, doc *runbooks.Document, s *snapshot.Snapshot) []string {
	o.run.network = o.source.network
	r := o.run.request(a)
	r.Files = r.Paths()
	if o.file != "" || o.source.host != "" { // the site's nodes are not contacted
		r.Files = nil
	}
	return a.controller(o.source.network).RehearsedPolicies(ctx, doc, r, s.LastUpgrade())
}

// losesCluster reports whether the rehearsal is that of the built-in recover, and refuses one that lacks backups or a site.
func (o *rehearseOptions) losesCluster(s *snapshot.Snapshot, doc *runbooks.Document) (bool, error) {
	switch name := o.run.Runbook; {
	case doc != nil && slices.Contains(doc.RunbookNames(), name):
		return false, nil
	case o.source.backups && s.Backups == nil:
		return false, invalid("%s has no backups. Take the snapshot again: pxrun snapshot --backups", o.file)
	case name == recovery && doc == nil:
		return false, invalid("a recovery builds the cluster from the site: specify the site files with -i, or create them with pxrun import")
	}
	return o.run.Runbook == recovery, nil
}

// simulate starts the copy of the cluster, or new machines if it is lost.
func (o *rehearseOptions) simulate(ctx context.Context, s *snapshot.Snapshot, doc *runbooks.Document, lost bool) (*lab.Lab, []string, error) {
	options := labsite.Options{Speed: o.speedFor(len(s.Nodes)), Seed: o.seed, Updates: o.updates, SkipFindings: o.source.minor, Tasks: doc}
	if lost || o.run.Runbook == "replace_node" { // they apply the site's network tasks
		options.Cabling = doc
		if o.speed == 0 {
			options.Speed /= siteSlower
		}
	}
	if lost {
		return labsite.Lost(ctx, s, doc, options)
	}
	return labsite.Copy(ctx, s, labsite.WithOnly(doc.Site, o.run.Cluster), options)
}

// otherWays follows a refusal that may be due to what a snapshot lacks.
func (a *app) otherWays(doc *runbooks.Document, o rehearseOptions, failed error) error {
	name := o.run.Runbook
	builtIn := !slices.ContainsFunc(doc.Runbooks, func(r runbooks.RunbookInfo) bool { return r.Name == name && !r.BuiltIn })
	modules := labsite.Uncopied(doc, name)
	if builtIn || len(modules) == 0 || a.global.json || controller.ExitCode(failed) != engine.ExitRefused {
		return nil
	}
	flags := new(controller.Controller).CommandFlags(o.run.site.request(a)) // without the state folder of rehearsals
	flags += controller.ClusterFlag(o.run.Cluster, len(doc.Site.Clusters))
	_, err := fmt.Fprintf(a.Out, `
This refusal may not occur on the real cluster. A cluster snapshot does not contain the settings for these tasks: %s.
Do not change your files because of this refusal. Instead:
  see what would change on your cluster:  pxrun plan %[2]s
  try the runbook on fresh nodes:         pxrun apply %[2]s --lab
`, strings.Join(modules, ", "), shellescape.Quote(name)+flags)
	return err
}

const uncopiedLimit = "your network files, firewall, users, certificates and notifications: use pxrun plan to check the tasks that change these settings"

// limits are what no simulation shows; it is said before every rehearsal.
var limits = []string{
	"how long your disks, network and packages really take: durations are estimated from sizes",
	"bugs in the new software: simulated packages have versions and scripts, but contain no programs",
	"what happens inside guests: pxrun simulates only whether each guest is running",
	"hardware: firmware, drivers, a disk that fails under load",
	uncopiedLimit,
	"changes to the cluster after the snapshot was taken",
}

// announce says what is about to happen.
func (a *app) announce(o rehearseOptions, r rehearsal, notes []string, lost bool) error {
	s, from, faults := r.cluster, r.from, len(o.faults)
	limits := slices.DeleteFunc(slices.Clone(limits), func(text string) bool { return lost && text == uncopiedLimit })
	if a.global.json {
		out, _ := o.view.(io.Writer)
		return report.WriteObject(cmp.Or(out, a.Out), struct {
			Type   string   `json:"type"`
			From   string   `json:"from"`
			Taken  string   `json:"taken"`
			Notes  []string `json:"notes,omitempty"`
			Limits []string `json:"limits"`
		}{"rehearsal", from, s.Taken.Format("2006-01-02T15:04:05Z07:00"), notes, limits})
	}
	if a.global.quiet {
		return nil
	}
	var b strings.Builder
	fmt.Fprintf(&b,
		"Rehearsal on a simulation of cluster %q, built from data read from %s on %s: %s.\nYour cluster is not touched.",
		s.Cluster, from, s.Taken.Local().Format("2006-01-02 15:04:05"), contents(s))
	if lost {
		b.WriteString(" The simulation assumes that the cluster is lost. It rebuilds the cluster from your site and the backups, on new nodes of the same size.")
	}
	if faults > 0 {
		fmt.Fprintf(&b, " %s will be injected.", report.Count(faults, "fault"))
	}
	if b.WriteString("\n"); !o.announced {
		b.WriteString("\nA simulation cannot show\n  - " + strings.Join(limits, "\n  - ") + "\n")
	}
	if len(notes) > 0 {
		b.WriteString("\nThe simulation of this cluster does not include\n")
		for _, text := range notes {
			b.WriteString("  - " + report.Clean(text) + "\n")
		}
	}
	_, err := fmt.Fprintln(a.Out, a.look().Hang(b.String()))
	return err
}

// spared tells the faults, by what was asked for, that did not happen: nothing was learnt about them.
func (a *app) spared(faults []lab.Fault, asked map[int]string) error {
	var err error
	for _, f := range faults {
		if f.Hits == 0 && asked[f.ID] != "" && !a.global.json {
			_, told := fmt.Fprintf(a.Out, "\nThis fault was never triggered: --fault %s\n", asked[f.ID])
			err = errors.Join(err, told)
		}
	}
	return err
}

// closeRehearsal writes the report and says where the run is kept.
func (a *app) closeRehearsal(id, file string) error {
	if id == "" {
		return nil
	}
	if !a.global.json && !a.global.quiet {
		if _, err := fmt.Fprintf(a.Out,
			"\nThis was a rehearsal. It is recorded separately from real runs: pxrun --state-dir %s runs show %s\n",
			shellescape.Quote(a.global.stateDir), id); err != nil {
			return err
		}
	}
	if file == "" {
		return nil
	}
	form, err := reportOptions{out: file}.form(false)
	if err != nil {
		return err
	}
	page, err := a.page(id)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := writePage(&out, page, form); err != nil {
		return err
	}
	const mode = 0o644 // it is made to be shown; secrets are masked in the journal already
	return safefile.WriteFile(file, out.Bytes(), mode)
}

// parseFaults reads the values of --fault.
func (a *app) parseFaults(texts []string) ([]askedFault, error) {
	var out []askedFault
	for _, text := range texts {
		f, err := labsite.ParseFault(text)
		if err != nil {
			return nil, invalid("--fault %s: %w\nWrite KIND:HOST[:VALUE][:after=5m][:match=PROGRAM][:phase=POINT][:nth=2][:every]; see docs/guides/lab.md#rehearse-an-upgrade", text, err)
		}
		if err := labsite.CheckFault(&f, a.global.inventory); err != nil {
			return nil, err
		}
		out = append(out, askedFault{f, text})
	}
	return out, nil
}
