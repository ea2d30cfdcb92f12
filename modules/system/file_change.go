package system

import (
	"context"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules/internal/exposure"
)

// fileWork is what has to be done to one path.
type fileWork struct {
	action  module.Action
	risk    module.Risk
	replace bool // the thing itself: created, overwritten, removed
	content bool // of an existing file
	mode    bool
	owner   bool
}

func (w fileWork) nothing() bool { return w == (fileWork{}) }

// takes reports whether the work takes away what others may use. New content does if the old one is large enough to be
// a disk image or swap. A credentials file is there to be changed.
func (w fileWork) takes(have state) bool {
	const smallestImage = 1 << 20
	return have.kind != "absent" && (w.replace || w.content && have.size >= smallestImage)
}

// keepsCopy reports whether the work begins with a backup.
func (w fileWork) keepsCopy(a fileArgs) bool {
	return a.Backup && (w.content || w.replace) && w.action != module.Create
}

// overwritesFile reports whether the work puts other content, or a link, in the place of a file.
func (w fileWork) overwritesFile(have state) bool {
	return have.kind == "file" && w.action == module.Update && (w.content || w.replace)
}

func (w fileWork) removesFile(have state) bool {
	return have.kind == "file" && w.action == module.Delete
}

// happensOnce reports whether only the first of the hosts that share a path may do the work.
func (w fileWork) happensOnce(a fileArgs) bool { return w.keepsCopy(a) || a.keepsExisting() }

// compareFile decides. It refuses to put one kind of thing in the place of another unless it was told to.
func compareFile(have state, a fileArgs, want content) (fileWork, error) {
	if a.State == "absent" {
		return removal(have, a)
	}
	if have.kind == "absent" {
		return fileWork{action: module.Create, replace: true, content: want.given}, nil
	}
	if a.keeps(have) {
		return fileWork{}, nil
	}
	if have.kind != a.State {
		if have.kind == "directory" || a.State == "directory" || have.kind == "other" || !a.Force {
			return fileWork{}, fmt.Errorf("%s is a %s, not a %s%s", a.Path, have.kind, a.State, forceHint(have, a))
		}
		w := fileWork{action: module.Update, replace: true, content: want.given}
		if have.kind == "file" {
			w.risk = lossOf(a)
		}
		return w, nil
	}
	w := fileWork{
		replace: a.State == "link" && have.target != a.Target,
		content: want.given && (want.coming != "" || have.size != want.size || have.sum != want.sum),
		mode:    a.Mode != "" && a.Mode.bits() != have.mode,
		owner:   a.changesOwner(have),
	}
	if w.replace || w.content || w.mode || w.owner {
		w.action = module.Update
	}
	return w, nil
}

// changesOwner reports whether the task gives a path another owner or group.
func (a fileArgs) changesOwner(have state) bool {
	differs := func(want, name, id string) bool { return want != "" && want != name && want != id }
	return differs(a.Owner, have.owner, have.uid) || differs(a.Group, have.group, have.gid)
}

func removal(have state, a fileArgs) (fileWork, error) {
	switch {
	case have.kind == "absent":
		return fileWork{}, nil
	case have.kind == "directory" && have.full:
		return fileWork{}, fmt.Errorf("%s is a directory that is not empty, so it cannot be removed: empty it first, or set recursive = true", a.Path)
	}
	w := fileWork{action: module.Delete, replace: true}
	if have.kind == "file" {
		w.risk = lossOf(a)
	}
	return w, nil
}

// lossOf is the risk of doing away with what was there.
func lossOf(a fileArgs) module.Risk {
	if a.Backup {
		return module.RiskNone
	}
	return module.RiskDestructive
}

func forceHint(have state, a fileArgs) string {
	switch {
	case have.kind == "directory" && a.hasContent():
		return ": to write a file into the directory, add the file's name to the argument \"path\""
	case have.kind == "directory" && a.State == "file":
		return `: to manage the directory, set state = "directory"`
	case have.kind == "link" && (a.State == "directory" || !a.hasContent()):
		return fmt.Sprintf(`: it points to %s. Use that path; a directory needs state = "directory"`, have.target)
	case have.kind == "directory" || a.State == "directory" || have.kind == "other":
		return ": remove it first"
	case have.kind == "link":
		return fmt.Sprintf(": it points to %s. Use that path, or set force = true to replace the link", have.target)
	}
	return ": set force = true to replace it"
}

func (w fileWork) summary(a fileArgs) string {
	switch {
	case w.action == module.Delete:
		return "remove " + a.Path
	case w.action == module.Create && a.State == "link":
		return "link " + a.Path + " to " + a.Target
	case w.action == module.Create:
		return "create " + a.State + " " + a.Path
	}
	var what []string
	for _, part := range []struct {
		on   bool
		name string
	}{{w.replace, a.State}, {w.content && !w.replace, "content"}, {w.mode, "mode"}, {w.owner, "owner"}} {
		if part.on {
			what = append(what, part.name)
		}
	}
	return "change " + strings.Join(what, ", ") + " of " + a.Path
}

// shown gives what people see: a diff of texts when nothing but the content differs, else one line for each property.
func (w fileWork) shown(ctx context.Context, t module.Target, have state, a fileArgs, want content) (before, after any, err error) {
	if w.action == module.Delete {
		return orNone(w.properties(have, content{})), nil, nil
	}
	if !w.content {
		return orNone(w.properties(have, want)), orNone(w.wanted(have, a, want)), nil
	}
	text := want.whole()
	old, err := oldText(ctx, t, have, a, text)
	if err != nil {
		return nil, nil, err
	}
	beforeMap, afterMap := w.properties(have, want), w.wanted(have, a, want)
	if !want.secret && want.text != nil && showable(want.text) && (old.text != nil && showable(old.text) || have.kind != "file") {
		if old.text != nil {
			beforeMap["content"] = string(old.text)
		}
		afterMap["content"] = string(want.text)
	}
	before, after = orNone(beforeMap), afterMap
	if len(afterMap) == 1 && (have.kind == "file" || have.kind == "absent") {
		before, after = beforeMap["content"], afterMap["content"]
	}
	if !want.secret && want.coming == "" {
		before, after = old.visible(before, after, have.kind == "file", text)
	}
	if want.privateSource != "" {
		before, after = withoutPrivateContent(before, after)
	}
	isPrivate := old.private != "" || have.mode&exposure.OthersRead == 0
	if sum := digest(have.size, have.sum); isPrivate && shownContent(before) == sum { // a short secret could be guessed from its digest
		before = withContent(secret.Actual(before), func(string) string { return secret.Masked })
	}
	return before, after, nil
}

func orNone(m map[string]any) any {
	if len(m) == 0 {
		return nil
	}
	return m
}

// earlierContent stands for a content that an earlier task writes. Only that task knows whether it may be shown.
const earlierContent = "(what an earlier task writes)"

// oldText fetches what is overwritten, where that can be shown. A file that changed since its digest was read is not
// worth an error: it is planned anew before anything is done.
func oldText(ctx context.Context, t module.Target, have state, a fileArgs, text []byte) (oldFile, error) {
	switch {
	case text == nil || have.kind != "file":
		return oldFile{}, nil
	case have.rewritten:
		return oldFile{text: []byte(earlierContent + "\n")}, nil
	case have.old != nil:
		return *have.old, nil
	case have.size > compareLimit:
		return oldFile{}, nil
	}
	return readOld(ctx, t, a.Path, true)
}

// properties are those of what is there, as far as they will change.
func (w fileWork) properties(have state, want content) map[string]any {
	m := map[string]any{}
	if w.replace && have.kind != "absent" {
		m["state"] = have.kind
		if have.target != "" {
			m["target"] = have.target
		}
		if have.kind == "file" && !have.rewritten {
			m["size"] = have.size
		}
	}
	if w.content && have.kind == "file" {
		m["content"] = digest(have.size, have.sum)
		if have.rewritten {
			m["content"] = earlierContent
		}
		if want.secret {
			m["content"] = secret.Masked
		}
	}
	if w.mode && have.mode != 0 {
		m["mode"] = safefile.FormatMode(have.mode)
	}
	if w.owner && have.owner+have.group != "" {
		m["owner"] = have.owner + ":" + have.group
	}
	return m
}

// wanted are the properties that a change brings.
func (w fileWork) wanted(have state, a fileArgs, want content) map[string]any {
	m := map[string]any{}
	if w.replace && have.kind != "absent" {
		m["state"] = a.State
	}
	if w.replace && a.Target != "" {
		m["target"] = a.Target
	}
	if w.content {
		m["content"] = digest(want.size, want.sum)
		if want.coming != "" {
			m["content"] = "(a copy of " + want.remote + ")"
		}
		if want.secret {
			m["content"] = "(secret, another one)"
			if w.replace {
				m["content"] = secret.Masked
			}
		}
	}
	if mode := a.newMode(w, want); mode != 0 && (w.mode || w.replace) {
		m["mode"] = safefile.FormatMode(mode)
	}
	if (w.owner || w.replace) && (a.Owner != "" || a.Group != "") {
		m["owner"] = a.Owner + ":" + a.Group
	}
	return m
}

// newMode is the mode that is set: the one that was written, and for a new secret one that only the owner can read.
func (a fileArgs) newMode(w fileWork, want content) fs.FileMode {
	if a.Mode == "" && w.replace && want.isConfidential() && !onPmxcfs(a.Path) {
		return newSecretMode
	}
	return a.Mode.bits()
}
