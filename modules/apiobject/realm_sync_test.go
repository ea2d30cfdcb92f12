package apiobject

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

func TestRealmSyncJobs(t *testing.T) {
	const job = `{"realm":"corp","schedule":"daily","scope":"both","remove-vanished":"acl;entry"}`
	exists := canned.Says(`get \S+/nightly`, job)
	canned.Table{
		"an update repeats the schedule": {Args: `values = { scope = "users" }`, Given: exists, Does: "schedule.daily"},
		"another realm":                  {Args: `values = { realm = "ads" }`, Given: exists, Refused: "cannot be changed"},
		"another spelling": {
			Args: `values = { remove-vanished = "entry;acl", enabled = true }`, Given: exists, Plans: canned.Nothing,
		},
		"no scope": {Args: `values = { realm = "corp", schedule = "daily" }`, Refused: "has no scope"},
		"with key": {Args: `key = "id"; values = ` + job, Does: "create /cluster/jobs/realm-sync/nightly"},
	}.Run(t, apiObject(), `path = "/cluster/jobs/realm-sync/nightly"`,
		canned.Says(`get \S+/realm-sync`, "[]"), canned.Exits(`get \S+/nightly`, 255, "", "No such job"))
}
