package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// labDir is where the lab of a site is kept.
func (a *app) labDir(doc *runbooks.Document) (string, error) {
	state, err := a.stateDir()
	if err != nil {
		return "", err
	}
	return labsite.Dir(state, doc)
}

// runningLab finds the lab of a site if one runs; else the error is lab.ErrNoLab.
func (a *app) runningLab(ctx context.Context, doc *runbooks.Document) (lab.Access, error) {
	if a.practice != nil {
		return a.practice.Access, nil
	}
	if _, err := a.stateDir(); err != nil {
		return lab.Access{}, lab.ErrNoLab // a running lab is found only through the state folder
	}
	dir, err := a.labDir(doc)
	if err != nil {
		return lab.Access{}, err
	}
	access, err := answeringLab(ctx, dir)
	if errors.Is(err, lab.ErrNoLab) && a.plannedIn != "" {
		state, _ := a.stateDir() // checked above
		if dir, err := labsite.DirOf(state, a.plannedIn); err == nil {
			return answeringLab(ctx, dir)
		}
	}
	return access, err
}

// labIn finds the running lab of the site that a file or folder belongs to. It does not read the site, which may be broken.
func (a *app) labIn(ctx context.Context, path string) (lab.Access, error) {
	if a.practice != nil {
		return a.practice.Access, nil
	}
	state, err := a.stateDir()
	if err != nil {
		return lab.Access{}, noLab() // a running lab is found only through the state folder
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		path = filepath.Dir(path)
	}
	dir, err := labsite.DirOf(state, path)
	if err != nil {
		return lab.Access{}, err
	}
	access, err := answeringLab(ctx, dir)
	if errors.Is(err, lab.ErrNoLab) {
		err = noLab()
	}
	return access, err
}

func answeringLab(ctx context.Context, dir string) (lab.Access, error) {
	access, err := lab.LoadAccess(dir)
	if err != nil {
		return lab.Access{}, err
	}
	if _, err := access.Faults(ctx); err != nil { // any answer will do, and its status lists every guest
		return lab.Access{}, err
	}
	return access, nil
}

// labRuns reports whether there is a lab to go on with.
func (a *app) labRuns(ctx context.Context, doc *runbooks.Document) bool {
	_, err := a.runningLab(ctx, doc)
	return err == nil
}

func (a *app) labIDs() []string {
	state, err := a.stateDir()
	if err != nil || a.practice != nil { // the lab of a test is in no state folder
		return nil
	}
	return labsite.IDs(state)
}

// foundLab is the running lab, as it was last found for an inventory.
type foundLab struct {
	mu     sync.Mutex
	site   *inventory.Site
	access *labsite.Access
}

// labOnce is labFor, without another search for clusters that share their inventory.
func (a *app) labOnce(ctx context.Context, doc *runbooks.Document, o networkOptions) (*labsite.Access, func(), error) {
	found := cmp.Or(o.running, &foundLab{})
	found.mu.Lock()
	defer found.mu.Unlock()
	if found.site == doc.Site {
		return found.access, nil, nil
	}
	access, stop, err := a.labFor(ctx, doc, o)
	if err == nil && stop == nil {
		found.site, found.access = doc.Site, access
	}
	return access, stop, err
}

// labFor finds the running lab of a site, or makes one in this process that stop takes down.
func (a *app) labFor(ctx context.Context, doc *runbooks.Document, o networkOptions) (_ *labsite.Access, stop func(), err error) {
	running, err := a.runningLab(ctx, doc)
	if err == nil {
		if running, err = a.withNewHosts(ctx, running, doc); err != nil {
			return nil, nil, err
		}
		return labsite.NewAccess(doc.Site, running, running.Dial), nil, nil
	}
	if !errors.Is(err, lab.ErrNoLab) {
		return nil, nil, err
	}
	a.noteTemporaryLab(doc)
	access, stop, err := labsite.Temporary(ctx, doc, labsite.Options{Release: o.release, Speed: o.speed, Seed: 1, Runbook: o.runbook})
	if err == nil {
		a.noteStandIns(access.StandIns)
	}
	return access, stop, err
}

// withNewHosts adds the hosts to a running lab that the site has got since it was started.
func (a *app) withNewHosts(ctx context.Context, running lab.Access, doc *runbooks.Document) (lab.Access, error) {
	running, added, err := labsite.AddHosts(ctx, running, doc)
	if len(added) > 0 && !a.global.quiet {
		a.note("Added to the lab as freshly installed hosts: " + strings.Join(added, ", "))
	}
	return running, err
}
