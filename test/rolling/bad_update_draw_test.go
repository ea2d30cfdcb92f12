package rolling_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// The guests that a night adds to those of draw.
const (
	plainVM = 150 + iota
	container
	replicated
	brokenVM
	firstNew
)

// drawBusy makes a cluster in which most symptoms can show.
func drawBusy(r *rand.Rand) shape {
	s := draw(r)
	s.args[slices.Index(s.args, "soak=10s")] = "soak=" + oneOf(r, "10s", "1m", "3m")
	s.zfs = r.IntN(3) == 0
	add := func(id int, kind, storage string, ha bool) {
		spec := guest.Spec{ID: id, Type: kind, Running: true, Disks: []guest.Disk{{Storage: storage, SizeGiB: 1}}}
		s.guests = append(s.guests, placed{node: anyNode(r, s), Spec: spec, ha: ha, mayStop: kind == "lxc"})
	}
	add(plainVM, "qemu", "san", r.IntN(2) == 0)
	add(container, "lxc", "san", r.IntN(2) == 0)
	if s.zfs {
		add(replicated, "qemu", "tank", false)
	}
	for i, g := range s.guests {
		s.guests[i].Agent = g.Type != "lxc" && r.IntN(3) > 0
	}
	return s
}

// symptom is a fault of the lab that comes with a bad update.
type symptom struct {
	kind, value string
	phase       string // "" if it may come at any moment
	match       string // the program that fails
	feature     string // "" if it is an incident
	fits        func(shape) bool
	// latency is how long the node takes to show it to anybody.
	latency time.Duration
}

func (s symptom) pauses() bool { return s.latency > 0 }

func (s symptom) kills() bool {
	return slices.Contains([]string{"guest-crash", "guest-kill", "guest-oom", dyingInit.kind}, s.kind)
}

func (s symptom) costsVote() bool {
	return s.kind == "reset" || s.value == "corosync" || s.value == "pve-cluster"
}

func (s symptom) failsStarts() bool { return strings.HasPrefix(s.phase, "guest:start") }

// persists reports whether the symptom strikes at once, each time that its phase comes.
func (s symptom) persists() bool {
	return s.kind == "fail" || s.kind == silentAgent || s.kind == dyingInit.kind
}

const statusRound = 10 * time.Second // of pvestatd

const silentAgent = "guest-agent-silent"

func hasZFS(s shape) bool { return s.zfs }

var symptoms = []symptom{
	{kind: "reset"},
	{kind: "kernel-oops"},
	{kind: "nic-hang"},
	{kind: "daemon-crash", value: "pvedaemon"},
	{kind: "daemon-crash", value: "pvestatd"},
	{kind: "daemon-crash", value: "pve-cluster"},
	{kind: "daemon-crash", value: "corosync"},
	{kind: "daemon-crash", value: "ceph-osd", fits: hasCeph},
	{kind: "daemon-crash", value: "ceph-mgr", fits: hasCeph},
	{kind: "zfs-pool", value: "tank:degraded", fits: hasZFS},
	{kind: "guest-crash", phase: "guest:arrived:vm"},
	{kind: "guest-crash", phase: "guest:arrived:ct"},
	{kind: "guest-kill", phase: "guest:arrived"},
	{kind: "guest-oom", phase: "guest:arrived:vm"},
	{kind: "guest-io-error", phase: "guest:arrived:vm", latency: statusRound},
	{kind: "guest-internal-error", phase: "guest:arrived:vm", latency: statusRound},
	{kind: silentAgent, phase: "guest:arrived:vm"},
	{kind: "fail", value: "start failed: QEMU exited with code 1", phase: "guest:start:vm"},
	{kind: "fail", value: "startup for container failed", phase: "guest:start:ct"},
	{kind: "fail", value: "job failed with err -5 - Input/output error", phase: "backup:run"},
	{kind: "fail", value: "command 'zfs send' failed: exit code 1", phase: "replication:sync", fits: hasZFS},
}

// drawUpdate arms the setting's failure. Without one, it makes two of three updates bad.
func (n *night) drawUpdate(r *rand.Rand) symptom {
	if s := n.setting.failure; s.kind != "" {
		n.fault(n.failureOf(s, oneOf(r, n.suspects()...)))
		return s
	}
	if r.IntN(3) == 0 {
		if n.owners == nil || n.owners.IntN(4) > 0 {
			return symptom{}
		}
		after := time.Duration(15+n.owners.IntN(120)) * time.Second
		n.fault(lab.Fault{Kind: dyingInit.kind, Phase: dyingInit.phase, Package: oneOf(n.owners, n.suspects()...), Every: true, After: after})
		return dyingInit
	}
	s := oneOf(r, lists.Filter(symptoms, func(s symptom) bool { return s.fits == nil || s.fits(n.shape) })...)
	f := lab.Fault{
		Kind: s.kind, Value: s.value, Target: cmp.Or(n.setting.target, oneOf(r, "", "", "", anyNode(r, n.shape))),
		Package: oneOf(r, n.suspects()...),
		Phase:   cmp.Or(s.phase, oneOf(r, "", "boot:done", "guest:arrived")),
	}
	if f.Phase == "boot:done" && !n.setting.has(newKernel) { // no node reboots
		f.Phase = ""
	}
	f.Every = s.persists()
	if !f.Every {
		f.After = time.Duration(oneOf(r, 0, r.IntN(30), r.IntN(300))) * time.Second
	}
	n.fault(f)
	if s.phase == "backup:run" {
		for range 3 * n.shape.nodes {
			n.sometimes(r, "vzdump ID")
		}
	}
	return s
}

func (n *night) failureOf(s symptom, suspect string) lab.Fault {
	f := lab.Fault{Kind: s.kind, Value: s.value, Target: n.setting.target, Package: suspect, Match: s.match, Every: true}
	if s.phase != "" {
		name, _, _ := strings.Cut(suspect, "=")
		f.Phase = s.phase + ":" + name
	}
	return f
}

// drawPast gives the cluster its jobs, and what was broken before the night.
func (n *night) drawPast(r *rand.Rand) {
	for _, from := range n.w.lab.Guests().Where(replicated) {
		to := oneOf(r, lists.Filter(n.shape.names(), func(node string) bool { return node != from })...)
		n.w.must(from, fmt.Sprintf("pvesr create-local-job %d-0 %s --schedule '*/2'", replicated, to))
	}
	node := anyNode(r, n.shape)
	switch kind := oneOf(r, "", "", "kernel-oops", "nic-hang", "daemon-crash", silentAgent, "start"); kind {
	case "":
	case "start":
		spec := guest.Spec{ID: brokenVM, Options: map[string]string{"net0": "virtio,bridge=gone"}}
		require.NoError(n.t, n.w.lab.AddGuest(n.ctx, node, spec))
		start := func() { n.command(node, fmt.Sprintf("qm start %d", brokenVM)) }
		start()
		n.later(time.Minute+sometime(r, n.shape), start)
	default:
		n.happen(lab.Fault{Kind: kind, Target: node})
	}
	n.w.pass(time.Minute)
}

// The deeds of ordinary life: events of the lab, and commands on the node of a guest.
var (
	stops = []string{"guest-poweroff", "TOOL shutdown ID", "TOOL stop ID", "TOOL stop ID && sleep 40 && TOOL start ID"}
	deeds = append([]string{
		"guest-reboot", "TOOL reboot ID", "TOOL start ID", "TOOL migrate ID OTHER LIVE", "vzdump ID", "vzdump ID --mode stop",
		"qm create NEW --memory 512 --scsi0 san:1 --net0 virtio,bridge=vmbr0 --start 1",
	}, stops...)
)

func (n *night) drawLife(r *rand.Rand) {
	for range r.IntN(8) {
		n.sometimes(r, oneOf(r, deeds...))
	}
}

// sometimes plans a deed with some guest.
func (n *night) sometimes(r *rand.Rand, text string) {
	g := oneOf(r, lists.Filter(n.shape.guests, func(g placed) bool { return !g.Template && !slices.Contains(g.Tags, "db") })...)
	tool, live := "qm", "--online"
	if g.Type == "lxc" {
		tool, live = "pct", "--restart"
	}
	if g.ha { // Proxmox VE always refuses that
		text = strings.TrimSuffix(text, " --mode stop")
	}
	id, fresh := strconv.Itoa(g.ID), firstNew+r.IntN(800)
	words := strings.NewReplacer("TOOL", tool, "ID", id, "OTHER", anyNode(r, n.shape), "LIVE", live, "NEW", strconv.Itoa(fresh))
	n.later(sometime(r, n.shape), func() {
		state, found := lists.Find(n.w.lab.Guests().List(), func(s guest.State) bool { return s.ID == g.ID })
		if !found || !n.w.lab.Machine(state.Node).Accepting() {
			return
		}
		d := deed{placed: g, text: text, wasDown: len(state.Runs) == 0}
		d.node = state.Node
		if d.has("NEW") {
			d.ID = fresh
		}
		n.oracle.beforeDeed(d)
		if strings.HasPrefix(text, "guest-") {
			n.happen(lab.Fault{Kind: text, Target: d.node, Value: id})
		} else if out, ok := n.command(d.node, words.Replace(text)); !ok {
			d.output = out
			d.failedDown = len(n.w.lab.Guests().Where(g.ID)) == 0
		}
		n.oracle.afterDeed(d)
	})
}

// deed is what a user, or the guest itself, does to one guest.
type deed struct {
	placed
	text    string // one of deeds
	wasDown bool
	// output is that of a failed command. failedDown says that the guest was down after the failure.
	output     string
	failedDown bool
}

func (d deed) has(word string) bool { return strings.Contains(d.text, word) }

func (d deed) interrupts() bool {
	return slices.Contains(stops, d.text) || d.has("reboot") || d.has("stop")
}

// command is a person's. It may be refused, as when the guest is locked.
func (n *night) command(node, script string) (out string, ok bool) {
	n.log("on %s: %s", node, script)
	out, code := n.w.on(node, script)
	if code != 0 {
		n.log("%s: exit %d: %q", script, code, out[max(0, len(out)-160):])
	}
	return out, code == 0
}

// happen lets an event happen if it can.
func (n *night) happen(f lab.Fault) {
	if _, err := n.w.lab.AddFault(f); err == nil {
		n.log("on %s: %s %s", f.Target, f.Kind, f.Value)
	}
}
