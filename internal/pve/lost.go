package pve

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// CauseQuorum is the cause of everything that does not work because nobody is quorate.
const CauseQuorum = "quorum"

// Lost are members that are not in the part of the cluster that decides, all for one reason. Without quorum nobody decides; then it is those
// that neither answer nor are seen by anybody.
type Lost struct {
	// Names are theirs in the cluster.
	Names []string
	// Answers says that they were read over the network of the controller: they run, and are cut off from the others.
	Answers bool
	// Stopped are services of a single node without which it cannot be in the cluster.
	Stopped []string
	// ReservedBy is the run that has handed a single node over for manual work.
	ReservedBy string
	host       string // in the inventory, of a single node
	asked      bool
	err        error
	join       JoinState // of a single node that has been reinstalled
}

// cause is the name under which others follow from it.
func (l Lost) cause() string { return "lost " + l.Names[0] }

// CauseOf is the cause to which a fault of the named nodes goes back: the loss of one of them. "" if one of them is not lost, or none is named.
func CauseOf(lost []Lost, names ...string) string {
	cause := ""
	for _, name := range names {
		l, ok := lostWith(lost, name)
		if !ok {
			return ""
		}
		if cause == "" {
			cause = l.cause()
		}
	}
	return cause
}

func lostWith(lost []Lost, name string) (Lost, bool) {
	return lists.Find(lost, func(l Lost) bool { return slices.Contains(l.Names, name) })
}

// lostOf finds members that are lost and puts together what has one reason: those that do not answer, and those that are cut off together.
func lostOf(states, members, witnesses []NodeState, conf *CorosyncConf) []Lost {
	quorate := anyWritable(members)
	var groups []Lost
	index := map[string]int{}
	for _, name := range conf.Names() {
		if SeenBy(witnesses)(name) {
			continue
		}
		state, asked := stateOf(states, name)
		if asked && state.Err == nil && !quorate {
			continue // what it lacks is quorum, and that is told once
		}
		one := Lost{Names: []string{name}, Answers: asked && state.Err == nil, asked: asked, host: name, err: state.Err}
		if asked {
			one.host = state.Host
		}
		key := fmt.Sprint(asked, one.Answers)
		if one.Answers {
			one.Stopped = lists.Filter([]string{"corosync", "pve-cluster"}, state.IsDown)
			key = strings.Join(lists.Filter(conf.Names(), state.Members.Online), " ")
			if len(one.Stopped) > 0 {
				key = "stopped on " + name
			}
			if j := ClassifyJoin(conf.ClusterName, state, witnesses); j.Phase == PhaseReinstalled {
				one.join, key = j, "reinstalled "+name
			}
		}
		if !one.Answers && state.HandedOverBy != "" {
			one.ReservedBy, key = state.HandedOverBy, "reserved "+name
		}
		if i, known := index[key]; known {
			groups[i].Names = append(groups[i].Names, name)
			continue
		}
		index[key] = len(groups)
		groups = append(groups, one)
	}
	return groups
}

// stateOf finds the state of a member.
func stateOf(states []NodeState, name string) (NodeState, bool) {
	return lists.Find(states, func(s NodeState) bool { return s.Name() == name })
}

// findings has one for each node that is off, since each is accepted by itself, or one for nodes that are cut off together.
func (l Lost) findings(states []NodeState) []Finding {
	together := l.finding()
	if l.Answers {
		together.Fault = MembershipProblem(l.host)
		return []Finding{together}
	}
	return lists.Map(l.Names, func(name string) Finding {
		state, _ := stateOf(states, name)
		one := l
		one.Names = []string{name}
		one.host = HostOf(states, name)
		one.err = state.Err
		f := one.finding()
		f.Fault = OfflineProblem(one.host)
		f.Cause = together.Cause
		f.Remedy = together.Remedy
		return f
	})
}

// finding is the one finding about lost nodes; what follows from it names it as its cause.
func (l Lost) finding() Finding {
	f := Finding{Severity: Critical, Check: "membership", Cause: l.cause(), Look: "pvecm nodes",
		Remedy: "check the node's power and network, at its console or through its BMC"}
	who, is, it, does, sees := strings.Join(l.Names, ", "), "is", "it", "does", "it is reachable"
	if len(l.Names) > 1 {
		is, it, does, sees = "are", "them", "do", "they are reachable and see each other"
		f.Remedy = "check the power and network of these nodes, and anything that they share, such as a switch, a power supply or a location"
	} else {
		f.Node = l.host
		f.Remedy += ". If the node cannot be repaired, use the runbook replace_node or retire_node"
	}
	switch {
	case l.ReservedBy != "":
		f.Saw = fmt.Sprintf("%s is down for maintenance: run %s has handed it over for manual work", who, l.ReservedBy)
		f.Look = "pxrun runs show " + l.ReservedBy
		f.Remedy = fmt.Sprintf("when the work is done and the node is up: pxrun approve %[1]s. If that run has ended, use pxrun resume %[1]s instead", l.ReservedBy)
	case l.join.Phase == PhaseReinstalled:
		f.Saw, f.Look, f.Remedy = l.join.Saw, l.join.Look, l.join.Remedy
	case len(l.Stopped) > 0:
		f.Saw = fmt.Sprintf("%s is out of the cluster: %s is not running on the node", who, strings.Join(l.Stopped, ", "))
		f.Look = "systemctl status " + strings.Join(l.Stopped, " ")
		f.Remedy = "systemctl start " + strings.Join(l.Stopped, " ")
	case l.Answers:
		f.Saw = fmt.Sprintf("%s %s disconnected from the cluster: %s, but the quorate nodes do not see %s", who, is, sees, it)
		f.Look = "corosync-cfgtool -n; pvecm status"
		f.Remedy = "fix the corosync network between " + it + " and the other nodes. A disconnected node accepts no changes, and HA recovers its guests on other nodes"
	case !l.asked:
		f.Saw = fmt.Sprintf("%s %s offline according to the other nodes", who, is)
	default:
		they := map[bool]string{true: "they", false: "it"}[len(l.Names) > 1]
		f.Saw = fmt.Sprintf("%s %s down: %s %s not respond%s, and the other nodes do not see %s", who, is, they, does, l.why(), it)
	}
	return f
}

// why is what the network says of a single node that does not answer.
func (l Lost) why() string {
	if len(l.Names) > 1 || l.err == nil {
		return ""
	}
	if e, ok := errors.AsType[*transport.UnreachableError](l.err); ok {
		return " (" + e.Phase + ": " + e.Cause.Error() + ")"
	}
	return " (" + l.err.Error() + ")"
}

// Fold shows what follows from something under its cause, as one finding. A finding whose cause is not among them stays as it is, so that
// leaving a cause out hides nothing. So does one that accepting its cause would not settle.
func Fold(findings []Finding) []Finding {
	cause := map[string]int{}
	for i, f := range findings {
		if _, known := cause[f.Cause]; f.Cause != "" && !known {
			cause[f.Cause] = i
		}
	}
	root := func(i int) int {
		at := i
		for range findings {
			next, there := cause[findings[at].Follows]
			if findings[at].Follows == "" || !there || !findings[at].sharesFate(findings[next]) {
				return at
			}
			at = next
		}
		return i // they name each other as their causes
	}
	beneath := map[int][]string{}
	folded := map[int][]checks.Problem{}
	raised := map[int]Severity{}
	for i, f := range findings {
		text := f.Brief
		if text == "" {
			text = f.Saw
		}
		if at := root(i); at != i {
			beneath[at] = lists.AppendNew(beneath[at], text)
			folded[at] = append(folded[at], f.Problem())
			if findings[at].Severity == Info && f.Severity != Info {
				raised[at] = f.Severity // or folding would hide that something counts
			}
		}
	}
	var out []Finding
	for i, f := range findings {
		if root(i) == i {
			f.Severity = cmp.Or(raised[i], f.Severity)
			f.Consequences = slices.Concat(f.Consequences, beneath[i])
			f.Folded = slices.Concat(f.Folded, folded[i])
			out = append(out, f)
		}
	}
	return out
}

func (f Finding) sharesFate(cause Finding) bool {
	alike := (f.Accepted == "") == (cause.Accepted == "")
	return alike && (f.Problem().Acceptable() || !cause.Problem().Acceptable())
}
