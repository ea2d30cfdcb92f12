package controller

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
)

// replacesCertainChange reports whether a script's task alters a change that the approved plan showed as certain.
//
// An incomplete plan warns that the script may do more than it shows, so its approval covers additional changes. It
// does not cover a substitute: if the plan was sure that the script runs `rm /tmp/a`, the run must not execute
// `rm /tmp/b` instead. s.remaining are the approved changes that the run has not made yet.
func (s *checklist) replacesCertainChange(task []checklistEntry) bool {
	for _, now := range task {
		for _, was := range s.remaining {
			if shownAsCertain := s.calls[was.path].Fixed; shownAsCertain && now.replaces(was) {
				return true
			}
		}
	}
	return false
}

// replaces reports whether h is the same task as was, but with other arguments for its command or for the same object.
func (h checklistEntry) replaces(was checklistEntry) bool {
	sameNameAndHost := h.stem == was.stem && h.Host == was.Host
	sameArguments := h.argsDigest == was.argsDigest
	if !sameNameAndHost || sameArguments {
		return false
	}
	for _, old := range was.Changes {
		isCommand := old.Impact.Opaque
		changesSameObject := slices.ContainsFunc(h.Changes, func(c module.Change) bool { return c.ID == old.ID })
		if isCommand || changesSameObject {
			return true
		}
	}
	return false
}
