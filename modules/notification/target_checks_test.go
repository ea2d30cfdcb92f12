package notification

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

func TestWhichChangesOfTargetsAreRefused(t *testing.T) {
	conn := testkit.NewConn(t, "pve1").OnOutput(matchers.Path, `[{"name":"backups","target":["mail","pager"]}]`)
	s := &reconcile.Session{Node: "pve1", Conn: conn, Target: testkit.NewTarget(t, "pve1", conn)}
	for _, c := range []struct {
		action             module.Action
		name, origin, want string
	}{
		{module.Delete, "chat", "user-created", ""},
		{module.Delete, "pager", "user-created", "matchers still send to it: backups"},
		{module.Delete, "mail-to-root", "modified-builtin", "the entry is built in"},
		{module.Create, "backups", "", "a notification matcher has this name"},
	} {
		step := reconcile.Step{Action: c.action, Want: object.Object{Key: c.name}, Have: object.Values{"origin": c.origin}}
		testkit.Refused(t, checkTarget(t.Context(), s, targetArgs{}, step), c.want)
	}
}
