package system

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/login"
)

// treeEntry is one path of a copied tree. It is planned like a file task of its own.
type treeEntry struct {
	name       string // relative to the tree
	args       fileArgs
	want       content
	executable bool
	have       state
}

// copiesTree reports whether the source is a directory.
func (a fileArgs) copiesTree() bool {
	if a.Source == "" {
		return false
	}
	info, err := os.Stat(string(a.Source))
	return err == nil && info.IsDir()
}

// below is the task for one path of the tree.
func (a fileArgs) below(name, kind string) fileArgs {
	one := fileArgs{
		Path: path.Join(a.Path, name), State: kind, Owner: a.Owner, Group: a.Group,
		Backup: a.Backup, Force: a.Force, AllowLost: a.AllowLost, AllowInUse: a.AllowInUse, Overwrite: a.Overwrite, RunbookFile: a.RunbookFile,
	}
	switch kind {
	case "directory":
		one.Mode = a.DirectoryMode
	case "file":
		one.Mode = a.Mode
		one.Validator = a.Validator
	}
	return one
}

// readSource lists what is below the source, without following links.
func (a fileArgs) readSource() (entries []*treeEntry, err error) {
	top := filepath.Clean(string(a.Source)) + "/"
	privateBy := map[string]string{} // for each path, itself or a directory above it that keeps other users out
	if above := filepath.Dir(filepath.Clean(top)); secret.IsPrivateFile(filepath.Clean(top), a.RunbookFile) {
		privateBy[above] = filepath.Clean(top)
	}
	err = filepath.Walk(top, func(local string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if local = filepath.Clean(local); secret.IsPrivateMode(info.Mode()) {
			privateBy[local] = local
		} else {
			privateBy[local] = privateBy[filepath.Dir(local)]
		}
		if local+"/" == top {
			return nil
		}
		name, err := filepath.Rel(top, local)
		if err != nil {
			return err
		}
		e := &treeEntry{name: name}
		switch {
		case len(entries) == treeLimit:
			err = fmt.Errorf("%s has more than %d paths: copy an archive instead", top, treeLimit)
		case info.IsDir():
			e.args = a.below(name, "directory")
		case info.Mode().IsRegular():
			e.args = a.below(name, "file")
			e.args.Source = schema.Path(local)
			e.executable = info.Mode()&0o100 != 0
			e.want, err = localContent(local)
			e.want.privateSource = privateBy[local]
		case info.Mode()&fs.ModeSymlink != 0:
			e.args = a.below(name, "link")
			e.args.Target, err = os.Readlink(local)
		default:
			err = fmt.Errorf("%s is not a file, directory or link, and cannot be copied", local)
		}
		entries = append(entries, e)
		return err
	})
	slices.SortFunc(entries, func(a, b *treeEntry) int { return byDirectory(a.name, b.name) })
	return entries, err
}

// planCopy plans a change for each path of the source that the host lacks or has otherwise.
func (a fileArgs) planCopy(ctx context.Context, t module.Target, logins *login.Guard, root state) ([]module.Change, error) {
	entries, err := a.readSource()
	if err != nil {
		return nil, err
	}
	top := a.below(".", "directory")
	top.Parents = a.Parents
	top.claim(t, root.path, content{})
	all, err := top.planPath(ctx, t, logins, root, content{})
	if err != nil {
		return nil, err
	}
	if err := inspectEntries(ctx, t, root, entries); err != nil {
		return nil, fmt.Errorf("cannot inspect %s: %w", a.Path, err)
	}
	for _, e := range entries {
		e.args.claim(t, e.have.path, e.want)
	}
	changes, err := planEntries(ctx, t, logins, top.Path, root, entries)
	if err != nil {
		return nil, err
	}
	return append(all, changes...), nil
}

// planEntries plans the paths below the directory dir, whose state is root.
func planEntries(ctx context.Context, t module.Target, logins *login.Guard, dir string, root state, entries []*treeEntry,
) (all []module.Change, _ error) {
	batcher := &treeBatcher{root: root.path, enter: "write_in"}
	for _, e := range entries {
		changes, err := e.plan(ctx, t, logins, batcher)
		if err != nil {
			return nil, err
		}
		if len(changes) > 0 && changes[0].Predicted != "" { // a plan lists each different reason
			changes[0].Predicted = "an earlier task may change the contents of " + dir
		}
		all = append(all, changes...)
	}
	return all, nil
}

// inspectEntries reads the state of all entries. The number of round trips does not depend on how many there are.
func inspectEntries(ctx context.Context, t module.Target, root state, entries []*treeEntry) error {
	states := map[string]state{".": root}
	var names []string
	if root.kind == "directory" {
		for _, e := range entries {
			names = append(names, "./"+e.name)
		}
	}
	outputs, err := askAbout(ctx, t, inspectNames, []string{root.path}, names)
	for _, out := range outputs {
		err = cmp.Or(err, parseEntries(states, out, true))
	}
	if err != nil {
		return err
	}
	var changed, rewritten []*treeEntry
	for _, e := range entries {
		if _, found := states[e.name]; !found || states[path.Dir(e.name)].kind != "directory" {
			states[e.name] = state{kind: "absent"}
		}
		e.have = states[e.name]
		e.have.path = path.Join(root.path, e.name)
		e.have.ownersChecked = true // the top directory has the same
		e.have.shared = root.shared || forecast.MayBeShared(e.have.path)
		todo, _ := compareFile(e.have, e.args, e.want) // the entry's plan reports an obstacle
		if !todo.nothing() {
			changed = append(changed, e)
		}
		if todo.content && e.have.kind == "file" {
			rewritten = append(rewritten, e)
		}
	}
	if err := inspectMounts(ctx, t, changed); err != nil {
		return err
	}
	return inspectContents(ctx, t, root, rewritten)
}

// inspectMounts notes which entries are below a mount point where nothing is mounted.
func inspectMounts(ctx context.Context, t module.Target, entries []*treeEntry) error {
	dirs := lists.Map(entries, func(e *treeEntry) string { return path.Dir(e.have.path) })
	dirs = slices.Compact(dirs)
	outputs, err := askAbout(ctx, t, findUnmounted, nil, dirs)
	if err != nil {
		return err
	}
	points := strings.Split(strings.Join(outputs, ""), "\n")
	if len(points) != len(dirs)+1 {
		return fmt.Errorf("unexpected output: %q", outputs)
	}
	for _, e := range entries {
		e.have.unmounted = points[slices.Index(dirs, path.Dir(e.have.path))]
	}
	return nil
}

// inspectContents notes which of the files that get new content are keys, and reads the old texts for their diffs.
func inspectContents(ctx context.Context, t module.Target, root state, entries []*treeEntry) error {
	if len(entries) == 0 {
		return nil
	}
	users, err := inuse.Read(ctx, t, t.Host().Name, root.path)
	if err != nil {
		return err
	}
	var reads []transport.Command
	var texts []*treeEntry
	for _, e := range entries {
		e.have.mayBeKey = len(users.OfKey(e.have.path)) > 0
		if e.have.size <= compareLimit && e.want.whole() != nil {
			reads = append(reads, oldProbe(e.args.Path, true))
			texts = append(texts, e)
		}
	}
	results, err := lookAll(ctx, t, reads)
	if err != nil {
		return err
	}
	for i, r := range results {
		if r.Exit == 0 { // else the entry's plan reads again
			texts[i].have.old = new(parseOld(r))
		}
	}
	return nil
}

func (e *treeEntry) plan(ctx context.Context, t module.Target, logins *login.Guard, batcher *treeBatcher) ([]module.Change, error) {
	a, resolved := e.args, e.args
	resolved.Path = e.have.path
	if err := cmp.Or(refuseFile(t.Host().Name, a), refuseFile(t.Host().Name, resolved)); err != nil {
		return nil, err
	}
	inCluster := onPmxcfs(e.have.path)
	if inCluster && (a.State == "link" || a.Mode != "" || a.Owner+a.Group != "") {
		return nil, fmt.Errorf("%s is in /etc/pve, which supports no links, modes or owners", a.Path)
	}
	planned := e.have.afterPlanned(t, a.Path)
	if planned.sum != e.want.sum {
		e.want = e.want.classified(t)
	}
	if err := a.refusePublicCopy(t, planned, e.want); err != nil { // before the mode is filled in
		return nil, err
	}
	if e.executable && !inCluster && planned.kind != "file" {
		planned = state{kind: "file", mode: 0o755}
		if e.want.isConfidential() {
			planned.mode = 0o700
		}
		a.Mode = cmp.Or(a.modeFor(planned, e.want), octalMode(planned.mode))
	}
	private := e.want.isConfidential() || a.mustStayPrivate(e.want)
	if !private { // else planPath must see what the task has stated
		a.Mode = a.modeFor(planned, e.want)
	}
	a.Parents = true // an earlier change of this task makes the directory
	changes, err := a.planPath(ctx, t, logins, e.have, e.want)
	if err != nil || len(changes) == 0 {
		return nil, err
	}
	quotePath(&changes[0], a.Path)
	guarded := inCluster || t.Output().Sensitive() || private || logins.Concerns(a.touches(e.have))
	needsCopy := e.have.kind == "file" && overwrittenFile{path: a.Path, shared: e.have.shared}.needsResumeCopy(t)
	if step, plain := e.step(a); plain && !guarded && !needsCopy {
		changes[0].Apply = batcher.add(step)
	} else {
		batcher.endBatch()
	}
	return changes, nil
}

// step is the work on the entry. plain is false if that needs more than a batch can do.
func (e *treeEntry) step(a fileArgs) (s treeStep, plain bool) {
	const largestBatched = 1 << 20
	todo, obstacle := compareFile(e.have, a, e.want)
	checked := a.Validator != "" || todo.keepsCopy(a) || todo.takes(e.have) || e.have.mayBeKey
	s.name = e.name
	s.call.owner, s.call.mode = todo.permissions(a)
	switch {
	case todo.content:
		s.call.function = "write_files"
		s.content = e.want
	case !todo.replace:
		s.call.function = "set_permissions"
	case a.State == "link":
		s.call.function = "make_links"
		s.target = a.Target
	default:
		s.call.function = "make_directories"
	}
	return s, obstacle == nil && !checked && s.content.size <= largestBatched
}
