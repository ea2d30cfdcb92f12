package access

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// smallCluster has a group, a role and two guests. An earlier task destroys guest 101.
func smallCluster(t *testing.T) *reconcile.Session {
	conn := testkit.NewConn(t, "pve1").
		OnOutput(groups.Path, `[{"groupid":"ops"}]`).
		OnOutput(roles.Path, `[{"roleid":"PVEAuditor"}]`).
		OnOutput(guests.Path, `[{"vmid":100},{"vmid":101}]`)
	target := testkit.NewTarget(t, "pve1", conn)
	destroy := module.Change{ID: "guest/101", Action: module.Delete, Intent: forecast.Destroyed(101)}
	target.Earlier = []module.Planned{traits.Planned("vm", forecast.Guests, destroy)}
	return &reconcile.Session{Node: "pve1", Conn: conn, Target: target}
}

func TestAGuestMustExist(t *testing.T) {
	for id, want := range map[string]string{"100": "", "999": "there is no guest 999"} {
		testkit.Refused(t, needsGuest(t.Context(), smallCluster(t), id), want)
	}
}

func TestWhichGrantsAreRefused(t *testing.T) {
	for _, c := range []struct {
		action    module.Action
		key, want string
	}{
		{module.Create, "/:group:ops:PVEAuditor", ""},
		{module.Create, "/:group:gone:PVEAuditor", "there is no group gone"},
		{module.Create, "/:group:ops:Wizard", "there is no role Wizard"},
		{module.Create, "/vms/101:group:ops:PVEAuditor", "an earlier task destroys guest 101"},
		{module.Delete, "/:group:ops:PVEAuditor", ""},
		{module.Delete, "/:group:gone:PVEAuditor", "cannot revoke the ACL entry, because group gone no longer exists"},
	} {
		step := reconcile.Step{Action: c.action, Want: object.Object{Key: c.key, Absent: c.action == module.Delete}}
		if step.Want.Absent {
			step.Have = object.Values{}
		}
		testkit.Refused(t, checkGrant(t.Context(), smallCluster(t), aclArgs{}, step), c.want)
	}
}
