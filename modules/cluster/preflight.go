package cluster

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed preflight.md
var preflightDoc string

type preflightArgs struct {
	For           string        `hcl:"for,optional" default:"forming" oneof:"forming running" doc:"Use \"forming\" before creating a cluster or adding nodes, and \"running\" before other work."`
	Mixed         bool          `hcl:"allow_mixed,optional" default:"false" doc:"Accept a running cluster with versions 8 and 9."`
	MaxNodes      int           `hcl:"max_nodes,optional" default:"32" min:"1" doc:"How many nodes a cluster may have."`
	MinLinks      int           `hcl:"min_links,optional" default:"1" min:"1" max:"8" doc:"How many corosync links each node must have."`
	WarnRTT       time.Duration `hcl:"warn_rtt,optional" default:"2ms" min:"0s" doc:"Warn at this round-trip time of a link."`
	FailRTT       time.Duration `hcl:"fail_rtt,optional" default:"5ms" min:"0s" doc:"Fail at this round-trip time of a link."`
	Full          int           `hcl:"full,optional" default:"95" min:"1" max:"100" doc:"With \"running\": the percentage at which a storage is full."`
	Backups       time.Duration `hcl:"backups_within,optional" default:"0s" min:"0s" doc:"With \"running\": maximum age of each guest's newest backup; 0s disables this." example:"\"26h\""`
	MaxTimeOffset time.Duration `hcl:"max_time_offset,optional" default:"1s" min:"0s" doc:"The maximum clock difference between two nodes."`

	Repairs []string `hcl:"maintenance_of,optional" doc:"Nodes under repair, whose links, disks or paths may have failed." example:"[\"pve2\"]"`

	OldKernels bool `hcl:"remove_old_kernels,optional" doc:"Leave the space check of /boot to the upgrade."`
}

// Traits implements traits.Declarer.
func (*preflightArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:        traits.Checks,
		Rank:         2,
		Guards:       true,
		Readiness:    true,
		NeedsNetwork: true,
		Import:       traits.Import{Runbook: "site"},
	}
}

// The names of the checks.
const (
	checkRead     = "read"
	checkCount    = "count"
	checkRoot     = "root"
	checkRelease  = "release"
	checkHostname = "hostname"
	checkUnique   = "unique"
	checkLinks    = "links"
	checkMTU      = "mtu"
	checkRTT      = "rtt"
	checkPorts    = "ports"
	checkTime     = "time"
	checkPmxcfs   = "pmxcfs"
	checkHalf     = "half_done"
	checkGuests   = "guests"
	checkCluster  = "cluster"
	checkStorages = "storages"
	checkSpace    = "space"
	checkBackups  = "backups"
	checkMajor    = "major_upgrade"
)

// Validate refuses allow_mixed for a cluster that is being formed.
func (a *preflightArgs) Validate() error {
	if a.Mixed && a.For != "running" {
		return schema.At("allow_mixed", errors.New(`allow_mixed requires for = "running": nodes cannot join a cluster that runs two major releases`))
	}
	return nil
}

type preflightOut struct {
	Members []string `hcl:"members" doc:"The nodes that are in the cluster already."`
	Fresh   []string `hcl:"fresh" doc:"The nodes that are not in a cluster."`
	Release string   `hcl:"release" doc:"The lowest version of pve-manager on the nodes."`
}

// preflight makes the module. now is the controller's clock, against which those of the nodes are compared.
func preflight(now func() time.Time) module.Module {
	return module.Define(module.Spec{
		Name: "preflight", Summary: "Check the preconditions for forming or running a cluster",
		Doc: preflightDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, module.Funcs[preflightArgs, preflightOut]{
		Probes: preflightProbes,
		Plan: func(ctx context.Context, t module.Target, args preflightArgs) ([]module.Change, error) {
			return nil, planPreflight(ctx, t, args, now)
		},
		Read: readPreflight,
	})
}

func planPreflight(ctx context.Context, t module.Target, args preflightArgs, now func() time.Time) error {
	if t.Cluster() == nil {
		return errNoCluster
	}
	a := attend(readNodes(ctx, t, offline.Without(t, t.Cluster().Nodes)))
	args, harmless := args.inRecovery(t)
	if a.err != nil && args.For == "running" { // it is asked whether the cluster is whole
		return depends.OnAllHosts(a.err)
	}
	if err := a.excuse(t, clusterName(t, "")); err != nil {
		return err
	}
	a.absent = append(a.absent, t.Rules().OfflineNodes()...)
	unchecked := a.absent
	joining := forecast.Of(t).Will(forecast.Joins)
	if args.For == "running" && !joining {
		unchecked = slices.Concat(a.absent, newcomers(t, clusterName(t, ""), a.present))
		a.present = slices.DeleteFunc(a.present, func(s pve.NodeState) bool { return slices.Contains(unchecked, s.Host) })
	}
	names := hostsOf(a.present)
	site := siteView{cluster: clusterName(t, ""), wanted: pve.WantedCluster(t.Cluster(), t.Site()), states: a.present, absent: a.absent, joining: joining}
	site.wanted = site.wanted.WithMemberLinks(a.present)
	site.wanted.Nodes = slices.DeleteFunc(site.wanted.Nodes, func(n pve.WantedNode) bool { return slices.Contains(unchecked, n.Name) })
	for _, name := range a.absent {
		if !t.Memory().SetbackLog().SkipsNode(name) && !offline.Skips(t, name) { // the engine reports those
			t.Warn(name, "not checked: the node does not respond and is excluded by --limit")
		}
	}
	for _, name := range names {
		h, ok := t.Site().Host(name)
		if !ok {
			return fmt.Errorf("cluster %q: the inventory has no host %q", site.cluster, name)
		}
		site.hosts = append(site.hosts, h)
	}
	found := site.check(args)
	clocks, err := readClocks(ctx, t, names, now)
	if err != nil {
		return err
	}
	found.adopt(checkTime, "at most "+humanize.Span(args.MaxTimeOffset), pve.SkewFindings(clocks, args.MaxTimeOffset)...)
	if args.For == "running" {
		found = append(found, site.ready(ctx, t, args, clocks)...)
		excuseStoppedServers(ctx, t, names, found)
	} else {
		network, err := measure(ctx, t, site.probes(), args.WarnRTT, args.FailRTT)
		if err != nil {
			return err
		}
		found = append(found, site.withLastLinks(network)...)
	}
	for i, f := range found {
		if slices.Contains(harmless, f.Check) || f.UpgradeSafe && args.For == "running" {
			found[i].Severity = pve.Warning
		}
	}
	if args.For == "running" && !slices.ContainsFunc(found, func(f pve.Finding) bool { return f.Check == checkMajor }) { // its advice is better
		if refusals := installing(ctx, t, found); len(refusals) > 0 {
			return refusals
		}
	}
	return judge(t, args, found)
}

// unrepairable are the checks whose problems no update can have caused. They stop a rollback too.
var unrepairable = []string{checkRoot, checkCount, checkMajor, checkBackups}

func problemOf(f pve.Finding) checks.Problem {
	p := f.Problem()
	p.Repairable = !slices.Contains(unrepairable, f.Check)
	return p
}

// refuses reports whether a finding is critical, and not accepted.
func refuses(t module.Target, f pve.Finding) bool {
	return f.Severity == pve.Critical && !accept.PolicyOf(t).Allows(problemOf(f))
}

// installingScript tells whether the unit $1 is at work, and what dpkg has not finished with.
const installingScript = `systemctl is-active "$1"; dpkg --audit 2>/dev/null | head -n 1`

// installing finds out whether nodes look the way they do since packages are half installed, by an upgrade that a run has begun and left, or for
// good: nothing else that is seen of them counts then.
func installing(ctx context.Context, t module.Target, found findings) (out module.Refusals) {
	var hosts []string
	for _, f := range found {
		if f.Node != "" && refuses(t, f) {
			hosts = lists.AppendNew(hosts, f.Node)
		}
	}
	for _, host := range hosts {
		refuse := func(saw, want, look, fix string) {
			name := checks.Problem{Check: "packages", Node: host}.Name()
			out = append(out, &module.Refusal{Host: host, Gate: "preflight packages", Saw: saw, Want: want, Look: look, Fix: fix, Problem: name})
		}
		unit := detach.Unit(host, "upgrade")
		r, err := members.Try(ctx, t, host, transport.Command{Script: installingScript, Argv: []string{unit}, Timeout: 20 * time.Second})
		switch state, unfinished, _ := strings.Cut(r.Out(), "\n"); {
		case err != nil:
		case state == "active":
			refuse("packages are being installed by an upgrade that an earlier run left running", "no installation in progress",
				"systemctl status "+unit, "wait until the installation has finished, then run pxrun resume")
		case unfinished != "":
			refuse("dpkg was interrupted, and packages are half installed", "no half-installed packages", "dpkg --audit", "dpkg --configure -a, then pxrun resume")
		}
	}
	return out
}

// judge turns findings into warnings and refusals, all of them at once.
func judge(t module.Target, args preflightArgs, found findings) error {
	var refusals module.Refusals
	policy := accept.PolicyOf(t)
	for _, node := range args.Repairs {
		policy = policy.ForRepairOf(node)
	}
	for _, f := range pve.Distinct(found) {
		problem, warns := problemOf(f), f.Severity != pve.Critical
		why, excused := policy.Excuses(problem)
		r := refusalOf("preflight "+f.Check, f)
		if f.Check == checkCount {
			r.Advice = raiseMaxNodes
		}
		if (warns || excused) && why.Acceptance == nil {
			t.Warn(f.Node, strings.TrimSuffix(f.Check+": "+f.Saw+"; "+f.Remedy, "; ")+" ("+problem.Name()+")")
		}
		switch {
		case warns && why.Acceptance == nil:
		case args.Mixed && f.Subject == "fresh" && !excused: // the major upgrade would refuse that node in any case
			r.Problem = problem.Name()
			refusals = append(refusals, r)
		default:
			refusals = append(refusals, accept.RefuseProblem(t, policy, problem, r)...)
		}
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}

func readPreflight(ctx context.Context, t module.Target, _ preflightArgs) (preflightOut, error) {
	var out preflightOut
	if t.Cluster() == nil {
		return out, errNoCluster
	}
	states, err := readPresent(ctx, t, clusterName(t, ""))
	if err != nil {
		return out, err
	}
	members := pve.MembersOf(states, clusterName(t, ""))
	out.Members = append([]string{}, hostsOf(members)...)
	for _, s := range states {
		if pve.ClassifyJoin(clusterName(t, ""), s, members).Phase == pve.PhaseFresh {
			out.Fresh = append(out.Fresh, s.Host)
		}
		if v := s.Version(); out.Release == "" || v != "" && pve.CompareVersions(v, out.Release) < 0 {
			out.Release = v
		}
	}
	return out, nil
}

// siteView is what the checks see.
type siteView struct {
	cluster string
	wanted  pve.Wanted
	hosts   []inventory.Host
	states  []pve.NodeState
	absent  []string // nodes that do not answer and are excused
	joining bool     // an earlier task of the plan joins nodes
}
