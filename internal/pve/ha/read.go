package ha

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/memo"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	readSeconds  = 10
	probeTimeout = 40 * time.Second
)

// lrmCommand prints the status of the agents of some nodes, each below the name of its node's folder. nodes is a shell word.
// It reads a file again while pmxcfs replaces it.
func lrmCommand(nodes string) string {
	return `sh -c '` + frame.Present + `for d in /etc/pve/nodes/` + nodes + `/; do
	f=${d}lrm_status
	present "$f" || continue
	echo "#$d"
	for try in 1 2 3; do cat "$f" 2>/dev/null && break; reappears "$f" || break; done
	echo
done'`
}

const resourcesFile = "/etc/pve/ha/resources.cfg"

var (
	quorateRead   = frame.Read{Name: "ha_quorate", Seconds: readSeconds, Command: "stat -c %a /etc/pve/local", Pmxcfs: true}
	resourcesRead = frame.File("ha_resources", resourcesFile)
	managerRead   = pve.HAManagerFile.Read("ha_manager")
)

// reads are named apart from those of a node's own state, so that one script can hold both.
var reads = []frame.Read{
	frame.Read{Name: "ha_time", Seconds: readSeconds, Command: "date +%s"},
	quorateRead,
	resourcesRead,
	pve.HAGroupsFile.Read("ha_groups"),
	pve.HARulesFile.Read("ha_rules"),
	managerRead,
	frame.File("ha_commands", "/etc/pve/ha/crm_commands"),
	frame.Read{Name: "ha_lrm", Seconds: readSeconds, Pmxcfs: true, Command: lrmCommand("*")},
	pve.GuestsFile.Read("ha_guests"),
	pve.RRDFile.Read("ha_rrd"),
}

// Reads are the reads whose answers Of understands, for scripts that read more.
func Reads() []frame.Read { return slices.Clone(reads) }

// serviceScript prints the manager's status with only the service of one guest. If a guest under HA has no service in the usual
// form, it prints the whole file, which may be damaged.
const serviceScript = `if service=$(grep -oE '"(vm|ct):%[1]d":[{][^{}]*[}]' "$f"); then
	printf '{"node_status":{},"service_status":{%%s}}' "$(printf %%s "$service" | tr '\n' ,)"
else
	grep -qE ':[[:space:]]*%[1]d[[:space:]]*$' ` + resourcesFile + ` 2>/dev/null || [ $? != 1 ] || exit 0
	read_file "$f"
fi`

// ReadsOf is like Reads, for only the quorum and the resource and service of one guest. The answers do not grow with the cluster.
func ReadsOf(guest int) []frame.Read {
	return []frame.Read{quorateRead, resourcesRead.SectionsOf(guest), managerRead.Narrowed(fmt.Sprintf(serviceScript, guest))}
}

// ReadsBesideNode is like Reads, for a script that has pve.MembershipReads. Of then takes the time and the quorum from those.
func ReadsBesideNode() []frame.Read {
	return slices.DeleteFunc(Reads(), func(r frame.Read) bool { return r.Name == "ha_time" || r.Name == "ha_quorate" })
}

var probe = frame.Command(probeTimeout, reads...)

// Probe is the command that Read runs: the same text each time.
func Probe() transport.Command { return probe }

// Read reads the HA side of a cluster from one of its nodes, in one round trip. Files of /etc/pve are the same on all
// quorate nodes.
func Read(ctx context.Context, node string, conn transport.Conn) (*State, error) {
	r, err := conn.Run(ctx, probe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the HA state from %s: %w", node, err)
	}
	return Parse(node, r)
}

// Parse reads the output of Probe.
func Parse(node string, result transport.Result) (*State, error) {
	answers, err := frame.Split(result, probe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the HA state from %s: %w", node, err)
	}
	return Of(node, answers), nil
}

// parsedResources spares the polls of a drain the parsing of a long file that seldom changes.
var parsedResources = memo.Of[[]Resource]{Limit: 16}

// Of makes a state of answers. A file that is there and makes no sense is an entry of Unread: a gate that rests on it
// counts as closed.
func Of(node string, answers frame.Answers) *State {
	s := &State{From: node, LRMs: map[string]LRM{}, Unread: map[string]string{}}
	var err error
	text := func(name string) []byte {
		found, why := answers.Get("ha_" + name).Found()
		if why != "" {
			s.Unread[name] = why
		}
		return found
	}
	if answers.Has("pmxcfs") && !answers.Has("ha_quorate") {
		s.adoptTimeAndQuorum(answers)
	} else {
		if seconds, err := strconv.ParseInt(strings.TrimSpace(string(text("time"))), 10, 64); err == nil {
			s.Now = time.Unix(seconds, 0)
		}
		s.Quorate = strings.TrimSpace(string(text("quorate"))) == "755"
	}
	s.Resources = slices.Clone(parsedResources.Get(string(text("resources")), func(text string) []Resource { return ParseResources([]byte(text)) }))
	s.Groups, s.Rules = ParseGroups(text("groups")), ParseRules(text("rules"))
	if t := text("manager"); len(strings.TrimSpace(string(t))) > 0 {
		if s.Manager, err = ParseManager(t); err != nil {
			s.Unread["manager"] = err.Error()
		}
	}
	for line := range strings.Lines(string(text("commands"))) {
		if line = strings.TrimSpace(line); line != "" {
			s.Pending = append(s.Pending, plainCommand(line))
		}
	}
	s.lrms(string(text("lrm")))
	vmlist, rrd := text("guests"), string(text("rrd"))
	rows := pve.RRDGuests.Rows(rrd)
	s.NodeUsage, s.GuestUsage = parseUsage(pve.RRDNodes.Rows(rrd), rows)
	if vmlist != nil {
		if s.Guests, err = parseGuests(vmlist, rows); err != nil {
			s.Unread["guests"] = err.Error()
		}
	}
	return s
}

// plainCommand gives the words of a command that was queued as JSON, as a migration with options is since pve-ha-manager 5.2.6
// (Manager.pm, handle_crm_json_command). Any other line stays as it is.
func plainCommand(line string) string {
	var c struct{ Task, SID, Node string }
	if json.Unmarshal([]byte(line), &c) != nil || c.Task == "" {
		return line
	}
	return strings.Join(strings.Fields(c.Task+" "+c.SID+" "+c.Node), " ")
}

// adoptTimeAndQuorum takes what ReadsBesideNode omits from the node's own state.
func (s *State) adoptTimeAndQuorum(answers frame.Answers) {
	own := pve.NodeOf(s.From, frame.Of(map[string]frame.Answer{"id": answers.Get("id"), "pmxcfs": answers.Get("pmxcfs")}))
	s.Now = own.Time.Truncate(time.Second)
	s.Quorate = own.Writable
	if s.Now.IsZero() {
		s.Unread["time"] = "the node has not reported its time"
	}
	if _, why := answers.Get("pmxcfs").Found(); why != "" {
		s.Unread["quorate"] = why
	}
}

func (s *State) lrms(text string) {
	for part := range strings.SplitSeq("\n"+text, "\n#/etc/pve/nodes/") {
		name, body, ok := strings.Cut(part, "/\n")
		if body = strings.TrimSpace(body); !ok || body == "" {
			continue
		}
		l, err := ParseLRM([]byte(body))
		if err != nil {
			s.Unread["lrm "+name] = err.Error()
			continue
		}
		s.LRMs[name] = l
	}
}

// Mode is how a cluster places HA guests.
type Mode string

// The modes. Mixed is a cluster of both major releases: neither groups nor rules should be touched. Migrating is one of
// Proxmox VE 9 whose groups have not become rules yet: the CRM does that by itself within a minute or two once all nodes are
// online and none is in maintenance (reference §5.3).
const (
	ByGroups  Mode = "groups"
	ByRules   Mode = "rules"
	Mixed     Mode = "mixed"
	Migrating Mode = "migrating"
)

// ModeOf decides by the nodes' versions of pve-manager and the presence of groups.
func ModeOf(versions map[string]string, groups []Group) (Mode, error) {
	old, recent := 0, 0
	for _, name := range sortedKeys(versions) {
		switch major := pve.Major(versions[name]); {
		case major == 0:
			return "", fmt.Errorf("the version of Proxmox VE on %s is not known", name)
		case major < 9:
			old++
		default:
			recent++
		}
	}
	switch {
	case old > 0 && recent > 0:
		return Mixed, nil
	case old > 0:
		return ByGroups, nil
	case len(groups) > 0:
		return Migrating, nil
	}
	return ByRules, nil
}
