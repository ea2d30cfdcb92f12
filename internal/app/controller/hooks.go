package controller

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// pendingAfterHooks returns the `after` hooks that earlier runs of the same site should have run but did not.
func (s *session) pendingAfterHooks() map[event.Owed]string {
	due, err := s.readDueHooks()
	if err != nil {
		s.warn("cannot check whether \"after\" hooks of an earlier run are still pending: " + err.Error())
	}
	return due
}

func (s *session) readDueHooks() (map[event.Owed]string, error) {
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	mine, err := s.meta("")
	if err != nil {
		return nil, err
	}
	return store.DueHooks(func(m journal.Meta) bool { return sameMachines(m, mine) })
}

// sameMachines reports whether host names mean the same machines in two runs.
func sameMachines(a, b journal.Meta) bool {
	return shareFiles(a.Files, b.Files) && a.Cluster == b.Cluster && a.Lab == b.Lab && !isDifferentLab(a.LabID, b.LabID)
}
