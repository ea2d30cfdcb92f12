package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// When the power fails, a UPS daemon starts pxrun to shut the cluster down before the battery is empty. Such a run is
// urgent: it must start whatever else is broken. This file has its exceptions:
//
//  1. The site loads although secrets are missing, because the daemon passes no environment variables (loadToRun).
//  2. The run takes no lease, and needs no approval if it has only the urgent task (markUrgent).
//  3. Its journal goes to a temporary folder if the disk is full (ensureState).
//  4. It does not wait long for a login (dialUrgently).
//  5. Other runs give way to it (emergencyStopFile).

// loadToRun loads the site for any run. If the site has errors and nobody is at a terminal, an urgent runbook gets a
// reduced site.
func (c *Controller) loadToRun(ctx context.Context, r Request) (*runbooks.Document, error) {
	doc, problems, err := c.Read(ctx, r, WithSecrets)
	if err != nil {
		return nil, err
	}
	unattended := c.Prompter == nil
	if problems.HasErrors() && r.Runbook != "" && unattended {
		if reduced, omitted := c.loadReducedSite(ctx, r); reduced != nil {
			c.View.Warn("continuing without " + omitted + ": " + problems.Error())
			return reduced, nil
		}
	}
	// A command for several clusters ends here, before any warning is shown, because each cluster loads the site again.
	if !problems.HasErrors() {
		name, _ := runbookName(doc, r.Runbook) // prepare reports a missing runbook
		if err := requireSingleCluster(doc, name, r.Cluster); err != nil {
			return nil, err
		}
	}
	if err := c.showProblems(problems); err != nil {
		return nil, err
	}
	for _, n := range doc.Notifies {
		if n.Unreadable != "" && r.isWayBack() {
			c.View.Warn(fmt.Sprintf("%s. This machine cannot send to notify %q.", n.Unreadable, n.Name))
		}
	}
	return doc, nil
}

// loadReducedSite first tries without the notify blocks whose secrets are missing, and then also without the gate blocks.
// doc is nil if neither helps, or if the runbook is not urgent.
func (c *Controller) loadReducedSite(ctx context.Context, r Request) (doc *runbooks.Document, omitted string) {
	r.optionalNotify = true
	if doc = c.loadUrgent(ctx, r); doc != nil {
		return doc, "some notifications"
	}
	r.withoutGates = true
	return c.loadUrgent(ctx, r), "the site's gates, and perhaps some notifications"
}

// loadUrgent returns the site if it has no error and the runbook is urgent, and otherwise nil.
func (c *Controller) loadUrgent(ctx context.Context, r Request) *runbooks.Document {
	doc, problems, err := c.Read(ctx, r, WithSecrets)
	if err != nil || problems.HasErrors() {
		return nil
	}
	if book, _ := doc.Runbook(r.Runbook); book == nil || !book.Urgent() {
		return nil
	}
	doc.Notifies = slices.DeleteFunc(doc.Notifies, func(n runbooks.Notify) bool { return n.URL.Reveal() == "" })
	return doc
}

// markUrgent marks the run as urgent if it runs the whole of an urgent runbook. An urgent run takes no lease and writes no
// record to nodes, so nothing can delay it, and no controller resumes it when the power returns.
func (s *session) markUrgent(began time.Time) {
	s.began = began
	s.urgent = s.req.selectsAllTasks() && s.book.Urgent()
	if s.urgent && len(s.book.Steps) == 1 { // the runbook has only the urgent task; further steps would need an approval
		s.req.AutoApprove = true
	}
}

// ensureState replaces a state folder that cannot be written with a temporary one, if necessary in memory (/dev/shm).
func (c *Controller) ensureState() {
	dir, err := c.StateDir()
	if err == nil {
		err = checkWritable(dir)
	}
	if err == nil {
		return
	}
	for _, parent := range []string{os.TempDir(), "/dev/shm"} {
		if checkWritable(parent) != nil {
			continue
		}
		if spare, mkdirErr := os.MkdirTemp(parent, "pxrun-state-"); mkdirErr == nil {
			c.View.Warn("continuing with the journal in " + spare + ": " + err.Error())
			c.StateDir = func() (string, error) { return spare, nil }
			return
		}
	}
}

// checkWritable tests a folder by writing and removing a file of 256 KiB.
func checkWritable(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".room-")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 256<<10))
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// urgentDial is how long an urgent run waits for a login. Its task tries again.
const urgentDial = 8 * time.Second

// dialUrgently connects to a host, which counts as unreachable after urgentDial.
func (s *session) dialUrgently(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, urgentDial)
	defer cancel()
	conn, err := s.net.Dial(limited, h)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		err = &transport.UnreachableError{Host: h.Name, Phase: "connect", Cause: errors.New("no login within " + urgentDial.String())}
	}
	return conn, err
}

// emergencyStopFile returns the file by which nodes announce an emergency shutdown. The file stops a run from
// migrating guests or rebooting nodes. The result is "" for a runbook that stops or starts the cluster itself.
func emergencyStopFile(book *engine.Runbook) string {
	for _, t := range book.Tasks() {
		if _, stops := t.Module.NewArgs().(module.Urgency); stops || t.Module.Spec().Wakes {
			return ""
		}
	}
	return power.DeadlineFile
}
