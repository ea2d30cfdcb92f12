package fleet_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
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
			c.InTest, c.View, c.Environ = false, silentView{}, []string{"HOOK=logger://"}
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

func TestMessagesOfOtherProcessesLinkToTheServersPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var config fleet.Config
		w := fleettest.New(t, func(cfg *fleet.Config) {
			site := fleettest.Site + "secret \"hook\" { env = \"HOOK\" }\nnotify \"ops\" { url = secret.hook }\n"
			require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(site), 0o600))
			cfg.PublicURL = "https://pxrun.example.org/"
			config = *cfg
		})
		c := *config.Controller
		c.InTest, c.View = false, silentView{}
		site := controller.Request{Files: []string{filepath.Join(w.Dir, "site.hcl")}}
		bodyOf := func(m notify.Message) string {
			box := c.Outbox(must(c.Load(t.Context(), site, false)), site, "prod", nil)
			return box.Items(m, box.Targets)[0].Body
		}
		for path, m := range map[string]notify.Message{
			"/runs/01RUN":                    {Run: "01RUN", Schedule: "weekly"},
			"/schedules/north/weekly%2Fprod": {Schedule: "weekly/prod"},
			"/clusters/north/prod":           {Body: strings.Repeat("too long\n", 5000)},
		} {
			require.Contains(t, bodyOf(m), "https://pxrun.example.org"+path)
		}
		config.PublicURL = ""
		must(fleet.Open(t.Context(), config)).Close()
		require.Equal(t, "text", bodyOf(notify.Message{Body: "text"}))
	})
}
