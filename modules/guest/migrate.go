package guest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

//go:embed migrate.md
var migrateDoc string

type migrateArgs struct {
	Guests   []int                        `hcl:"guests,optional" each_min:"100" doc:"The IDs of the guests to migrate." example:"[100, 201]"`
	WithTags []string                     `hcl:"with_tags,optional" doc:"Select guests with one of these tags."`
	Pool     string                       `hcl:"pool,optional" doc:"Select this pool's guests."`
	From     inventory.NodeRef            `hcl:"from,optional" doc:"Select this node's guests."`
	Target   inventory.NodeRef            `hcl:"target,optional" doc:"The node to migrate the guests to."`
	Targets  map[string]inventory.NodeRef `hcl:"targets,optional" doc:"Target nodes by guest ID. They override \"target\"." example:"{ \"100\" = \"pve2\" }"`

	Live             bool              `hcl:"live,optional" default:"true" doc:"Allow migrating running VMs."`
	Restart          bool              `hcl:"restart,optional" doc:"Allow stopping and restarting a running container."`
	WithLocalDisks   bool              `hcl:"with_local_disks,optional" doc:"Allow copying local disks."`
	TargetStorage    string            `hcl:"target_storage,optional" doc:"The storage for copied disks (default: the same name)."`
	TargetStorages   map[string]string `hcl:"target_storages,optional" doc:"Target storages by source storage." example:"{ \"local-lvm\" = \"tank\" }"`
	MigrationNetwork netip.Prefix      `hcl:"migration_network,optional" doc:"The network to use (default: the datacenter's)."`
	CheckNetwork     bool              `hcl:"check_network,optional" default:"true" doc:"Test the migration network in the plan."`
	Bwlimit          int               `hcl:"bwlimit,optional" min:"0" doc:"Bandwidth limit per guest in KiB/s; 0 uses the datacenter's limit."`
	Overcommit       bool              `hcl:"overcommit,optional" doc:"Allow overcommitting a target's memory."`
	IgnoreOptions    []string          `hcl:"ignore_options,optional" doc:"Guest options not to check, as NAME or ID:NAME." example:"[\"args\", \"104:dev0\"]"`
	Parallel         int               `hcl:"parallel,optional" default:"1" min:"1" max:"8" doc:"Concurrent migrations from and to each node."`
	ShutdownTimeout  time.Duration     `hcl:"shutdown_timeout,optional" default:"3m" min:"1s" doc:"Time for a container's shutdown. Proxmox VE may wait twice as long."`
	MoveTimeout      time.Duration     `hcl:"move_timeout,optional" default:"2h" min:"1m" doc:"Fail if a migration takes longer, without cancelling it."`
}

// Traits implements traits.Declarer.
func (*migrateArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Guests, Rank: 5, Effects: forecast.Moves, Part: traits.AfterStart}
}

// Validate checks that guests and targets are named.
func (a *migrateArgs) Validate() error {
	var problems []error
	if len(a.Guests) == 0 && len(a.WithTags) == 0 && a.Pool == "" && a.From == "" {
		problems = append(problems, errors.New("no guests are selected: set one of the arguments \"guests\", \"with_tags\", \"pool\" or \"from\""))
	}
	if a.Target == "" && len(a.Targets) == 0 {
		problems = append(problems, errors.New("no target is specified: set the argument \"target\" or \"targets\""))
	}
	if a.From != "" && a.From == a.Target {
		problems = append(problems, schema.At("target", errors.New("the arguments \"from\" and \"target\" must be different nodes")))
	}
	for _, id := range slices.Sorted(maps.Keys(a.Targets)) {
		if n, err := strconv.Atoi(id); err != nil || n < 100 {
			problems = append(problems, schema.At(fmt.Sprintf("targets[%q]", id), fmt.Errorf("%q is not a valid guest ID", id)))
		}
	}
	if a.TargetStorage != "" && len(a.TargetStorages) > 0 {
		problems = append(problems, schema.At("target_storages", errors.New("set either target_storage or target_storages, not both")))
	}
	return errors.Join(problems...)
}

// options are what the moves may do.
func (a migrateArgs) options() guest.Options {
	storages := maps.Clone(a.TargetStorages)
	if a.TargetStorage != "" {
		storages = map[string]string{"": a.TargetStorage}
	}
	return guest.Options{LocalDisks: a.WithLocalDisks, Storages: storages, Restart: a.Restart, Overcommit: a.Overcommit, Ignore: a.IgnoreOptions}
}

// target is the node that a guest is to go to; "" if none is named.
func (a migrateArgs) target(id int) string {
	if to, ok := a.Targets[strconv.Itoa(id)]; ok {
		return string(to)
	}
	return string(a.Target)
}

func (a migrateArgs) selection() guest.Selection {
	sel := guest.Selection{IDs: slices.Clone(a.Guests), Tags: a.WithTags, Pool: a.Pool, From: string(a.From)}
	return sel
}

// speed is what the estimates rest on.
func (a migrateArgs) speed() guest.Speed {
	if a.Bwlimit > 0 {
		return min(guest.Speed(a.Bwlimit)<<10, guest.GigabitSpeed)
	}
	return guest.GigabitSpeed
}

type migrateOut struct {
	Nodes map[string]string `hcl:"nodes" doc:"Nodes by guest ID."`
}

func migrate() module.Module {
	return module.Define(module.Spec{
		Name: "migrate", Summary: "Migrate VMs and containers to another node", Doc: migrateDoc, Scope: module.PerCluster, Risk: module.RiskDisruptive,
		Purpose: module.Procedure,
	}, module.Funcs[migrateArgs, migrateOut]{
		Probes: func(t module.Target, _ migrateArgs) []module.Probe { return probes(t) },
		Plan:   planMigrate,
		Read: func(ctx context.Context, t module.Target, args migrateArgs) (migrateOut, error) {
			out := migrateOut{Nodes: map[string]string{}}
			w, err := look(ctx, t, "the guests")
			if err != nil {
				return out, err
			}
			chosen, _, err := w.Choose(args.selection())
			for _, g := range chosen {
				out.Nodes[strconv.Itoa(g.ID)] = g.Node
			}
			return out, err
		},
	})
}

func planMigrate(ctx context.Context, t module.Target, args migrateArgs) ([]module.Change, error) {
	w, err := look(ctx, t, "migrate guests")
	if err != nil {
		return nil, err
	}
	moves.AskPlugins(ctx, t, w.Site)
	chosen, templates, err := w.Choose(args.selection())
	if err != nil {
		if early := foretold(w, t, args); len(early) > 0 {
			return early, nil
		}
		return nil, module.Refusals{{
			Gate: "migrate guests", Saw: err.Error(), Want: "guests of cluster " + w.Cluster, Look: "pvesh get /cluster/resources --type vm", Fix: "correct or remove the IDs",
		}}
	}
	for _, g := range templates {
		t.Warn(g.Node, fmt.Sprintf("%s is a template and is not migrated", g))
	}
	chosen = slices.DeleteFunc(chosen, func(g guest.Guest) bool {
		return args.target(g.ID) != g.Node && leftOut(t, g, args.target(g.ID))
	})
	if chosen, err = w.withFollowers(t, chosen, &args); err != nil {
		return nil, err
	}
	nodes := []string{}
	for _, g := range chosen {
		if to := args.target(g.ID); to != g.Node {
			nodes = append(nodes, g.Node, to)
		}
	}
	w.ask(ctx, t, nodes)
	w.ReadMachines(ctx, t.Conn, nodes)
	w.ReadLeftovers(ctx, t.Conn, chosen)
	steps := w.decide(chosen, args, moves.UnderWay(ctx, t, chosen))
	if err := w.consult(ctx, t, steps, args.options()); err != nil {
		return nil, err
	}
	coming := members.ForeseeGuests(t).Moved
	if refusals := refuse(steps, coming); len(refusals) > 0 {
		return nil, refusals
	}
	refusals, err := moves.TryRoutes(ctx, t, w.Site, args.routes(steps), accept.PolicyOf(t))
	if err != nil {
		return nil, err
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	changes := w.changes(steps, args, coming)
	for i := range changes {
		c := &changes[i]
		restarted := w.restartedBy(c.ID, steps)
		for _, s := range restarted {
			if !s.mine {
				err = sitegate.Join(err, gates.Stop{Guest: s.guest, Verb: "restart"}.Guard(ctx, t, c))
			}
		}
		gated := lists.Map(restarted, func(s step) sitegate.Guest { return moves.Gated(s.guest) })
		err = sitegate.Join(err, sitegate.GuardRestart(ctx, t, c, c, gated...))
	}
	return changes, err
}

// restartedBy lists the containers that restart during a change: its own guest, and those that HA migrates along with that guest.
func (w *world) restartedBy(change string, steps []step) (restarted []step) {
	own, _ := lists.Find(steps, func(s step) bool { return changeID(s.guest.ID) == change })
	together := lists.Without(w.HA.Recovery(w.Site.Names()).Partners(own.guest.SID()), own.guest.SID())
	for _, s := range steps {
		if s.Way == guest.Restart && (s.guest.ID == own.guest.ID || slices.Contains(together, s.guest.SID())) {
			restarted = append(restarted, s)
		}
	}
	return restarted
}

// routes are the ways that are to be tried. Containers and HA guests always use the datacenter's network.
func (a migrateArgs) routes(steps []step) []moves.Route {
	var routes []moves.Route
	for _, s := range steps {
		r := moves.Route{From: s.guest.Node, To: s.Target, Streams: s.Way == guest.Live || len(s.Copied) > 0}
		r.Live = s.Way == guest.Live
		if s.guest.Kind == guest.VM && !s.ByHA {
			r.Network = a.MigrationNetwork
		}
		if a.CheckNetwork && !s.mine {
			routes = append(routes, r)
		}
	}
	return routes
}
