package infra

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The work on a QDevice's host and the work on a node exclude each other by the cluster's lease. But an installation or a
// reboot outlasts a killed run and its lease. This file finds such work.

// WorkProbe asks a machine for the work that continues without pxrun.
func WorkProbe() transport.Command {
	return transport.Command{Timeout: 20 * time.Second, Script: "# list the work that outlasts a run\n" + detach.ListCommand("") + ` || exit
if command -v systemctl >/dev/null; then
	systemctl is-active --quiet pxrun-upgrade && echo patching
	systemctl is-system-running
	systemctl is-enabled --quiet corosync-qnetd && ! systemctl is-active --quiet corosync-qnetd && echo qnetd-down
elif [ -s /run/pxrun-upgrade.pid ]; then
	grep -qsa pxrun-upgrade "/proc/$(cat /run/pxrun-upgrade.pid)/cmdline" && echo patching
fi
echo answered`}
}

// Work is a machine's answer to WorkProbe. The zero value is that of a machine that has not answered.
type Work struct {
	Answered bool
	// Jobs are the names of the running detached jobs.
	Jobs []string
	// GoesDown says that a shutdown has begun, or was ordered.
	GoesDown            bool
	patching, qnetdDown bool
}

// ParseWork reads the output of WorkProbe.
func ParseWork(text string) Work {
	lines := strings.Split(text, "\n")
	has := func(line string) bool { return slices.Contains(lines, line) }
	w := Work{Answered: has("answered"), patching: has("patching"), GoesDown: has("stopping"), qnetdDown: has("qnetd-down")}
	for _, job := range detach.ParseList(text) {
		if job.State == "running" {
			w.Jobs = append(w.Jobs, job.Name)
		}
	}
	return w
}

// Running describes the work, or is "".
func (w Work) Running() string {
	switch {
	case w.GoesDown:
		return "is about to go down"
	case w.patching:
		return "is installing updates"
	case len(w.Jobs) > 0:
		return "is running the job " + w.Jobs[0]
	}
	return ""
}

// Threat says why a node that still votes may be about to lose its vote, or is "". A node stops answering early in its
// shutdown, and an installation may restart corosync.
func (w Work) Threat(installations ...string) string {
	if !w.Answered {
		return "does not answer"
	}
	w.Jobs = lists.Filter(w.Jobs, func(job string) bool { return slices.Contains(installations, job) })
	return w.Running()
}

// WorkNotes begins the names of the files that have a WorkNote.
const WorkNotes = "/etc/pve/priv/pxrun-qdevice-work."

// WorkNote tells a cluster that a run has begun to work on a machine that its QDevice depends on.
type WorkNote struct {
	Run string `json:"run"`
	// Machine is a host of the site, unless Guest is set.
	Machine string `json:"machine"`
	Cluster string `json:"cluster,omitempty"`
	Guest   int    `json:"guest,omitempty"`
	// Until is when the work counts as ended, if the machine cannot be asked.
	Until time.Time `json:"until"`
}

// NewWorkNote returns the note for work that begins now.
func NewWorkNote(m Machine, run string, now time.Time) WorkNote {
	limit := 15 * time.Minute
	if m.Installs {
		limit = 4 * time.Hour // as long as pxrun follows an installation
	}
	n := WorkNote{Run: run, Machine: m.Name, Until: now.Add(limit).UTC().Truncate(time.Second)}
	if m.powersOff {
		n.Cluster, n.Guest = m.Cluster, m.GuestID
	}
	return n
}

// File is where the note is stored.
func (n WorkNote) File() string { return WorkNotes + n.Machine }

// Write stores the note.
func (n WorkNote) Write() transport.Command {
	text, _ := json.Marshal(n) // it has only plain values
	return transport.Command{Script: `printf '%s\n' "$2" >"$1"`, Argv: []string{n.File(), string(text)}, Mutates: true, Timeout: 20 * time.Second}
}

// Remove deletes the note.
func (n WorkNote) Remove() transport.Command {
	return transport.Command{Argv: []string{"rm", "-f", "--", n.File()}, Mutates: true, Timeout: 20 * time.Second}
}

// ListWorkNotes prints the notes of a cluster.
var ListWorkNotes = transport.Command{
	Script: `for f in ` + WorkNotes + `*; do cat "$f" 2>/dev/null || [ ! -e "$f" ] || exit; done`, Timeout: 20 * time.Second,
}

// ParseWorkNotes skips a note that is not complete, because the work begins only after its note is written.
func ParseWorkNotes(text []byte) (notes []WorkNote) {
	for line := range bytes.Lines(text) {
		var n WorkNote
		if json.Unmarshal(line, &n) == nil && n.Machine != "" {
			notes = append(notes, n)
		}
	}
	return notes
}

// Harms says why a node must not rely on the QDevice's vote now. w is the answer of the note's machine.
func (n WorkNote) Harms(w Work, now time.Time) []Harm {
	state, fix := w.Running(), "wait until that work has ended"
	switch {
	case state != "":
	case now.After(n.Until):
		return nil
	case !w.Answered:
		state, fix = "cannot be asked whether that work has ended", "if it has ended, run this on a node: rm "+n.File()
	case w.qnetdDown: // the nodes may not have noticed yet
		state, fix = "does not run corosync-qnetd", "on "+n.Machine+": systemctl restart corosync-qnetd"
	default:
		return nil
	}
	return []Harm{Machine{Name: n.Machine}.passing(Busy, "qdevice", module.Diagnosis{
		Saw:  fmt.Sprintf("quorum would depend on the QDevice, but run %s has begun to work on %s, which %s", n.Run, n.Machine, state),
		Want: "no work on the QDevice's host", Look: "cat " + n.File(), Fix: fix,
	})}
}

// LeaseHarm is the harm of interrupting the machine without the lease of a cluster that uses its QDevice.
func (m Machine) LeaseHarm(cluster string, cause error) Harm {
	why, _, _ := strings.Cut(cause.Error(), "\n")
	return m.passing(Busy, "lease", module.Diagnosis{
		Saw:  fmt.Sprintf("the cluster %s depends on %s for its QDevice, and the cluster's lease is not available: %s", cluster, m.Label, why),
		Want: "no other run on that cluster", Look: "pxrun status", Fix: "wait for that run to finish",
	})
}

func (m Machine) passing(check, reason string, d module.Diagnosis) Harm {
	h := m.harm(check, reason, d)
	h.MayPass = true
	return h
}

// QuorateUsers returns the quorate nodes of a cluster whose QDevice depends on the machine. A node's own cluster is left to
// the node's gates.
func (c Cluster) QuorateUsers(m Machine) (nodes []string) {
	uses := m.Cluster == c.Name && slices.Contains(c.Declared[m.GuestID], string(QDevice)) ||
		slices.ContainsFunc(c.services(m), func(l Location) bool { return l.kind == string(QDevice) && m.isAt(l) })
	if !uses && c.Site != nil {
		s, id := c.servers(m)
		uses = s.Has(id, QDevice)
	}
	for node, q := range c.Votes {
		if uses && q.Quorate && !c.hasNode(m) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// HarmsOfThreats is the harm of losing the QDevice together with the nodes that have a Threat, given by node. It is empty
// if the vote is needed already, which Dependents reports.
func (c Cluster) HarmsOfThreats(m Machine, threats map[string]string) []Harm {
	left, needed := c.votesWithoutDevice(m)
	users := c.QuorateUsers(m)
	if left < needed || len(users) == 0 {
		return nil
	}
	var reasons []string
	for _, member := range c.Votes[users[0]].Members {
		if threat := c.threatTo(member, m, threats); threat != "" {
			left -= member.Votes
			reasons = append(reasons, threat)
		}
	}
	if left >= needed {
		return nil
	}
	return []Harm{m.passing(Check, "vote", module.Diagnosis{
		Saw:  fmt.Sprintf("the cluster %s may soon need the QDevice's vote, which depends on %s: %s", c.Name, m.Label, strings.Join(reasons, ", ")),
		Want: "quorum without the QDevice", Look: "pxrun status", Fix: "wait until the nodes are idle and reachable",
	})}
}

// threatTo returns the threat to a member of corosync, with its name. A member that the site does not declare has none.
func (c Cluster) threatTo(member pve.QuorumMember, m Machine, threats map[string]string) string {
	for node, q := range c.Votes {
		if q.NodeID != member.ID {
			continue
		}
		if threats[node] == "" || slices.Contains(m.Along, node) { // Along is counted already
			return ""
		}
		return node + " " + threats[node]
	}
	if c.VotesUnread {
		return member.Name + " " + Work{}.Threat()
	}
	return ""
}
