package snapshot

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Census names the things of a cluster, such as "user ann@pve". A rehearsal of a recovery compares two (ADR 116).
type Census map[string]Fields

// Fields are the settings of a thing, each with a checksum in place of its value.
type Fields map[string]string

const (
	// present is a field whose value is secret, or does not matter.
	present = "set"
	// unique is a field that no other cluster can have alike, such as a token's secret.
	unique = "unique"
)

func (c Census) thing(name string) Fields {
	if c[name] == nil {
		c[name] = Fields{}
	}
	return c[name]
}

// set ignores an empty value, and the order within a list.
func (f Fields) set(name, value string) {
	parts := strings.FieldsFunc(clean(value), func(r rune) bool { return strings.ContainsRune(",; \t\n", r) })
	slices.Sort(parts)
	switch {
	case strings.TrimSpace(value) == "":
	case telling.MatchString(name), slices.Contains([]string{"keys", "client-key", "tfa"}, name):
		f[name] = present
	case secret.ByName(name, value), secret.InText(value):
		f[name] = present
	default:
		f[name] = checksum(strings.Join(parts, ","))
	}
}

// checksum is too short to give a text away.
func checksum(text string) string { return fmt.Sprintf("%.2x", sha256.Sum256([]byte(text))) }

// Loss is how a thing differs after a recovery.
type Loss struct {
	Thing string `json:"thing"`
	// Missing says that it does not come back, and New that only the recovered cluster has it.
	Missing bool `json:"missing,omitempty"`
	New     bool `json:"new,omitempty"`
	// Lacks and Differs name fields.
	Lacks   []string `json:"lacks,omitempty"`
	Differs []string `json:"differs,omitempty"`
	// Node and Status are those of a guest that comes back on another node, or with another status.
	Node   string `json:"node,omitempty"`
	Status string `json:"status,omitempty"`
	// OldDisks are the storages that outlive the cluster, and keep a guest's disks beside the restored ones.
	OldDisks []string `json:"old_disks,omitempty"`
}

func (l Loss) String() string { return l.Thing + ": " + strings.Join(l.clauses(), "; ") }

func (l Loss) clauses() (all []string) {
	add := func(applies bool, text string) {
		if applies {
			all = append(all, text)
		}
	}
	add(l.Missing, "is not restored")
	add(l.New, "is added")
	add(l.Node != "", "is on "+l.Node)
	add(l.Status != "", "is "+l.Status)
	add(l.Lacks != nil, "is missing "+strings.Join(l.Lacks, ", "))
	add(l.Differs != nil, "differs in "+strings.Join(l.Differs, ", "))
	add(l.OldDisks != nil, "its old disks stay unused on "+strings.Join(l.OldDisks, ", "))
	return all
}

// Losses lists how the cluster that a rehearsal has recovered differs from this one. Both need a census.
func (s *Snapshot) Losses(recovered *Snapshot) []Loss {
	after, found := maps.Clone(recovered.Census), map[string]Loss{}
	old, backups := map[int]Guest{}, s.chosenBackups()
	for _, g := range s.Guests {
		old[g.ID] = g
	}
	for _, g := range recovered.Guests {
		name := guestName(g.Kind, g.ID)
		l := Loss{OldDisks: s.outlivingStorages(old[g.ID])}
		b, restored := backups[name]
		switch {
		case restored:
			after[name] = b.unreduced(after[name])
		case l.OldDisks != nil: // the lab has them only on shares; beside them no blank guest is created
			delete(after, name)
		default:
			l.Lacks = []string{"all data"}
		}
		if old[g.ID].Node != g.Node {
			l.Node = g.Node
		}
		if old[g.ID].Running != g.Running {
			l.Status = map[bool]string{true: "running", false: "stopped"}[g.Running]
		}
		found[name] = l
	}
	var losses []Loss
	for _, name := range keysOf(s.Census, after) {
		l := found[name]
		switch {
		case after[name] == nil:
			l = Loss{Missing: true}
		case s.Census[name] == nil:
			l = Loss{New: true}
		case l.Lacks != nil: // the settings of a blank guest do not matter
		default:
			l.compare(s.Census[name], after[name])
		}
		l.Thing = name
		if l.clauses() != nil {
			losses = append(losses, l)
		}
	}
	return losses
}

func (l *Loss) compare(before, after Fields) {
	for _, name := range keysOf(before, after) {
		switch {
		case before[name] == "" && after[name] == unique: // such as an old disk, which is listed as that
		case after[name] == "", before[name] == unique:
			l.Lacks = append(l.Lacks, name)
		case before[name] != after[name]:
			l.Differs = append(l.Differs, name)
		}
	}
}

func keysOf[M ~map[string]V, V any](a, b M) []string {
	return lists.SortedSet(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
}
