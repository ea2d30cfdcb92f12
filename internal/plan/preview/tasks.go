package preview

import (
	"context"
	"slices"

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
	// ClusterWide means that the task works on the whole cluster, and Drains that it takes a node out of service.
	ClusterWide, Drains bool
	// IdleOnSomeHost means that on some host the task found nothing to do, or found a problem.
	IdleOnSomeHost bool
	// Changes means that the task has changes. IsCommand means that one is the user's own command, and Moves that one migrates
	// guests.
	Changes, IsCommand, Moves bool
}

// Planned records the tasks of the current call. It sets the call's Doubt if the tasks of earlier calls may alter
// their plans.
func Planned(ctx context.Context, tasks []Task) {
	tracker := Of(ctx) // nil in a real run
	call, ok := ctx.Value(callKey{}).(*Call)
	if tracker == nil || !ok {
		return
	}
	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	earlier := tracker.tasksWithChanges
	for _, task := range tasks {
		named := namedTask{task, objectNamesIn(task.Args)}
		for i := 0; i < len(earlier) && call.Doubt == ""; i++ { // the first reason is enough
			call.Doubt = named.doubtAfter(earlier[i])
		}
		tracker.hasRead = tracker.hasRead || !task.Changes // a task without changes gives the script data from the hosts
		if task.Changes {
			tracker.tasksWithChanges = append(tracker.tasksWithChanges, named)
		}
	}
}

// namedTask is a task with the names of the objects that it works on, such as a path or a guest's ID.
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
