package apiobject

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/held"
)

func TestABackupJobWaitsForTheEndOfARecovery(t *testing.T) {
	const enable = "values = { enabled = 1 }"
	open := canned.Says(`read what is in progress`, "\x00"+held.RecoveryFile+"\n"+`{"guests":[200]}`)
	canned.Table{
		"it is open":         {Args: enable, Given: open, Plans: canned.Nothing},
		"it has ended":       {Args: enable, Plans: "nightly"},
		"the job is removed": {Args: `ensure = "absent"`, Given: open, Plans: "nightly"},
	}.Run(t, apiObject(), `path = "/cluster/backup/nightly"`, canned.Says(`read what is in progress`, ""),
		canned.Says("vzdump.conf", ""), canned.Says(`get /cluster/backup/nightly`, `{"id":"nightly","enabled":0}`))
}
