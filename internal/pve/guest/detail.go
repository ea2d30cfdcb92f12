package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Detail is one guest with its whole config. Status is set only if it was read from the guest's own node; Pool is not set.
type Detail struct {
	Guest
	// Current are the options in effect, Options those after the next start. The cloud-init password is in neither.
	Current, Options map[string]string
	// History are the snapshots, oldest first.
	History []Snapshot
	// Saved are the options of each snapshot.
	Saved map[string]map[string]string
}

// Snapshot is a snapshot of a guest.
type Snapshot struct {
	Name, Description, Parent string
	Time                      int64
	Memory                    bool
	// State is "prepare" or "delete" while it is incomplete.
	State string
}

// Snapshot returns the snapshot of a name.
func (d Detail) Snapshot(name string) (Snapshot, bool) {
	return lists.Find(d.History, func(s Snapshot) bool { return s.Name == name })
}

// Running reports whether the guest's process exists.
func (d Detail) Running() bool { return d.Status == "running" }

// ErrNoGuest means that a quorate node has no config with the ID.
var ErrNoGuest = errors.New("no such guest")

// ReadDetail reads one guest in one round trip, without starting Perl. The answer does not grow with the cluster.
func ReadDetail(ctx context.Context, node string, conn transport.Conn, id int) (Detail, error) {
	list := listRunningOf([]Guest{{ID: id, Kind: VM}, {ID: id, Kind: CT}})
	d, answers, err := readDetail(ctx, node, conn, id, frame.Read{Name: "running", Seconds: readSeconds, Command: "sh -c " + shellescape.Quote(list)})
	if err != nil || d.Node != node {
		return d, err
	}
	running, err := parseRunning(node, answers.Get("running").Text, answers.Get("running").RC)
	if d.Status = "stopped"; running[id] != "" {
		d.Status = "running"
	}
	return d, err
}

// readDetail reads a guest without its status. It also returns the answers to some more reads.
func readDetail(ctx context.Context, node string, conn transport.Conn, id int, more ...frame.Read) (d Detail, _ frame.Answers, _ error) {
	configs := fmt.Sprintf(`for f in /etc/pve/nodes/*/qemu-server/%[1]d.conf /etc/pve/nodes/*/lxc/%[1]d.conf; do
[ -e "$f" ] || continue; echo "==> $f <=="; sed /^cipassword:/d "$f" || exit; done; :`, id)
	more = append(more, frame.Read{Name: "config", Seconds: readSeconds, Pmxcfs: true, Command: "sh -c " + shellescape.Quote(configs)})
	replication := frame.InFamily(forms.Guests, pve.ReplicationFile.Read("replication").SectionsOf(id))
	answers, err := frame.Ask(ctx, conn, frame.Command(probeTimeout, slices.Concat(ha.ReadsOf(id), more, replication)...))
	if err != nil {
		return d, answers, fmt.Errorf("%s: %w", node, err)
	}
	state, found := ha.Of(node, answers), ParseConfigs(answers.Get("config").Text)
	switch unread := cmp.Or(state.Unread["resources"], state.Unread["manager"]); {
	case !state.Quorate:
		return d, answers, fmt.Errorf("%s has no quorum", node)
	case unread != "":
		return d, answers, fmt.Errorf("%s: cannot read the HA state: %s", node, unread)
	case answers.Get("config").RC != 0 || len(found) > 1:
		return d, answers, fmt.Errorf("%s: cannot read the config", node)
	case len(found) == 0:
		return d, answers, ErrNoGuest
	}
	d = ParseDetail(found[0], string(answers.Get("config").Text))
	d.Jobs = lists.Filter(storage.ParseJobs(answers.Text("replication")), func(j Job) bool { return j.Guest == id })
	if resource, ok := state.Resource(d.SID()); ok {
		d.Managed.State = resource.State
		d.Managed.Service, d.Managed.Known = state.Service(d.SID())
	}
	return d, answers, nil
}

// ParseDetail adds what Parse leaves out of a config: all options, descriptions and pending changes.
func ParseDetail(g Guest, text string) Detail {
	d := Detail{Guest: g, Saved: map[string]map[string]string{}}
	for i, section := range strings.Split("\n"+text, "\n[") {
		header, body, _ := strings.Cut(section, "\n")
		name, values := strings.TrimSuffix(strings.TrimSpace(header), "]"), sectionOptions(body)
		switch {
		case i == 0:
			d.Current, d.Options = values, maps.Clone(values)
		case strings.EqualFold(strings.TrimPrefix(name, "pve:"), "pending"):
			maps.Copy(d.Options, values)
			for _, key := range append(config.SplitList(values["delete"]), "delete") {
				delete(d.Options, strings.TrimPrefix(key, "!"))
			}
		case !strings.Contains(name, ":"):
			d.Saved[name] = values
			d.History = append(d.History, Snapshot{
				Name: name, Description: values["description"], Parent: values["parent"], Time: int64(number(values["snaptime"], 0)),
				Memory: values["vmstate"] != "", State: values["snapstate"],
			})
		}
	}
	slices.SortStableFunc(d.History, func(a, b Snapshot) int { return cmp.Compare(a.Time, b.Time) })
	return d
}

// sectionOptions reads one section. Its comments are the description; lines of a repeated raw LXC key are joined.
func sectionOptions(body string) map[string]string {
	lines := map[string][]string{}
	for line := range strings.SplitSeq(body, "\n") {
		key, value, ok := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		if comment, is := strings.CutPrefix(line, "#"); is {
			key, value, ok = "description", comment, true
		}
		if key == "description" {
			value = config.DecodeText(value)
		}
		if ok && key != "" {
			lines[key] = append(lines[key], value)
		}
	}
	values := make(map[string]string, len(lines))
	for key, all := range lines {
		values[key] = strings.Join(all, "\n")
	}
	return values
}
