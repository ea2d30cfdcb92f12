package system

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// outcome is what a file task leaves at its path. Its change carries it for later tasks.
type outcome struct {
	state
	// backup says that the old file is kept.
	backup bool
}

// leaves is the outcome of the work. What the host chooses, such as the mode of a new file, stays unknown.
func (w fileWork) leaves(have state, a fileArgs, want content) outcome {
	s := have
	if w.replace {
		s = state{kind: a.State, target: a.Target}
	}
	if a.State == "file" && (w.replace || w.content) {
		if !want.given {
			want = textContent(nil, false)
		}
		s.size, s.sum, s.rewritten = want.size, want.sum, true
	}
	s.mode = cmp.Or(a.newMode(w, want), s.mode)
	if a.Owner != "" {
		s.owner, s.uid = a.Owner, a.Owner
	}
	if a.Group != "" {
		s.group, s.gid = a.Group, a.Group
	}
	return outcome{state: s, backup: w.keepsCopy(a) && have.kind == "file"}
}

func isBelow(file, dir string) bool { return strings.HasPrefix(file, dir+"/") }

// isSeenBy reports whether a host is sure to see the file of a change.
func isSeenBy(c forecast.Change, host string) bool {
	return c.Host == host || onPmxcfs(c.Path().Place())
}

// afterPlanned is the state as the earlier tasks of the plan will leave it. name is the path as the task has it.
func (s state) afterPlanned(t module.Target, name string) state {
	name = path.Clean(name)
	for c := range forecast.Touching(t, name, s.path) {
		if isSeenBy(c, t.Host().Name) {
			s = s.after(c, name)
		}
	}
	return s
}

// after is the state after a change at, above or below its path.
func (s state) after(c forecast.Change, name string) state {
	p := c.Path()
	isAbove := isBelow(name, p.File) || isBelow(s.path, p.Place())
	left, known := forecast.Value[outcome](c)
	switch {
	case p.File == name || p.Place() == s.path:
		s = s.with(leftBy(c, s))
	case isAbove && known && left.kind == "directory":
		if rest, unresolved := strings.CutPrefix(s.path, p.File+"/"); unresolved {
			s.path = p.Place() + "/" + rest
		}
		s.noFolder = s.noFolder && p.Place() != path.Dir(s.path)
	case isAbove && known && left.kind == "link":
		s = s.with(state{kind: "absent"})
		s.noFolder, s.doubt = false, "an earlier task changes the link "+p.File
	case isAbove && c.Action == module.Delete:
		s = s.with(state{kind: "absent"})
		s.noFolder, s.doubt = true, ""
	case !isAbove && c.Action != module.Delete && s.kind == "absent": // it is made as a parent
		s = s.with(state{kind: "directory"})
	}
	return s
}

// leftBy is what a change leaves at its own path, where s was.
func leftBy(c forecast.Change, s state) state {
	if left, known := forecast.Value[outcome](c); known {
		return left.state
	}
	if c.Action == module.Delete {
		return state{kind: "absent"}
	}
	e, _ := forecast.Value[edit](c)
	switch s.kind {
	case "absent":
		if e.confidential {
			e.mode = cmp.Or(e.mode, newSecretMode)
		}
		return state{kind: "file", mode: e.mode, rewritten: true}
	case "file":
		s.sum, s.mode, s.rewritten = "", cmp.Or(e.mode, s.mode), true
	}
	return s // an edit follows a link
}

// with puts another thing in the place that s describes.
func (s state) with(thing state) state {
	thing.path, thing.unmounted, thing.hasCopy, thing.shared = s.path, s.unmounted, s.hasCopy, s.shared
	thing.noFolder = s.noFolder && thing.kind == "absent"
	thing.ownersChecked = s.ownersChecked
	return thing
}

// guess is the reason for a forecast if the work rests on a property that only the run knows, and else "".
func (w fileWork) guess(have state) string {
	modeUnknown, contentUnknown := w.mode && have.mode == 0, w.content && !w.replace && have.sum == ""
	ownerUnknown := w.owner && (have.owner == "" || have.group == "")
	if modeUnknown || contentUnknown || ownerUnknown {
		return "an earlier task writes " + have.path
	}
	return ""
}

// listNames prints the names in the directory $1, each with a slash after it.
const listNames = `# list a directory
cd -- "$1" 2>/dev/null || exit 0
for name in * .*; do
	case $name in . | ..) continue ;; esac
	if [ -e "./$name" ] || [ -L "./$name" ]; then printf '%s/' "$name"; fi
done`

// willBeFull reports whether something is in a directory after the earlier tasks. It reads the names in the directory
// only if these tasks touch one.
func willBeFull(ctx context.Context, t module.Target, dir state) (bool, error) {
	stays := map[string]bool{}
	for c := range forecast.Touching(t, dir.path) {
		file := c.Path().Place()
		rest, inside := strings.CutPrefix(file, dir.path+"/")
		if !inside || !isSeenBy(c, t.Host().Name) {
			continue
		}
		left, _ := forecast.Value[outcome](c)
		name, _, nested := strings.Cut(rest, "/")
		if removes := c.Action == module.Delete || left.kind == "absent"; !removes || !nested {
			stays[name] = !removes
		}
		if left.backup && !nested {
			r, err := run(ctx, t, transport.Command{Script: findPlace, Argv: []string{file, dir.path}})
			if err != nil {
				return false, err
			}
			stays[name+".pxrun~"] = r.Out() == ""
		}
	}
	for _, there := range stays {
		if there {
			return true, nil
		}
	}
	if len(stays) == 0 || !dir.full {
		return dir.full, nil
	}
	r, err := run(ctx, t, transport.Command{Script: listNames, Argv: []string{dir.path}, Timeout: probeLimit})
	if err != nil {
		return false, fmt.Errorf("cannot list %s: %w", dir.path, err)
	}
	for name := range strings.SplitSeq(string(r.Stdout), "/") {
		if _, removed := stays[name]; name != "" && !removed {
			return true, nil
		}
	}
	return false, nil
}

// mayAlter is the reason for a forecast if an earlier task may change a path in a way that the plan cannot tell, and else "".
func mayAlter(t module.Target, file string, shared bool) string {
	if t.Situation().Comparing {
		return ""
	}
	earlier := forecast.BesidesFiles(t)
	if !shared {
		earlier = earlier.On(t.Host().Name)
	}
	unknown := earlier.Will(forecast.Opaque) || earlier.Awaits(forecast.Opaque|forecast.Files)
	for c := range forecast.Touching(t, file) {
		within := isBelow(c.Path().Place()+"/", file)
		unknown = unknown || (within && !isSeenBy(c, t.Host().Name))
	}
	if unknown {
		return "an earlier task may change " + file
	}
	return ""
}

// foresee returns the state that the task will find. If something stands in the task's way that an earlier task may
// remove, it returns the state without that, with the reason in doubt.
func (a fileArgs) foresee(ctx context.Context, t module.Target, now state, want content) (have state, err error) {
	have = now.afterPlanned(t, a.Path)
	if a.State == "absent" && have.kind == "directory" {
		if have.full, err = willBeFull(ctx, t, have); err != nil {
			return have, err
		}
	}
	_, obstacle := compareFile(have, a, want)
	if obstacle == nil {
		return have, nil
	}
	doubt := mayAlter(t, have.path, have.shared)
	switch {
	case doubt != "" && a.State == "absent":
		have.full = false
	case doubt != "":
		have = have.with(state{kind: "absent"})
	default:
		verb := "change "
		if a.State == "absent" {
			verb = "remove "
		}
		return have, a.blocked(t, verb, obstacle)
	}
	have.doubt = doubt
	return have, nil
}

// blocked makes a refusal of an obstacle if earlier tasks touch the path. The plan knows what they leave, so the
// obstacle must not be left to the run.
func (a fileArgs) blocked(t module.Target, verb string, obstacle error) error {
	for range forecast.Touching(t, path.Clean(a.Path)) {
		return &module.Refusal{
			Host: t.Host().Name, Gate: verb + a.Path, Saw: "after the earlier tasks, " + obstacle.Error(), Look: "ls -la " + a.Path,
		}
	}
	return obstacle
}
