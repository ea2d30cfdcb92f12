package generator

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// drawer adds tasks to a program.
type drawer struct {
	*rand.Rand
	*Program
	// basic leaves out groups, locals, loops that differ by host, and the tasks of drawExtra.
	basic bool
	block string
	// places are around the next task, from the outermost one.
	places []place
	// declared has the module that manages each path since the last command.
	declared map[string]string
	// folderMade says that a task has declared the folder, and that none has removed it since.
	folderMade bool
}

// Draw makes the program of a seed.
func Draw(seed uint64) *Program { return draw(seed, false) }

// DrawBasic makes a program of plain tasks and rolling blocks. Tests rely on the program of a seed staying the same.
func DrawBasic(seed uint64) *Program { return draw(seed, true) }

func draw(seed uint64, basic bool) *Program {
	d := &drawer{
		basic:    basic,
		Rand:     rand.New(rand.NewPCG(seed, 0)), //nolint:gosec // a seed has to repeat its program
		Program:  &Program{Setup: map[string]string{}},
		declared: map[string]string{},
	}
	for _, host := range Hosts {
		d.Setup[host] = d.setup()
	}
	d.drawSelection()
	// A read at the end would have no effect.
	for size := 7 + d.IntN(5); len(d.Tasks) < size || d.Tasks[len(d.Tasks)-1].Kind == Read; {
		d.drawBlock()
		d.drawStep()
	}
	if d.extra(12) {
		d.drawLastFailure()
	}
	d.dropUnknownTags()
	return d.Program
}

// drawLastFailure adds a failing command that no block catches, and a task after it. Both are otherwise rare.
func (d *drawer) drawLastFailure() {
	t := d.newTask()
	d.drawFailingCommand(t)
	d.addTask(t)
	next := d.newTask()
	d.drawCommand(next)
	d.addTask(next)
}

func (d *drawer) chance(percent int) bool { return d.IntN(100) < percent }

// extra is a chance that a basic program never takes, and for which it draws no number.
func (d *drawer) extra(percent int) bool { return !d.basic && d.chance(percent) }

func pick[T any](d *drawer, from []T) T { return from[d.IntN(len(from))] }

// someHosts draws one or two hosts, in the order of the inventory.
func (d *drawer) someHosts() []string {
	return pick(d, [][]string{Hosts[:1], Hosts[1:2], Hosts[2:], Hosts[:2], Hosts[1:], {Hosts[0], Hosts[2]}})
}

func (d *drawer) drawSelection() {
	if d.chance(15) {
		d.Tags = []string{"web"}
	}
	if d.chance(12) {
		d.SkipTags = []string{"db"}
	}
	if d.chance(15) {
		d.Limit = d.someHosts()
	}
}

// dropUnknownTags removes the tags that no task has from the selection, because pxrun takes them for typing errors.
func (d *drawer) dropUnknownTags() {
	unknown := func(tag string) bool {
		return !slices.ContainsFunc(d.Tasks, func(t *Task) bool { return t.hasTag(tag) })
	}
	d.Tags = slices.DeleteFunc(d.Tags, unknown)
	d.SkipTags = slices.DeleteFunc(d.SkipTags, unknown)
}

func (d *drawer) drawTags() []string {
	if len(d.Tags)+len(d.SkipTags) == 0 && d.chance(92) {
		return nil
	}
	return pick(d, [][]string{
		nil, {"web"}, {"web"}, {"web"}, {"always"}, {"always"}, {"db"}, {"web", "db"}, {"never"}, {"never", "web"}, {"always", "db"},
	})
}

// drawBlock may begin or end a rolling block.
func (d *drawer) drawBlock() {
	switch {
	case d.block != "" && d.chance(35):
		d.block = ""
	case d.block == "" && (d.chance(9) || d.extra(6)):
		d.block = fmt.Sprint("roll", len(d.Tasks)+1)
	}
}

// newTask draws where a task runs.
func (d *drawer) newTask() *Task {
	t := &Task{Name: fmt.Sprint("t", len(d.Tasks)+1), Block: d.block, OnFailure: Stop, Tags: d.drawTags(), places: d.places}
	// The playbook has conditions for both, which Ansible would evaluate for the first host alone.
	selectsHosts := func(in place) bool { return in.when.isSet() || in.hosts != nil }
	switch {
	case d.chance(12):
		t.Once = !slices.ContainsFunc(d.places, selectsHosts)
	case d.block == "" && d.chance(10):
		t.Hosts = d.hostsFor(t)
	}
	if d.chance(11) {
		t.Delegate = pick(d, Hosts)
	}
	if !t.Once && d.extra(6) {
		t.Delegate = toPeer
	}
	if d.block != "" && runbookOf(d.places) != nil { // validate refuses a call that changes another host of its rolling block
		t.Delegate = ""
	}
	return t
}

// drawTask adds a task, and sometimes a second one that belongs to it.
func (d *drawer) drawTask() {
	t := d.newTask()
	n := d.IntN(100)
	isRead := n < 17
	if d.chance(40) && (!isRead || d.chance(20)) { // most reads have to run, so that later tasks can use them
		t.When = d.condition(t)
	}
	switch {
	case isRead:
		d.drawRead(t)
	case d.extra(50):
		d.drawExtra(t)
	case n < 37:
		d.drawFile(t)
	case n < 42:
		d.drawFolder(t)
	case n < 54:
		d.drawLine(t)
	case n < 90:
		d.drawCommand(t)
	case n < 96:
		d.drawFailingCommand(t)
	default:
		d.drawAssert(t)
	}
	d.addTask(t)
}

func (d *drawer) drawOnFailure(t *Task) {
	if t.MayFail && t.FailsOn == "" && d.chance(50) {
		t.OnFailure = Continue
	}
	if t.LeavesGuardOpen || t.RemovesFolder() {
		t.OnFailure = Stop
	}
	catcher := catcherOf(t.places)
	switch {
	case !t.MayFail:
	case d.extra(22), catcher != nil && t.Once: // in Ansible, a failure with run_once also fails hosts that have left the block
		t.OnFailure = Ignore
	case catcher != nil:
		t.OnFailure = catcher.onFailure
	}
}

// addTask adds a task, and sometimes one that uses its result.
func (d *drawer) addTask(t *Task) {
	d.drawOnFailure(t)
	d.Tasks = append(d.Tasks, t)
	switch {
	case t.FailsOn != "" && t.OnFailure != Stop:
		d.drawRescue(t)
	case d.hasItemResults(t) && d.chance(55):
		d.drawItemHandler(t)
	}
}
