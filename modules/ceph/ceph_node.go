package ceph

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed ceph_node.md
var nodeDoc string

type nodeArgs struct {
	Node      inventory.NodeRef `hcl:"node" doc:"The node that is replaced or removed." example:"cluster.lab.pve2"`
	Step      string            `hcl:"step" oneof:"empty remove wipe verify" doc:"The step to run."`
	Wipe      bool              `hcl:"wipe,optional" doc:"Erase disks without asking. Required to remove encrypted OSDs."`
	Permanent bool              `hcl:"permanent,optional" doc:"The node will not come back."`
	Within    time.Duration     `hcl:"within,optional" default:"24h" min:"1m" doc:"How long Ceph may take to move the data."`
}

// Traits implements traits.Declarer.
func (nodeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 21, Effects: forecast.Ceph, Part: traits.BeforeRestore}
}

func cephNode() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_node", Summary: "Run one Ceph step of replacing or retiring a node", Doc: nodeDoc,
		Scope: module.PerCluster, Risk: module.RiskDestructive, Purpose: module.Procedure,
	}, module.Funcs[nodeArgs, struct{}]{Plan: planNode})
}

func planNode(ctx context.Context, t module.Target, args nodeArgs) (changes []module.Change, err error) {
	node := string(args.Node)
	if c := t.Cluster(); c != nil && len(c.Nodes) == 1 { // the replacement refuses a single node
		return nil, nil
	}
	w, err := look(ctx, without{t, node})
	if err != nil {
		return nil, err
	}
	if _, unread := w.Unread["conf"]; !unread && (!w.Conf.Inited() || len(w.Conf.MonHosts) == 0) {
		return nil, nil
	}
	if forecast.Of(t).Any() {
		w.coming = "earlier steps of this runbook come first"
	}
	switch {
	case !w.answers("change " + node + " in Ceph"):
	case args.Step == "empty":
		changes = w.emptyNode(ctx, t, node, args.Within)
	case args.Step == "remove":
		changes, err = w.withoutNode(ctx, t, args)
	case args.Step == "wipe":
		changes, err = w.wipeOld(ctx, t, node, args.Wipe)
	default:
		changes = w.verifyNode(node, args.Within, forecast.Of(t))
	}
	if err != nil {
		return nil, err
	}
	return w.done(t, changes)
}

// without is a target that does not try to reach one node.
type without struct {
	module.Target
	node string
}

// Conn implements module.Target.
func (t without) Conn(ctx context.Context, host string) (transport.Conn, error) {
	if host == t.node {
		return nil, errors.New(host + " is leaving the cluster")
	}
	return t.Target.Conn(ctx, host)
}

func (w *world) verifyNode(node string, within time.Duration, earlier forecast.Earlier) []module.Change {
	missing := func(c *ceph.Cluster) string {
		for _, o := range c.OSDsOn(node) {
			if !o.Up {
				return fmt.Sprintf("osd.%d is down", o.ID)
			}
		}
		if in, all := len(c.Status.QuorumNames), c.Status.MonMap.NumMons; in < all {
			return fmt.Sprintf("%d of %d monitors are in the quorum", in, all)
		}
		return c.Status.Clean()
	}
	if !earlier.Will(forecast.Ceph) {
		if why := w.Lost(nil); why != "" && len(w.OSDsOn(node)) == 0 {
			w.refuse(node, "replace "+node+" in Ceph", "the node has no OSD, and "+why, "enough failure domains for all replicas", "ceph osd tree",
				"declare the node's disks in the site, so that a ceph_init or ceph_osd task can create OSDs on them")
		}
		if advice := ceph.MonAdvice(w.Status.MonMap.NumMons); advice != "" {
			w.warn("", "Ceph: %s", advice)
		}
	}
	if !earlier.Any() && missing(w.Cluster) == "" {
		return nil
	}
	return []module.Change{{
		ID: node + "/ceph-whole", Host: w.From, Action: module.Run, Summary: "wait until all Ceph replicas and monitors are available again",
		Impact: module.Impact{Excludes: []string{"Ceph's recovery"}},
		Apply: func(ctx context.Context, t module.Target) error {
			return await(ctx, t, "Ceph is healthy", w.From, within, missing)
		},
	}}
}

// wipeScript erases volume groups. BlueStore keeps copies of its label at 1, 10, 100 and 1000 GiB, which a new OSD would find.
//
//go:embed ceph_node_wipe.sh
var wipeScript string

// wipeOld erases what the removed OSDs have left on the new machine's disks. New OSDs get the same IDs, so all of it goes first.
func (w *world) wipeOld(ctx context.Context, t module.Target, node string, permitted bool) ([]module.Change, error) {
	c := module.Change{
		ID: node + "/ceph-wipe", Host: node, Action: module.Run, Risk: module.RiskDestructive,
		Summary: "WIPE the disks of the removed OSDs on " + node + ", if the node still has these disks",
	}
	if !permitted {
		c.Summary += " and you confirm the wipe"
	}
	var groups map[string]string
	if !forecast.Of(t).Any() { // else the new machine cannot be read yet
		r, err := members.Exec(ctx, t, node, transport.Command{
			Argv: []string{"lvs", "--reportformat", "json", "-o", "vg_name,lv_tags,devices"}, Timeout: quickTimeout,
		})
		if err == nil {
			groups, err = staleGroups(r.Stdout, w.Conf.FSID, w.Map)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: cannot list the volumes of removed OSDs: %w", node, err)
		}
		if len(groups) == 0 {
			return nil, nil
		}
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		what := strings.Join(slices.Sorted(maps.Values(groups)), "; ")
		if !permitted {
			err := t.Outside().Confirm(ctx, node, fmt.Sprintf("%s still has the data of its removed OSDs: %s. Erase these disks?", node, what))
			if err != nil {
				return module.Untouched(fmt.Errorf("the disks were not erased, so they cannot become OSDs: %w", err))
			}
		}
		t.Log(node, "erasing "+what)
		command := transport.Command{Script: shellfile.Fill(wipeScript), Argv: slices.Sorted(maps.Keys(groups)), Mutates: true}
		return work(ctx, t, node, module.Job{Name: "ceph-wipe", Timeout: osdTimeout, Command: command, ByName: true})
	}
	return []module.Change{c}, nil
}

// staleGroups describes, by name, the volume groups that hold nothing but parts of OSDs which this cluster once had.
func staleGroups(report []byte, fsid string, m *ceph.OSDMap) (map[string]string, error) {
	var parsed struct {
		Report []struct {
			LV []map[string]string `json:"lv"`
		} `json:"report"`
	}
	if err := json.Unmarshal(report, &parsed); err != nil {
		return nil, err
	}
	groups, other := map[string]string{}, map[string]bool{}
	for _, part := range parsed.Report {
		for _, lv := range part.LV {
			tags, group := map[string]string{}, lv["vg_name"]
			for tag := range strings.SplitSeq(lv["lv_tags"], ",") {
				key, value, _ := strings.Cut(tag, "=")
				tags[key] = value
			}
			known := slices.ContainsFunc(m.OSDs, func(o ceph.OSD) bool { return o.UUID == "" || o.UUID == tags["ceph.osd_fsid"] })
			other[group] = other[group] || known || tags["ceph.cluster_fsid"] != fsid || fsid == ""
			if groups[group] == "" {
				device, _, _ := strings.Cut(lv["devices"], "(")
				groups[group] = device + " with"
			}
			groups[group] += " osd." + tags["ceph.osd_id"]
		}
	}
	maps.DeleteFunc(groups, func(group, _ string) bool { return other[group] })
	return groups, nil
}
