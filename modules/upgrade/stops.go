package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// stopScript asks Ceph whether it bears that sets of daemons stop. Each argument is a set: its OSDs and monitors, "0 1/pve1 pve2".
// It prints a line for each answer: the set's number, yes or no, and Ceph's word. Sixteen questions are asked at once.
const stopScript = ceph.AskFunctions + `word() { printf '%s\n' "$1" | grep -m 1 '^Error' || printf '%s\n' "$1" | head -n 1 | cut -c 1-200; }
ask() {
	i=$1 what=$2; shift 2
	if out=$(settled "$what" ok-to-stop "$@"); then echo "$i yes"; else echo "$i no ceph $what ok-to-stop: $(word "$out")"; fi
}
full() { n=$((n+1)); if [ $((n % 16)) -eq 0 ]; then wait; fi; }
n=1 i=0
( echo "$(q mgr stat -f json | grep '{' | tr -d '\n')" ) &
for set in "$@"; do
	if [ -n "${set%%/*}" ]; then ask "$i" osd ${set%%/*} & full; fi
	if [ -n "${set#*/}" ]; then ask "$i" mon ${set#*/} & full; fi
	i=$((i+1))
done
wait
echo end`

// cephFacts are what a proof wants to know of Ceph: whether it bears that each of the nodes stops, together with those that are
// away. What comes of nodes that are away does not count while there are any, or, with unsettled, something of them is still in place.
func (w *world) cephFacts(ctx context.Context, t module.Target, nodes, away, accept []string, unsettled bool) *rolling.Ceph {
	if w.ceph == nil && w.silence == "" {
		return nil
	}
	if w.ceph == nil {
		return &rolling.Ceph{Unknown: w.silence}
	}
	c := &rolling.Ceph{OSDs: map[string][]int{}, Monitors: w.monitors(), Quorum: w.ceph.Status.QuorumNames}
	for _, o := range w.ceph.Map.OSDs {
		if node := nodeOf(o); node != "" {
			c.OSDs[node] = append(c.OSDs[node], o.ID)
		}
		if !o.Up && o.In { // Ceph does without one that is out; the placement groups say whether it has finished
			c.Down = append(c.Down, o.ID)
		}
	}
	unsettled = unsettled || len(away) > 0
	if c.Dirty = w.ceph.Status.Clean(); unsettled {
		c.Dirty = w.ceph.Status.Serving()
	}
	c.Complaints = slices.DeleteFunc(w.ceph.Status.Unmuted(), func(complaint ceph.Complaint) bool {
		return gates.Harmless(complaint.Check, unsettled, accept)
	})
	if len(nodes) > 0 {
		c.Complaints = append(c.Complaints, w.flagComplaints(ctx, t, away, accept)...)
	}
	var sets []string
	var asked [][]string
	for _, node := range nodes {
		group := append([]string{node}, away...)
		var osds, mons []string
		for _, name := range group {
			for _, id := range c.OSDs[name] {
				osds = append(osds, fmt.Sprint(id))
			}
			if slices.Contains(c.Monitors, name) {
				mons = append(mons, name)
			}
		}
		if len(osds)+len(mons) > 0 {
			asked, sets = append(asked, group), append(sets, strings.Join(osds, " ")+"/"+strings.Join(mons, " "))
		}
	}
	w.askStops(ctx, t, c, sets, asked)
	return c
}

// acceptedChecks are the health checks of Ceph that the arguments let pass.
func (a drainArgs) acceptedChecks() []string {
	if slices.Contains(a.Ignore, gates.CephFlags) {
		return slices.Concat(a.Accept, []string{ceph.ClusterFlagsCheck, ceph.OSDFlagsCheck})
	}
	return a.Accept
}

// flagComplaints are the flags that would close the gate of a drain, each under the name of its health check. A noout that a node's
// ledger accounts for does not count; only nodes that have one are asked.
func (w *world) flagComplaints(ctx context.Context, t module.Target, away, accept []string) (out []ceph.Complaint) {
	var own []string
	for _, node := range w.Names() {
		switch buckets := w.buckets(node); {
		case slices.Contains(away, node):
			own = append(own, buckets...)
		case slices.ContainsFunc(buckets, w.nooutSet):
			noout, _, _ := fromLedger(ctx, t, node)
			own = append(own, noout...)
		}
	}
	for _, flag := range ceph.MaintenanceFlags(w.ceph.Status, w.ceph.Map, own) {
		if !slices.Contains(accept, flag.Check()) {
			out = append(out, ceph.Complaint{Check: flag.Check(), Message: flag.String() + " flag(s) set"})
		}
	}
	return out
}

// awaitCeph waits for a Ceph that was silent. Until it answers, it is not known whether the node needs noout: even an empty node does
// not count as drained.
func (w *world) awaitCeph(ctx context.Context, t module.Target, node string, wait time.Duration) error {
	why := w.silence
	answers := func(ctx context.Context) error {
		if w.askCeph(ctx, t, w.actors(node, nil)); w.silence != "" {
			return errors.New(w.silence)
		}
		return nil
	}
	if wait > 0 && t.WaitFor(ctx, module.Condition{Name: "Ceph answers", Check: answers, Timeout: wait, Every: 5 * time.Second}) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return module.Refusals{{
		Host: node, Gate: "drain " + node, Saw: "Ceph does not answer: " + why, Want: "an answer from Ceph: an unknown state is not safe",
		Look: "ceph -s; ceph health detail", Fix: "bring its monitors back",
	}}
}

// monitors are the nodes with a monitor.
func (w *world) monitors() []string {
	if w.ceph.Conf == nil {
		return w.ceph.Status.QuorumNames
	}
	return union(w.ceph.Conf.Daemons("mon"), w.ceph.Status.QuorumNames) // a monitor needs no section
}

func (w *world) askStops(ctx context.Context, t module.Target, c *rolling.Ceph, sets []string, asked [][]string) {
	if len(sets) == 0 {
		return
	}
	r, err := members.Try(ctx, t, w.ceph.From, transport.Command{Script: stopScript, Argv: sets, Timeout: time.Duration(2+len(sets)/4) * time.Minute})
	if err != nil {
		c.Unknown = err.Error()
		return
	}
	answers := make([][]rolling.StopAnswer, len(sets)) // one of its OSDs, one of its monitors
	ended := false
	for line := range strings.Lines(r.Out()) {
		line = strings.TrimSpace(line)
		var i int
		var said string
		if n, _ := fmt.Sscanf(line, "%d %s", &i, &said); n == 2 && i < len(asked) {
			_, why, _ := strings.Cut(strings.TrimPrefix(line, fmt.Sprintf("%d %s", i, said)), " ")
			answers[i] = append(answers[i], rolling.StopAnswer{Nodes: asked[i], OK: said == "yes", Said: strings.TrimSpace(why)})
		}
		if _, rest, ok := strings.Cut(line, `"active_name":"`); ok {
			c.Manager, _, _ = strings.Cut(rest, `"`)
		}
		ended = ended || line == "end"
	}
	for i, set := range sets {
		osds, mons, _ := strings.Cut(set, "/")
		questions := min(len(osds), 1) + min(len(mons), 1)
		if len(answers[i]) != questions {
			ended = false
			break
		}
		answer := answers[i][0]
		if questions == 2 && answer.OK {
			answer = answers[i][1] // the one that says no, if there is one
		}
		c.Stop = append(c.Stop, answer)
	}
	if !ended {
		c.Unknown = "Ceph did not answer all queries"
	}
}
