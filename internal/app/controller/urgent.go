package controller

import (
	"cmp"
	"context"
	"errors"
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

// An urgent run, such as the shutdown of a cluster on battery power, must start whatever else is broken. This file has
// its exceptions: it tolerates a full state folder and missing secrets of notifications, and does not wait long for a
// login.

// urgentDial is how long an urgent run waits for a login. Its task tries again.
const urgentDial = 8 * time.Second

// markUrgent marks the run as urgent if its runbook is, such as a shutdown after a power failure. An urgent run takes
// no lease and writes no record to nodes, so nothing can delay it, and no controller resumes it when the power
// returns.
func (s *session) markUrgent(began time.Time) {
	runsAllTasks := len(s.req.Tags)+len(s.req.SkipTags)+len(s.req.Only) == 0
	s.began = began
	s.urgent = runsAllTasks && s.book.Urgent()
	if s.urgent && len(s.book.Steps) == 1 { // the runbook has only the urgent task; further steps would need an approval
		s.req.AutoApprove = true
	}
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

// ensureState replaces a state folder that cannot be written, such as on a full disk, with a temporary one.
func (c *Controller) ensureState() {
	dir, err := c.StateDir()
	if err == nil {
		err = checkWritable(dir)
	}
	if err == nil {
		return
	}
	for _, parent := range []string{"", "/dev/shm"} {
		if checkWritable(cmp.Or(parent, os.TempDir())) != nil {
			continue
		}
		if spare, failed := os.MkdirTemp(parent, "pxrun-state-"); failed == nil {
			c.View.Warn("continuing with the journal in " + spare + ": " + err.Error())
			c.StateDir = func() (string, error) { return spare, nil }
			return
		}
	}
}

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

// loadToRun is like Load, but an urgent runbook continues without the notify blocks whose secrets are missing, and if
// necessary without the gate blocks. A UPS daemon passes no environment variables.
func (c *Controller) loadToRun(ctx context.Context, r Request) (*runbooks.Document, error) {
	doc, problems, err := c.Read(ctx, r, WithSecrets)
	if err != nil {
		return nil, err
	}
	unattended := c.Prompter == nil
	if problems.HasErrors() && r.Runbook != "" && unattended {
		r.optionalNotify = true
		for _, lost := range []string{"some notifications", "the site's gates, and perhaps some notifications"} {
			if reduced := c.loadUrgent(ctx, r); reduced != nil {
				c.View.Warn("continuing without " + lost + ": " + problems.Error())
				return reduced, nil
			}
			r.withoutGates = true // for the second try
		}
	}
	if !problems.HasErrors() { // the warnings are shown by the loads for each cluster
		name, _ := runbookName(doc, r.Runbook) // prepare reports that there is none
		if err := requireSingleCluster(doc, name, r.Cluster); err != nil {
			return nil, err
		}
	}
	if err := c.showProblems(problems); err != nil {
		return nil, err
	}
	return doc, nil
}

// loadUrgent is nil unless the files have no error and the runbook is urgent.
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

func (s *session) dialUrgently(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, urgentDial)
	defer cancel()
	conn, err := s.net.Dial(limited, h)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		err = &transport.UnreachableError{Host: h.Name, Phase: "connect", Cause: errors.New("no login within " + urgentDial.String())}
	}
	return conn, err
}
