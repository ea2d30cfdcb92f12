package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// Other packages treat the findings of these two local checks specially.
const (
	CheckZFS    = "zfs"
	CheckShares = "shares"
)

// localCheck implements a check that needs only one node's answer to a read.
type localCheck struct {
	// name defaults to the name of the catalogue's entry that lists the read. look is the default Look of the findings.
	name, look string
	read       frame.Read
	// judge gets the answer. Its findings need neither Node nor Check, and are warnings by default.
	judge func(l Local, text string) []pve.Finding
}

var localByRead = map[string]localCheck{}

// registerLocal is called by the file that implements a check. The catalogue cannot import that code.
func registerLocal(c localCheck) { localByRead[c.read.Name] = c }

// localChecks returns the implementations of the catalogue's local checks, in the catalogue's order.
var localChecks = sync.OnceValue(func() (all []localCheck) {
	for _, entry := range checks.OfStatus() {
		for _, read := range entry.Reads {
			c := localByRead[read]
			c.name = cmp.Or(c.name, entry.Name)
			all = append(all, c)
		}
	}
	return all
})

// LocalChecks are the names of the checks of Local.Findings.
func LocalChecks() (names []string) {
	for _, c := range localChecks() {
		names = append(names, c.name)
	}
	return slices.Compact(names)
}

// LocalReads are the reads whose answers LocalOf understands. Read includes them.
func LocalReads() (reads []frame.Read) {
	for _, c := range localChecks() {
		reads = append(reads, c.read)
	}
	return reads
}

func script(name, text string) frame.Read { return read(name, "sh -c "+shellescape.Quote(text)) }

// alone is shell text that runs "$@" once no process with that command line is left. A process that waits for a dead
// device may survive SIGKILL. Further readings then time out in this wait, which can be killed.
const alone = `pgrep -ax "$1" 2>/dev/null | while read -r pid line; do
	[ "$line" != "$*" ] || while [ -e "/proc/$pid" ]; do sleep 0.2; done
done
"$@"`

// Local is the part of a reading that one node answers for.
type Local struct {
	node Node
	// paths is, by LUN, the most paths that it has on other nodes, or had earlier.
	paths map[string]int
	// before is the node's earlier reading, if there is one. away are the other nodes that count as down.
	before Node
	away   []string
}

// LocalOf takes a node's answers to LocalReads.
func LocalOf(host string, answers frame.Answers) Local {
	return Local{node: Node{NodeState: pve.NodeState{Host: host}, answers: answers}}
}

// Findings are those that Judge reports of the node under LocalChecks.
func (l Local) Findings() (all []pve.Finding) {
	for _, c := range localChecks() {
		all = append(all, c.findings(l)...)
	}
	return all
}

// Since parts the findings into those that stop a run and those that do not. A finding stops it if it is new. Where the
// earlier reading cannot tell, as that of the zero value, its severity decides.
func (l Local) Since(before Local) (stopping, tolerated []pve.Finding) {
	l.before = before.node
	l.paths = mostPaths([]Node{before.node})
	for _, c := range localChecks() {
		old := c.findings(before)
		compared := before.node.answers.Has(c.read.Name)
		for _, f := range c.findings(l) {
			stops := Severe(f)
			if compared {
				stops = f.Severity != pve.Info && !slices.ContainsFunc(old, asBad(f))
			}
			if stops {
				stopping = append(stopping, f)
			} else {
				tolerated = append(tolerated, f)
			}
		}
	}
	return stopping, tolerated
}

// asBad finds an earlier finding of the same subject that had all the losses of f.
func asBad(f pve.Finding) func(pve.Finding) bool {
	return func(old pve.Finding) bool {
		return old.Subject == f.Subject && lists.ContainsAll(old.Losses, f.Losses)
	}
}

// KnowsPools reports whether the ZFS pools were read, even if there are none.
func (l Local) KnowsPools() bool {
	return l.node.answers.Has(zfsRead.Name) && l.node.answers.Get(zfsRead.Name).RC == 0
}

// subjectUnread is that of the finding that a check could not be made.
const subjectUnread = "unread"

// Severe reports whether a finding of Local keeps a run from beginning: it is critical, or a pool is not known to be whole.
func Severe(f pve.Finding) bool {
	return f.Severity == pve.Critical || (f.Check == CheckZFS && (f.Degraded || f.Subject == subjectUnread))
}

func (c localCheck) findings(l Local) (found []pve.Finding) {
	switch text, err := l.node.text(c.read.Name); {
	case errors.Is(err, errAbsent):
	case err != nil:
		found = []pve.Finding{{
			Subject: subjectUnread,
			Saw:     fmt.Sprintf("the state of %s cannot be read: %v", c.name, err),
			Remedy:  "find out why the command fails or hangs",
		}}
	default:
		found = c.judge(l, text)
	}
	for i := range found {
		f := &found[i]
		f.Node, f.Check = l.node.Host, c.name
		f.Severity = cmp.Or(f.Severity, pve.Warning)
		f.Look = cmp.Or(f.Look, c.look)
		if c.name == CheckShares {
			f.Fault = l.shareProblem(f.Subject)
		}
	}
	return found
}

// degraded makes the number of lost parts a finding's level, so that a further loss is a new problem. Parts are counted
// and not named, since a boot may rename disks and cards.
func degraded(f pve.Finding, lost int) pve.Finding {
	f.Degraded = true
	f.Fault.Level = lost
	f.Losses = losses(f.Subject, lost)
	return f
}

func losses(whole string, lost int) (all []pve.Loss) {
	for i := range lost {
		all = append(all, pve.Loss{Part: fmt.Sprintf("%s/%d", whole, i+1)})
	}
	return all
}

// SpaceRead is the read of Local.FileSystems.
var SpaceRead = read("h_df", `df -PB1 / /boot /var/lib/vz`)

// FileSystem is a line of df, in bytes.
type FileSystem pve.DiskFree

// FileSystems are those of the system's folders, each once.
func (l Local) FileSystems() (all []FileSystem, err error) {
	text, err := l.node.text(SpaceRead.Name, 1) // df still answers for the others if a folder is missing
	for line := range strings.Lines(text) {
		row, _ := pve.ParseDiskFree(line)
		if row.Total > 0 && !slices.ContainsFunc(all, func(seen FileSystem) bool { return seen.Mount == row.Mount }) {
			all = append(all, FileSystem(row))
		}
	}
	return all, err
}

// number is 0 for a heading or a dash.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// FailedUnitsCommand prints what FailedUnits reads.
const FailedUnitsCommand = `systemctl list-units --failed --no-legend --plain`

// FailedUnits are the names in systemctl's list.
func FailedUnits(text string) (units []string) {
	for line := range strings.Lines(text) {
		if f := strings.Fields(strings.TrimLeft(line, "● *")); len(f) > 0 {
			units = append(units, f[0])
		}
	}
	return units
}
