package gates

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// silent is the verdict on a Ceph that does not answer.
func silent(why string) Verdict {
	return closed(Ceph, why, "a response from Ceph, to verify that it is safe to continue", "ceph -s; ceph health detail", ceph.SilenceRemedy).
		about(ceph.UnavailableProblem())
}

// ofAbsence are health checks that say no more than that OSDs are away. ofOutage also follow from a long absence.
var (
	ofAbsence = []string{"OSD_HOST_DOWN", "PG_DEGRADED"}
	ofOutage  = append([]string{"OSD_RACK_DOWN", "OSD_DATACENTER_DOWN", "OBJECT_MISPLACED"}, ofAbsence...)
)

// ofSettings are health checks that stay until somebody changes a setting or a disk: they are not waited for.
var ofSettings = []string{"POOL_NO_REDUNDANCY", "TOO_FEW_OSDS", "DEVICE_HEALTH"}

// ceph judges Ceph; without any there is nothing to judge.
func (f Facts) ceph(o Options) []Verdict {
	c := f.Ceph
	if c == nil {
		return nil
	}
	if c.Silence != "" {
		return []Verdict{c.explainSilence(f.Node, silent(c.Silence))}
	}
	health, stop := f.CephHealth(o), f.cephStop(o)
	busy := strings.Contains(c.OSDRefusal, "EBUSY") || strings.Contains(c.MonRefusal, "EBUSY") // as Ceph answers
	// A whole Ceph that cannot spare the node has too few copies or monitors, and waiting adds none.
	stop.Lasting = health.OK && !o.InBlock && len(o.Away) == 0 && busy
	return []Verdict{health, f.CephFlags(o), stop}
}

// CephFlags looks for flags that others have set: somebody works on Ceph, or has left something behind.
func (f Facts) CephFlags(o Options) Verdict {
	const want, look = "no maintenance flags except the flags that this run has set", "ceph osd dump | grep flags"
	c := f.Ceph
	var bad faults
	own := slices.Concat(o.Noout, c.buckets(f.namesIn(slices.Concat(o.Away, o.Ours))))
	restarting := slices.ContainsFunc(f.Workers, Worker.disturbsCeph) // a bulk restart removes its own noout
	for _, flag := range ceph.MaintenanceFlags(c.Status, c.Map, own) {
		neighbour := o.InBlock && flag.Name == "noout" && flag.On != "" // another node of the block may have begun since
		bad = append(bad, fault{
			problem: ceph.FlagProblem(flag.Name, flag.On), saw: "a Ceph flag is set: " + flag.String(),
			fix: "if no one is working on Ceph: " + flag.Unset(), lasting: !neighbour && !restarting,
		})
	}
	return bad.verdict(CephFlags, "no flag was set outside this run", want, look, "")
}

// hasAllOfCeph reports whether the site is one node, and no other machine has a part of its Ceph.
func (f Facts) hasAllOfCeph() bool {
	c := f.Ceph
	elsewhere := func(o ceph.OSD) bool { return o.Up && !slices.Contains(c.OSDs[f.own()], o.ID) }
	return pve.Single(f.States) && len(c.AskedMons) == len(c.Mons) && !slices.ContainsFunc(c.Map.OSDs, elsewhere)
}

func (f Facts) cephStop(o Options) Verdict {
	want := "Ceph to tolerate stopping " + strings.Join(append([]string{f.Node}, o.Away...), ", ")
	c := f.Ceph
	if f.hasAllOfCeph() {
		return open(CephStop, "Ceph has only this node, and stops together with the guests", want)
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
	if len(no) > 0 && !slices.ContainsFunc(no, ceph.RefusesStop) {
		return closed(CephStop, "no answer from "+strings.Join(no, "; "), want, look, ceph.UnansweredRemedy).about(ceph.UnavailableProblem())
	}
	if len(no) > 0 {
		fix := cmp.Or(c.Map.StopRemedy(), "restore full Ceph redundancy first (size 3 and min_size 2 across three hosts)")
		return closed(CephStop, strings.Join(no, "; "), want, look, fix).about(rolling.CephStopProblem(f.Node))
	}
	if why := c.Map.StretchForbidsStop(c.Status, c.Asked, c.AskedMons); why != "" {
		return closed(CephStop, why, want, "ceph osd tree; ceph mon dump", "bring the other nodes and monitors back first").about(rolling.CephStopProblem(f.Node))
	}
	saw := "the node has no OSD and no monitor"
	if len(c.Asked)+len(c.AskedMons) > 0 {
		saw = fmt.Sprintf("safe to stop: OSDs %s, monitors %s", orNone(c.Asked), orNone(c.AskedMons))
	}
	return open(CephStop, saw, want)
}

func orNone(list []string) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.Join(list, ", ")
}
