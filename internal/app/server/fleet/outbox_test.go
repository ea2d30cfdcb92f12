package fleet_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestAServerThatDoesNotTickSendsWhatWaitsInTheOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := make(chan string, 8)
		var c *controller.Controller
		w := fleettest.New(t, func(cfg *fleet.Config) {
			site := fleettest.Site + "secret \"hook\" { env = \"HOOK\" }\nnotify \"ops\" { url = secret.hook }\n"
			require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(site), 0o600))
			c = cfg.Controller
			c.Sandboxed, c.View, c.Environ = false, silentView{}, []string{"HOOK=logger://"}
			c.Send = func(_ context.Context, _ secret.String, subject, _ string) error {
				sent <- subject
				return nil
			}
		})
		pass(5 * time.Second)
		site := controller.Request{Files: []string{filepath.Join(w.Dir, "site.hcl")}}
		box := c.Outbox(must(c.Load(t.Context(), site, false)), site, "prod", nil)
		box.Post(box.Items(notify.Message{ID: "left", Subject: "left by a run"}, box.Targets)...)
		pass(3 * time.Minute)
		require.Len(t, sent, 1)
		require.Equal(t, "left by a run", <-sent)
	})
}
