package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

func withMark(description string, id int) string {
	return strings.TrimPrefix(description+"\n\n"+guest.Mark(id), "\n\n")
}

// cutMark returns a guest's description without the mark, and whether it has one.
func cutMark(c guestconf.Config, id int) (description string, marked bool) {
	before, after, marked := strings.Cut(c.Next["description"], guest.Mark(id))
	return strings.TrimRight(before+restoreMarkForm.ReplaceAllString(after, ""), " \n"), marked
}

// isNew reports whether a marked guest has never run. One from a backup has.
func isNew(c guestconf.Config, id int) bool {
	_, restored := restoreMarkOf(c, id)
	return !restored
}

// lastEdit takes the mark out of a guest's description, and gives a restored guest the options that were held back.
func lastEdit(now observed, description string) url.Values {
	last, gone := url.Values{}, []string{"description"}
	if description != "" {
		last, gone = url.Values{"description": {description}}, nil
	}
	mark, restored := restoreMarkOf(now.config(), now.ID)
	for _, option := range []string{"onboot", "protection"} {
		if *mark.words()[option] {
			last.Set(option, "1")
		} else if restored && now.config().Next[option] == "0" { // the restore has set it
			gone = append(gone, option)
		}
	}
	if gone != nil {
		last.Set("delete", strings.Join(gone, ","))
	}
	return last
}

func creationLock(g guest.Guest) bool { return g.Lock == "clone" || g.Lock == "create" }

// beingMade reports whether a task that may be creating the guest runs on its node. A clone's task is listed under its source.
func (l *lifecycle) beingMade(ctx context.Context, t module.Target, node string) (bool, error) {
	active, err := activeTasks(ctx, t, node)
	clones := slices.ContainsFunc(active[strconv.Itoa(l.Clone)], func(task string) bool { return strings.HasSuffix(task, "clone") })
	return clones || len(active[strconv.Itoa(l.ID)]) > 0, err
}

// judgeLeftover refuses a guest under a creation's lock, unless it is pxrun's or may turn out to be. Proxmox VE takes the lock
// before it writes the description.
func (p *planning) judgeLeftover(g guest.Guest, marked bool) error {
	if p.comparing {
		return nil
	}
	if node, d := p.nodeOf(g); node.Err != nil {
		return p.busy(node, d)
	}
	if marked {
		return nil
	}
	if active, err := p.beingMade(p.ctx, p.t, g.Node); active || err != nil {
		return err
	}
	if w, err := readGuests(p.ctx, p.t, g.ID); err != nil || w.texts[g.ID] != p.texts[g.ID] { // its task has just ended
		return err
	}
	return p.foreign(g)
}

func (l *lifecycle) foreign(g guest.Guest) *module.Refusal {
	return &module.Refusal{
		Host: g.Node, Gate: l.String(), Saw: fmt.Sprintf("%s is locked (%s), and pxrun cannot verify that this task created the guest", g, g.Lock),
		Want: "a free ID", Look: fmt.Sprintf("%s config %d; pvenode task list", g.Kind.Tool(), g.ID),
		Fix: fmt.Sprintf("use another id. If the guest is left over from a failed creation: %[1]s unlock %[2]d && %[1]s destroy %[2]d", g.Kind.Tool(), g.ID),
	}
}

// sourceWait bounds the wait for other clones of a container.
const sourceWait = 30 * time.Minute

// sourceLocked is the answer to the clone of a container that is being cloned.
const sourceLocked = "is locked (disk)"

// create makes the guest, unless the call of an earlier run turns out to do so.
func (l *lifecycle) create(ctx context.Context, t module.Target, node string, c api.Call, leftover bool) error {
	if leftover {
		if made, err := l.settle(ctx, t); made || err != nil {
			return err
		}
	}
	if err := l.recordCreation(ctx, t, node); err != nil {
		return err
	}
	err := l.callCreation(ctx, t, node, c)
	if api.Says(err, sourceLocked) {
		if err = l.awaitSource(ctx, t); err == nil {
			err = callPatiently(ctx, t, node, c)
		}
	}
	if !leftover && api.Says(err, fmt.Sprint(l.ID, " already exists"), "config file already exists") {
		return l.create(ctx, t, node, c, true)
	}
	return err
}

// callCreation makes the call that creates the guest. Proxmox VE locks the ID, and the source of a container's clone, before it
// starts the task. If it loses the task, the locks stay and refuse the repeated call.
func (l *lifecycle) callCreation(ctx context.Context, t module.Target, node string, c api.Call) error {
	const attempts = 4
	for attempt := 1; ; attempt++ {
		err := callPatiently(ctx, t, node, c)
		if attempt == attempts || !errors.Is(err, members.ErrLostTask) || !api.Says(err, fmt.Sprint(l.ID, " already exists"), sourceLocked) {
			return err
		}
		// Only this call can have made an empty config, so that needs no mark.
		now, unread := observe(ctx, t, l.ID)
		_, marked := cutMark(now.config(), l.ID)
		own := marked || strings.TrimSpace(now.text) == "lock: create"
		if unread != nil || now.Node != node || now.Lock != "create" || !own {
			return err
		}
		if active, unread := l.beingMade(ctx, t, node); active || unread != nil {
			return err
		}
		if err := l.discard(ctx, t, now); err != nil {
			return err
		}
	}
}

func (l *lifecycle) awaitSource(ctx context.Context, t module.Target) error {
	return t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("guest %d is not locked", l.Clone), Timeout: sourceWait,
		Check: func(ctx context.Context) error {
			src, err := observe(ctx, t, l.Clone)
			if err != nil {
				return err
			}
			return src.Busy()
		},
	})
}

// settle waits for the end of an earlier creation. It removes what that has left, if it has the mark and no task works on it.
func (l *lifecycle) settle(ctx context.Context, t module.Target) (made bool, err error) {
	var now observed
	err = members.WaitForWork(ctx, t, fmt.Sprintf("the creation of guest %d has finished", l.ID), copyWait,
		func(ctx context.Context) error {
			was, err := observe(ctx, t, l.ID)
			if err == nil {
				if active, err := l.beingMade(ctx, t, was.Node); active || err != nil {
					return cmp.Or[error](err, members.Working("the Proxmox VE task is still running"))
				}
				now, err = observe(ctx, t, l.ID)
			}
			switch {
			case errors.Is(err, errGone):
				now = observed{}
				return nil
			case err == nil && (now.text != was.text || now.Node != was.Node):
				return members.Working("the guest is still changing")
			}
			return err
		})
	_, marked := cutMark(now.config(), l.ID)
	switch {
	case err != nil || now.ID == 0:
		return false, err
	case !marked && now.Lock == "", now.Kind != l.kind:
		return false, fmt.Errorf("%s was created by someone else in the meantime: use another id", now)
	case !marked:
		return false, l.foreign(now.Guest)
	case !creationLock(now.Guest):
		return true, nil
	}
	return false, l.discard(ctx, t, now)
}

// discard removes a half-made guest, in a job that outlives the run: unlocked, it would look complete.
func (l *lifecycle) discard(ctx context.Context, t module.Target, g observed) error {
	if err := l.unlockSource(ctx, t); err != nil {
		return err
	}
	id := strconv.Itoa(g.ID)
	c := transport.Command{Script: `"$1" unlock "$2" && "$1" destroy "$2"`, Argv: []string{g.Kind.Tool(), id}, Mutates: true}
	if config.Bool(g.config().Current["protection"]) { // a clone inherits it
		c.Script = `"$1" unlock "$2" && "$1" set "$2" --protection 0 && "$1" destroy "$2"`
	}
	r, err := t.Detach(ctx, g.Node, module.Job{Name: "discard-" + id, Command: c, Timeout: copyWait})
	if err := cmp.Or(err, r.Err(c)); err != nil {
		return fmt.Errorf("cannot remove the incomplete %s: %w", g, err)
	}
	t.Warn(g.Node, fmt.Sprintf("removed the incomplete %s. A partly copied volume may remain; check: pvesm list STORAGE --vmid %s", g, id))
	return nil
}

// unlockSource removes the lock that the dead clone of a container has left on its source.
func (l *lifecycle) unlockSource(ctx context.Context, t module.Target) error {
	if l.kind != guest.CT || l.Clone == 0 {
		return nil
	}
	src, err := observe(ctx, t, l.Clone)
	if err != nil || src.Lock != "disk" {
		return err
	}
	active, err := activeTasks(ctx, t, src.Node)
	if id := strconv.Itoa(l.Clone); err == nil && len(active[id]) == 0 {
		_, err = members.Run(ctx, t, src.Node, "unlock the source of an interrupted clone", transport.Command{Argv: []string{"pct", "unlock", id}})
	}
	return err
}

// finishing is the change that completes a marked guest. resumed says that an earlier run has created it; edit is then what is left.
func (p *planning) finishing(g guest.Guest, env guestconf.Env, edit guestconf.Edit, resumed bool) module.Change {
	l := p.lifecycle
	c := module.Change{
		ID: sitegate.CreationID(g.ID), Host: g.Node, Action: module.Run, Summary: "configure and start " + g.String(),
		Slots: nodeSlots(g.Node),
		Apply: func(ctx context.Context, t module.Target) error { return l.finish(ctx, t, env, resumed) },
	}
	switch {
	case l.template():
		c.Summary = fmt.Sprintf("configure %s and make it a template", g)
	case l.State == stateStopped:
		c.Summary = fmt.Sprintf("configure %s, which stays stopped", g)
	}
	if resumed && !edit.Empty() {
		_, c.Before, c.After = differences(edit)
	}
	if len(edit.Destroy) > 0 {
		c.Risk, c.Final = module.RiskDestructive, fmt.Sprintf("disks of %s are destroyed", g)
	}
	return c
}

// finish does what is left of a creation. It can be cut off anywhere: the mark goes last.
func (l *lifecycle) finish(ctx context.Context, t module.Target, env guestconf.Env, resumed bool) error {
	sitegate.RecordCreation(t, l.ID)
	if resumed {
		if err := l.awaitTasks(ctx, t); err != nil {
			return err
		}
	}
	now, err := l.arrive(ctx, t)
	if err != nil {
		return err
	}
	last, err := l.configure(ctx, t, now, env)
	switch {
	case err != nil:
	case l.template():
		err = makeTemplate(ctx, t, now)
	case l.State == stateStopped:
		if now.Running() { // Somebody has started it early.
			err = gates.Stop{Guest: now.Guest, Verb: "stop"}.Await(ctx, t)
		}
		if err == nil {
			err = l.switchTo(ctx, t, now.Detail, stateStopped)
		}
	case !now.Template:
		now.Unfinished, now.MissingData = false, "" // only the mark is left
		err = l.switchTo(ctx, t, now.Detail, stateRunning)
	}
	if err != nil {
		return err
	}
	if now.ByHA() { // the manager may have started it elsewhere
		if now, err = observe(ctx, t, l.ID); err != nil {
			return err
		}
	}
	return members.Call(ctx, t, now.Node, guestCall(http.MethodPut, now.Guest, last, "config"), nil)
}

// arrive observes a new guest on its declared node. A clone that had to be made on another one migrates first.
func (l *lifecycle) arrive(ctx context.Context, t module.Target) (observed, error) {
	now, err := observe(ctx, t, l.ID)
	if err != nil || !now.Unfinished || !l.astray(now.Node) || now.Running() || now.ByHA() {
		return now, err
	}
	id := strconv.Itoa(l.ID)
	c := transport.Command{Argv: []string{l.kind.Tool(), "migrate", id, string(l.Node)}, Mutates: true}
	r, err := t.Detach(ctx, now.Node, module.Job{Name: "arrive-" + id, Command: c, Timeout: copyWait})
	if err := cmp.Or(err, r.Err(c)); err != nil {
		return now, fmt.Errorf("cannot migrate the new %s to %s: %w", now, l.Node, err)
	}
	if now, err = observe(ctx, t, l.ID); err == nil && l.astray(now.Node) {
		err = fmt.Errorf("%s is on %s after its migration to %s", now, now.Node, l.Node)
	}
	return now, err
}

// configure makes a marked guest as declared, except for what it returns: the description without the mark, and onboot,
// with which a node's boot would start the guest half-made.
func (l *lifecycle) configure(ctx context.Context, t module.Target, now observed, env guestconf.Env) (url.Values, error) {
	have := now.config()
	description, marked := cutMark(have, l.ID)
	if !marked {
		return nil, fmt.Errorf("%s is not the guest that pxrun was creating: plan again", now)
	}
	env.Running, env.Fresh = now.Running(), !now.Running() && isNew(have, l.ID)
	edit, refusals := guestconf.Compare(have, l.want, env)
	if len(refusals) > 0 {
		return nil, refusals
	}
	if declared, set := edit.Set["description"]; set || slices.Contains(edit.Delete, "description") {
		description = declared
		delete(edit.Set, "description")
		edit.Delete = lists.Without(edit.Delete, "description")
	}
	last := lastEdit(now, description)
	for _, option := range []string{"onboot", "protection"} {
		if _, declared := l.want.Without(option); declared != "" && !config.Bool(declared) { // The task may be newer than the mark.
			last.Del(option)
		}
	}
	if config.Bool(edit.Set["onboot"]) {
		last.Set("onboot", "1")
		delete(edit.Set, "onboot")
	}
	err := l.write(ctx, t, now.Guest, have.Digest, env, edit)
	for _, v := range edit.Destroy {
		if err == nil {
			err = destroyVolume(ctx, t, l.ID, v)
		}
	}
	return last, err
}

// awaitTasks waits for what an earlier run has started on the guest, such as a resize.
func (l *lifecycle) awaitTasks(ctx context.Context, t module.Target) error {
	return members.WaitForWork(ctx, t, fmt.Sprintf("no Proxmox VE task is running for %s", l), copyWait, func(ctx context.Context) error {
		now, err := observe(ctx, t, l.ID)
		if errors.Is(err, errGone) {
			return module.Fatal(err)
		} else if err != nil {
			return err
		}
		active, err := activeTasks(ctx, t, now.Node)
		if tasks := active[strconv.Itoa(l.ID)]; len(tasks) > 0 {
			return members.Working(tasks[0] + " is still running")
		}
		return err
	})
}

// makeTemplate converts a guest. The call for a container answers at once, and does not name its task.
func makeTemplate(ctx context.Context, t module.Target, g observed) error {
	if g.Template {
		return nil
	}
	err := callPatiently(ctx, t, g.Node, guestCall(http.MethodPost, g.Guest, nil, "template"))
	if err != nil || g.Kind == guest.VM {
		return err
	}
	return members.WaitForWork(ctx, t, g.String()+" is a template", copyWait, func(ctx context.Context) error {
		task, err := lastTask(ctx, t, g.Guest, "vztemplate")
		switch {
		case err != nil:
			return err
		case task.failed():
			return module.Fatal(fmt.Errorf("the Proxmox VE task failed: %s", task.Status))
		case task.Status == "RUNNING":
			return members.Working("the Proxmox VE task is still running")
		}
		now, err := observe(ctx, t, g.ID)
		if err == nil && !now.Template {
			return errors.New("the guest's config does not mark it as a template")
		}
		return err
	})
}
