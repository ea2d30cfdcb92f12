package system

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// linkEnd is the path that a chain of symbolic links leads to.
type linkEnd struct {
	// now is its present state, and planned its state after the earlier tasks.
	now, planned state
	links        []state
}

// followLinks follows the links that will be at the task's path, whose present state is now. A loop ends at a link.
func (a fileArgs) followLinks(ctx context.Context, t module.Target, now state) (end linkEnd, err error) {
	const mostLinks = 8
	end = linkEnd{now: now, planned: now.afterPlanned(t, a.Path)}
	for end.planned.kind == "link" && len(end.links) < mostLinks {
		link := end.planned
		end.links = append(end.links, link)
		a.Path = link.target
		if !path.IsAbs(a.Path) {
			a.Path = strings.TrimSuffix(path.Dir(link.path), "/") + "/" + a.Path // only the host can resolve ".."
		}
		a.Path = "/" + strings.Trim(a.Path, "/")
		if end.now, err = readState(ctx, t, a.probe()); err != nil {
			return end, err
		}
		end.planned = end.now.afterPlanned(t, end.now.path)
	}
	return end, nil
}

// throughLink redirects a task without content to the file or directory that a link at its path leads to.
func (a fileArgs) throughLink(ctx context.Context, t module.Target, now state) (fileArgs, state, error) {
	accepts := a.State == "directory" || (a.State == "file" && !a.Force)
	if !accepts || a.hasContent() || a.Recursive {
		return a, now, nil
	}
	end, err := a.followLinks(ctx, t, now)
	if err != nil || len(end.links) == 0 || end.planned.kind != a.State {
		return a, now, err
	}
	for _, link := range end.links {
		trusted := link.uid == "" || link.owner == "root" || link.owner == end.planned.owner
		if !trusted && a.setsPermissions() { // its owner could point it at any file
			return a, now, &module.Refusal{
				Host: t.Host().Name, Gate: "change " + a.Path, Look: "ls -l " + link.path,
				Saw: fmt.Sprintf("the link %s belongs to %s, who does not own its target", link.path, link.owner),
				Fix: fmt.Sprintf("if you mean to change the target, set path = %q", end.now.path),
			}
		}
	}
	if (onPmxcfs(end.now.path) || end.now.path == "/") && a.setsPermissions() {
		return a, now, fmt.Errorf("%s leads to %s, whose mode and owner cannot be set", a.Path, end.now.path)
	}
	a.Path = end.now.path
	return a, end.now, refuseFile(t.Host().Name, a)
}
