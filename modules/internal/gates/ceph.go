package gates

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// silent is the verdict on a Ceph that does not answer.
func silent(why string) Verdict {
	return closed(Ceph, why, "an answer from Ceph: an unknown state is not safe", "ceph -s; ceph health detail", ceph.SilenceRemedy)
}

// benign are health checks that say nothing about a node that goes down: those that Proxmox's own rolling restart lets pass
// (pve-manager 9.2.11, PVE/Ceph/Services.pm). Any other counts unless it is muted in Ceph or named in ceph_accept.
var benign = []string{
	"MON_CLOCK_SKEW", "RECENT_CRASH", "TELEMETRY_CHANGED", "AUTH_INSECURE_GLOBAL_ID_RECLAIM", "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED",
	"BLUESTORE_DISK_SIZE_MISMATCH", "BLUESTORE_SLOW_OP_ALERT", "PG_NOT_SCRUBBED", "PG_NOT_DEEP_SCRUBBED", "LARGE_OMAP_OBJECTS",
}

// ofAbsence are health checks that say no more than that daemons are away, which nodes under way explain.
var ofAbsence = []string{"MON_DOWN", "OSD_DOWN", "OSD_HOST_DOWN", "PG_DEGRADED"}

// ofSettings are health checks that stay until somebody changes a setting or a disk: they are not waited for.
var ofSettings = []string{
	"POOL_NO_REDUNDANCY", "POOL_TOO_FEW_PGS", "POOL_TOO_MANY_PGS", "POOL_PG_NUM_NOT_POWER_OF_TWO", "TOO_FEW_OSDS", "OSD_UPGRADE_FINISHED",
	"MON_MSGR2_NOT_ENABLED", "DEVICE_HEALTH",
}

// Harmless reports whether a health check says nothing about a node that goes down, or no more than what nodes that are away
// explain. Flags are for their own gate.
func Harmless(check string, away bool, accept []string) bool {
	return slices.Contains(benign, check) || ceph.Accepts(accept, check) || check == ceph.OSDFlagsCheck || check == ceph.ClusterFlagsCheck ||
		away && slices.Contains(ofAbsence, check)
}

// ceph judges Ceph; without any there is nothing to judge.
func (f Facts) ceph(o Options) []Verdict {
	c := f.Ceph
	if c == nil {
		return nil
	}
	if c.Silence != "" {
		return []Verdict{silent(c.Silence)}
	}
	health, stop := f.cephHealth(o), f.cephStop(o)
	busy := strings.Contains(c.OSDRefusal, "EBUSY") || strings.Contains(c.MonRefusal, "EBUSY") // as Ceph answers
	// A whole Ceph that cannot spare the node has too few copies or monitors, and waiting adds none.
	stop.Lasting = health.OK && !o.InBlock && len(o.Away) == 0 && busy
	return []Verdict{health, f.cephFlags(o), stop}
}

// excused reports whether all daemons that are away are of nodes under way.
func (f Facts) excused(o Options) bool {
	c, away := f.Ceph, f.namesIn(o.Away)
	if o.Mending && f.lacksOwnDaemon() {
		away = append(away, f.own())
	}
	for _, osd := range c.Map.OSDs {
		if osd.Up || !osd.In {
			continue
		}
		if !slices.ContainsFunc(away, func(name string) bool { return slices.Contains(c.OSDs[name], osd.ID) }) {
			return false
		}
	}
	for _, m := range c.Mons {
		if !c.Status.InQuorum(m) && !slices.Contains(away, m) {
			return false
		}
	}
	return len(away) > 0
}

func (f Facts) lacksOwnDaemon() bool {
	c := f.Ceph
	monitor := slices.Contains(c.Mons, f.own()) && !c.Status.InQuorum(f.own())
	down := func(o ceph.OSD) bool { return o.In && !o.Up && slices.Contains(c.OSDs[f.own()], o.ID) }
	return monitor || slices.ContainsFunc(c.Map.OSDs, down)
}

func (f Facts) cephHealth(o Options) Verdict {
	const want = "Ceph healthy except for harmless warnings, every placement group active and clean, all monitors in quorum, a manager"
	c, away := f.Ceph, f.excused(o)
	var bad, accept, borne, named []string
	stays := false
	for _, name := range slices.Sorted(maps.Keys(c.Status.Health.Checks)) {
		check := c.Status.Health.Checks[name]
		switch {
		case check.Muted, Harmless(name, away, nil):
		case ceph.Accepts(o.CephAccept, name):
			borne, named = append(borne, name+": "+check.Summary.Message), append(named, strconv.Quote(name))
		default:
			bad, accept = append(bad, name+": "+check.Summary.Message), append(accept, ceph.AcceptWord(name))
			stays = stays || slices.Contains(ofSettings, name) || slices.Contains(ceph.LegacyKeyChecks, name)
		}
	}
	fix, override := "wait until Ceph has recovered", permit.Permission{}
	if len(accept) > 0 {
		fix = "resolve the health check"
		override = permit.List("ceph_accept",
			slices.Compact(accept)...).Then(", if it is harmless while a node is down")
	}
	unclean := c.Status.Clean()
	if away && c.Status.Serving() == "" {
		unclean = ""
	}
	if unclean != "" {
		bad = append(bad, unclean)
	}
	for _, m := range c.Mons {
		if !c.Status.InQuorum(m) && !away {
			bad = append(bad, "monitor "+m+" is not in quorum")
		}
	}
	if !c.Status.Mgr.Available {
		bad = append(bad, "no manager is active")
	}
	if len(bad) > 0 {
		v := closed(Ceph, strings.Join(bad, "; "), want, "ceph -s; ceph health detail", fix).unless(override)
		v.Lasting = stays
		return v
	}
	if len(borne) > 0 {
		return overridden(closed(Ceph, strings.Join(borne, "; "), want, "ceph -s; ceph health detail", ""), "ceph_accept = ["+strings.Join(named, ", ")+"]")
	}
	return open(Ceph, fmt.Sprintf("%s, %d placement groups, monitors in quorum: %s", c.Status.Health.Status, c.Status.PGs.Total, strings.Join(c.Status.QuorumNames, ", ")), want)
}

// cephFlags looks for flags that others have set: somebody works on Ceph, or has left something behind.
func (f Facts) cephFlags(o Options) Verdict {
	const want, look = "no maintenance flags except those of this run", "ceph osd dump | grep flags"
	c := f.Ceph
	var found, unset, accepted, checks []string
	stays := false
	own := slices.Concat(o.Noout, c.buckets(f.namesIn(slices.Concat(o.Away, o.Ours))))
	for _, flag := range ceph.MaintenanceFlags(c.Status, c.Map, own) {
		if slices.Contains(o.CephAccept, flag.Check()) {
			accepted, checks = append(accepted, flag.String()), append(checks, strconv.Quote(flag.Check()))
			continue
		}
		found, unset = append(found, flag.String()), append(unset, flag.Unset())
		neighbour := o.InBlock && flag.Name == "noout" && flag.On != "" // another node of the block may have begun since
		stays = stays || !neighbour
	}
	switch {
	case len(found) > 0:
		v := closed(CephFlags, "set: "+strings.Join(found, ", "), want, look, "if no one is working on it: "+strings.Join(slices.Compact(unset), "; "))
		v.Lasting = stays && !slices.ContainsFunc(f.Workers, Worker.disturbsCeph) // a bulk restart removes its own noout
		return v
	case len(accepted) > 0:
		return overridden(closed(CephFlags, "set: "+strings.Join(accepted, ", "), want, look, ""), "ceph_accept = ["+strings.Join(slices.Compact(checks), ", ")+"]")
	}
	return open(CephFlags, "none is set by others", want)
}

// hasAllOfCeph reports whether the site is one node, and no other machine has a part of its Ceph.
func (f Facts) hasAllOfCeph() bool {
	c := f.Ceph
	elsewhere := func(o ceph.OSD) bool { return o.Up && !slices.Contains(c.OSDs[f.own()], o.ID) }
	return pve.Single(f.States) && len(c.AskedMons) == len(c.Mons) && !slices.ContainsFunc(c.Map.OSDs, elsewhere)
}

func (f Facts) cephStop(o Options) Verdict {
	want := "Ceph to tolerate that " + strings.Join(append([]string{f.Node}, o.Away...), ", ") + " stop"
	c := f.Ceph
	if f.hasAllOfCeph() {
		return open(CephStop, "Ceph stops with its only node, as the guests do", want)
	}
	look := "ceph osd ok-to-stop " + strings.Join(c.Asked, " ")
	if len(c.Asked) == 0 {
		look = "ceph osd tree; ceph osd metadata"
	}
	if len(c.AskedMons) > 0 {
		look += "; ceph mon ok-to-stop " + strings.Join(c.AskedMons, " ")
	}
	var no []string
	if c.OSDRefusal != "" {
		no = append(no, "ceph osd ok-to-stop "+strings.Join(c.Asked, " ")+": "+c.OSDRefusal)
	}
	if c.MonRefusal != "" {
		no = append(no, "ceph mon ok-to-stop "+strings.Join(c.AskedMons, " ")+": "+c.MonRefusal)
	}
	if len(no) > 0 {
		return closed(CephStop, strings.Join(no, "; "), want, look, "bring Ceph to full redundancy first, size 3 and min_size 2 over three hosts")
	}
	saw := "it holds no OSD and no monitor"
	if len(c.Asked)+len(c.AskedMons) > 0 {
		saw = fmt.Sprintf("it does: OSDs %s, monitors %s", orNone(c.Asked), orNone(c.AskedMons))
	}
	return open(CephStop, saw, want)
}

func orNone(list []string) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.Join(list, ", ")
}
