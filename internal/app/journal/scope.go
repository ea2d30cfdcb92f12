package journal

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// WithScope returns a view of the store in which "last" means the newest run that matches. An ID still finds any run.
func (s *Store) WithScope(match func(Meta) bool) *Store {
	scoped := *s
	scoped.scope = match
	return &scoped
}

// InScope reports whether a command without a run ID may act on the run.
func (s *Store) InScope(id string) bool {
	if s.scope == nil {
		return true
	}
	m, err := s.holding(id).readMeta(id)
	return err == nil && s.scope(m)
}

// PendingInScope keeps the temporary changes of the runs that are in scope.
func (s *Store) PendingInScope(pending []event.Pending) []event.Pending {
	return lists.Filter(pending, func(p event.Pending) bool { return s.InScope(p.Run) })
}

func (s *Store) lastInScope(ids []string) (string, error) {
	for _, id := range slices.Backward(ids) {
		if s.InScope(id) {
			return id, nil
		}
	}
	return "", &NotFoundError{OtherSites: len(ids) > 0}
}
