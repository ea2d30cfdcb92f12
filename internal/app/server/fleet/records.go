package fleet

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
)

const (
	// recordsEvery does not follow Config.Refresh: a run whose heartbeat was not read for 70 seconds may count as interrupted.
	recordsEvery = 20 * time.Second
	// watchedRecordEvery is the pace for another controller's run while somebody follows it.
	watchedRecordEvery = 3 * time.Second
	// pullWithin allows for the first copy of many records.
	pullWithin = 3 * time.Minute
)

// watchRecords copies the runs of other controllers into the state folder.
func (f *Fleet) watchRecords(ctx context.Context, s *site) {
	f.pullRecords(ctx, s.request, "", recordsEvery, func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if text := f.explain(err); text != s.recordsError {
			s.recordsError = text
			f.changes.notify()
		}
	})
}

// pullRecords reads the record of a run, or of all, until ctx ends. pulled gets the result of each attempt.
func (f *Fleet) pullRecords(ctx context.Context, r controller.Request, id string, every time.Duration, pulled func(error)) {
	for ; ctx.Err() == nil; pause(ctx, reloadBrokenEvery, nil) {
		session, cancel := context.WithCancel(ctx)
		opening := time.AfterFunc(readWithin, cancel)
		pulled(f.controller().WatchRecords(session, r, id, func(pull func(context.Context) error) error {
			for opening.Stop(); session.Err() == nil; pause(session, every, nil) {
				pulled(within(session, pullWithin, pull))
			}
			return nil
		}))
		opening.Stop()
		cancel()
	}
}
