package preview

import (
	"context"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
)

// A preview plans a Lua script by running it without its changes, so each task is planned against unchanged hosts. If
// the script stops a service and later starts it, the second task finds nothing to do, although it will in the run.
// This file detects the tasks whose plans are doubtful in that way.

// Task is a planned task of the script. Its module has read the hosts as they are, not as earlier tasks will leave them.
type Task struct {
	Module string
	Hosts  []string
	// Args is an object; cty.NilVal if they are not known.
	Args cty.Value
	// Whole means that the task works on the whole cluster, and Drains that it takes a node out of service.
	Whole, Drains bool
	// Idle means that on some host the task found nothing to do, or found a problem.
	Idle bool
	// Changes means that the task has changes. Raw means that one is the user's own command, and Moves that one migrates
	// guests.
	Changes, Raw, Moves bool
}

// Planned records the tasks of the current call. It sets the call's Doubt if the tasks of earlier calls may alter
// their plans.
func Planned(ctx context.Context, tasks []Task) {
	t := Of(ctx)
	call, ok := ctx.Value(callKey{}).(*Call)
	if t == nil || !ok {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier := t.tasks
	for _, task := range tasks {
		named := namedTask{task, objectNamesIn(task.Args)}
		for i := 0; i < len(earlier) && call.Doubt == ""; i++ {
			call.Doubt = named.doubtAfter(earlier[i])
		}
		t.hasRead = t.hasRead || !task.Changes // a task without changes gives the script data from the hosts
		if task.Changes {
			t.tasks = append(t.tasks, named)
		}
	}
}

type namedTask struct {
	Task
	objectNames []string
}

// objectArguments are the module arguments that name the object to work on.
var objectArguments = []string{"name", "names", "path", "id", "guest", "guests", "creates", "removes"}

func objectNamesIn(args cty.Value) (names []string) {
	if args == cty.NilVal {
		return nil
	}
	plain, _ := args.UnmarkDeep()
	for name, v := range plain.AsValueMap() {
		if !slices.Contains(objectArguments, name) {
			continue
		}
		for _, part := range cty.DeepValues(v) {
			switch {
			case part.IsNull() || !part.IsKnown():
			case part.Type() == cty.String && part.AsString() != "":
				names = append(names, part.AsString())
			case part.Type() == cty.Number && !part.RawEquals(cty.Zero):
				names = append(names, part.AsBigFloat().String())
			}
		}
	}
	return names
}

// guestMethod is the module of a guest's own methods, which build on each other in a preview.
const guestMethod = "guest"

func (t Task) aboutGuests() bool {
	return t.Moves || slices.Contains([]string{guestMethod, "vm", "container", "migrate", "move_disk", "ha_resource"}, t.Module)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(item string) bool { return slices.Contains(b, item) })
}

// doubtAfter explains why an earlier task may invalidate the plan of t. It returns "" if the tasks are unrelated.
func (t namedTask) doubtAfter(earlier namedTask) string {
	if t.Drains && (earlier.Raw || earlier.aboutGuests()) {
		return "drains a node whose guests may be affected by the script's earlier changes"
	}
	if t.Module == guestMethod {
		return "" // the preview applies the planned changes of a guest's methods to its configuration
	}
	if t.mayDependOn(earlier) {
		return "has a task that is planned without the effect of the script's earlier changes"
	}
	return ""
}

// mayDependOn reports whether the earlier task may change what t has read for its plan.
func (t namedTask) mayDependOn(earlier namedTask) bool {
	sharedFile := slices.ContainsFunc(t.objectNames, func(name string) bool { return strings.HasPrefix(name, "/etc/pve/") })
	samePlace := t.Whole || sharedFile || overlap(t.Hosts, earlier.Hosts)
	sameModule := t.Module == earlier.Module
	sameObject := overlap(t.objectNames, earlier.objectNames)
	if samePlace && sameModule && sameObject {
		return true
	}
	if !t.Idle {
		return false // the weaker signs below only count if the plan may lack a change
	}
	if !sameModule && t.aboutGuests() && earlier.aboutGuests() {
		return true // guests belong to the cluster, so the hosts do not matter
	}
	perhapsSameObject := sameModule && (len(t.objectNames) == 0 || len(earlier.objectNames) == 0)
	followsCommand := earlier.Raw && earlier.Module != guestMethod // a command may change anything on its host
	return samePlace && (sameObject || perhapsSameObject || followsCommand)
}
