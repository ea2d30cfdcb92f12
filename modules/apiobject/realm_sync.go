package apiobject

import (
	"context"
	"path"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// syncJobFields follow PVE/Jobs/RealmSync.pm of libpve-access-control 9.1.1.
var syncJobFields = []string{"schedule,always", "realm,fixed", "remove-vanished,set", "enabled,flag,unset=1"}

func isSyncJob(apiPath string) bool { return path.Dir(apiPath) == "/cluster/jobs/realm-sync" }

// checkSyncJob refuses an incomplete realm sync job. The API's schema calls realm and scope optional, but its handler does not.
func checkSyncJob(_ context.Context, s *reconcile.Session, a args, step reconcile.Step) error {
	if !isSyncJob(a.Path) || step.Action != module.Create || s.Planned(&reconcile.Collection{Name: name}, a.Path) != nil {
		return nil
	}
	for _, field := range []string{"realm", "schedule", "scope"} {
		if step.Want.Values[field] == "" && a.Create[field].values == nil {
			return s.Refuse("the new sync job has no "+field, "a job with realm, schedule and scope", "add "+field+" to \"values\"")
		}
	}
	return nil
}
