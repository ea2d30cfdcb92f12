package system

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/login"
)

// systemTree matches the directories that a host cannot do without. An empty variable in a path often leads to one.
var systemTree = lazy.Compile(`^/(boot(/grub|/efi)?|dev|home|proc|root|run|sys|tmp|usr(/share|/libexec)?|` +
	`(usr/)?(s?bin|lib(64|/modules|/systemd|/[^/]+-linux-gnu)?)|var(/log|/lib(/dpkg|/pxrun)?)?|` +
	`etc(/apt|/network|/pam\.d|/ssh|/systemd(/system)?|/pve(/priv|/nodes)?)?)$`)

// removalOfTree is how a plan announces that a whole tree goes.
func removalOfTree(dir string) string { return "remove " + dir + " and everything in it" }

// planRemoval plans a deletion for each path of a tree. The run deletes exactly the paths of its changes.
func (a fileArgs) planRemoval(ctx context.Context, t module.Target, logins *login.Guard, now state) ([]module.Change, error) {
	host := t.Host().Name
	root := now.afterPlanned(t, a.Path)
	if systemTree.MatchString(root.path) {
		return nil, &module.Refusal{
			Host: host, Gate: removalOfTree(a.Path), Saw: "the system needs " + root.path, Fix: "specify a subdirectory instead",
		}
	}
	if root.kind != "directory" {
		changes, err := a.planPath(ctx, t, logins, now, content{})
		for i, c := range changes {
			if c.Action == module.Delete && root.kind == "absent" { // an earlier task may bring it
				changes[i].Summary = removalOfTree(a.Path)
			}
		}
		return changes, err
	}
	whole := taking{gate: removalOfTree(a.Path), path: root.path, users: (*inuse.Host).OfTree, allowed: a.AllowInUse, firm: "mount"}
	cleared, err := whole.check(ctx, t)
	if err = cmp.Or(err, needWritable(t, whole.gate, root.path)); err != nil {
		return nil, err
	}
	states, err := a.foreseeTree(ctx, t, now, root)
	if err != nil {
		return nil, err
	}
	if len(states) > treeLimit {
		return nil, &module.Refusal{
			Host: t.Host().Name, Gate: removalOfTree(a.Path), Saw: fmt.Sprintf("the directory contains %d paths", len(states)),
			Want: fmt.Sprintf("at most %d paths, because the plan lists every path", treeLimit), Fix: "remove the directory with a \"command\" task",
		}
	}
	names := append([]string{"."}, slices.SortedFunc(maps.Keys(states), byDirectory)...)
	states["."] = root
	batcher := &treeBatcher{root: root.path, enter: "visit"}
	var all []module.Change
	for _, name := range slices.Backward(names) {
		changes, err := a.planDeletion(ctx, t, logins, batcher, name, states[name])
		if err != nil {
			return nil, err
		}
		all = append(all, changes...)
	}
	if hasContent := len(names) > 1; hasContent {
		overwrittenFile{path: a.Path, size: sizeOfTree(states)}.addRemovalCopy(t, &all[0])
	}
	return predict(cleared.keepKeys(t, all), cleared.coming), nil
}

func sizeOfTree(states map[string]state) (size int64) {
	for _, s := range states {
		size += s.size
	}
	return size
}

// foreseeTree returns what will be below a directory after the earlier tasks, by relative name.
func (a fileArgs) foreseeTree(ctx context.Context, t module.Target, now, root state) (states map[string]state, err error) {
	states = map[string]state{}
	if now.kind == "directory" {
		if states, err = readTree(ctx, t, now.path); err != nil {
			return nil, err
		}
	}
	for c := range forecast.Touching(t, root.path) {
		name, inside := strings.CutPrefix(c.Path().Place(), root.path+"/")
		for ; inside && name != "."; name = path.Dir(name) {
			states[name] = cmp.Or(states[name], state{kind: "absent"})
		}
	}
	for name, s := range states {
		s.path = path.Join(root.path, name)
		states[name] = s.afterPlanned(t, path.Join(a.Path, name))
	}
	maps.DeleteFunc(states, func(_ string, s state) bool { return s.kind == "absent" })
	return states, nil
}

// planDeletion plans the removal of one path of the tree. A directory is empty by then.
func (a fileArgs) planDeletion(ctx context.Context, t module.Target, logins *login.Guard, batcher *treeBatcher, name string, have state,
) ([]module.Change, error) {
	host := t.Host().Name
	one := fileArgs{Path: path.Join(a.Path, name), State: "absent"}
	resolved := fileArgs{Path: have.path, State: "absent"}
	have.full = false
	todo, err := removal(have, one)
	if err = cmp.Or(err, refuseFile(host, one), refuseFile(host, resolved)); err != nil {
		return nil, err
	}
	c := module.Change{
		ID: host + "/" + one.Path, Host: host, Summary: todo.summary(one), Action: module.Delete,
		Inputs: []any{have.size, have.kind}, Intent: one.intent(have, todo, content{}),
	}
	if name == "." { // it stands for the whole tree among what cannot be undone
		c.Summary = removalOfTree(a.Path)
		c.Risk = module.RiskDestructive
	}
	quotePath(&c, one.Path)
	step := treeStep{name: name, call: treeCall{function: "remove_files"}}
	if have.kind == "directory" {
		step.call.function = "remove_directories"
	}
	switch {
	case name == ".":
		c.Apply = func(ctx context.Context, t module.Target) error {
			return resolved.change(ctx, t, "remove a path", removePath)
		}
	case logins.Concerns(one.touches(have)): // the guard can revert only one path
		batcher.endBatch()
		c.Apply = batcher.add(step)
		batcher.endBatch()
	default:
		c.Apply = batcher.add(step)
	}
	return guardPath(ctx, logins, []module.Change{c}, one.touches(have))
}
