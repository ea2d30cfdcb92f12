package web

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScenarioClusterPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := labkit.New(t, 3, nil)
		sh := func(script string) {
			conn, err := cluster.Conn(t.Context(), "pve1")
			require.NoError(t, err)
			r, err := conn.Run(t.Context(), transport.Command{Script: script, Mutates: true})
			require.NoError(t, err)
			require.Zero(t, r.Exit, "%s", r.Stderr)
		}
		w := newWorld(t, fleettest.Hosts(cluster.Conn), func(cfg *fleet.Config) {
			site := strings.ReplaceAll(fleettest.Site, "prod", "lab")
			require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(site), 0o600))
		})
		assert.Contains(t, w.get("/"), "pve2 not joined")
		assert.NotContains(t, w.get("/clusters/north/lab"), "Plan maintenance", "no node is online")
		cluster.Form()
		sh("qm create 100 --name web01 --memory 1024 && ha-manager add vm:100")
		pass(2 * time.Minute)
		const path = "/clusters/north/lab"
		assert.Regexp(t, `(?s)Guests.*vm 100</span> web01.*started.*1 GiB.*Storages.*local <small>dir.*has not been compared`, w.get(path))
		assert.Contains(t, w.get("/"), "in any enabled backup job: 100.")
		assert.NotContains(t, w.get("/"), "link 0 of pve1", "the site names no links")

		w.submit(path, path+"/compare", "")
		pass(150 * time.Second)
		assert.Regexp(t, `(?s)3 differences.*Compared with the site.{1,5}s files 2m ago.*/etc/motd`, w.get(path))

		assert.Contains(t, w.get(path), `name="arg.node" value="pve2"`)
		_, nodes, _ := strings.Cut(w.get(path), `id="nodes"`)
		form := w.formOn(nodes, "/plans", "arg.node=pve2")
		plan, err := w.Fleet.AwaitPlan(t.Context(), w.plan(form).ID)
		require.NoError(t, err)
		assert.Equal(t, []string{"maintenance", "lab", "pve2"}, []string{plan.Runbook, plan.Cluster, plan.Values["node"]})
		assert.Contains(t, w.get("/plans"), "<code>node=pve2</code>")
		w.role = access.Operate
		assert.NotContains(t, w.get(path), "arg.node")
		assert.Equal(t, http.StatusForbidden, w.do(http.MethodPost, "/plans", form).Code)

		run := w.Begin()
		sh("ha-manager crm-command node-maintenance enable pve2")
		pass(40 * time.Second)
		assert.Contains(t, w.get(path), `pve2 <span class="badge warn">in maintenance`)
		assert.Equal(t, http.StatusConflict, w.do(http.MethodPost, path+"/compare", nil).Code)
		run.End(event.OK)
		pass(6 * time.Second) // the reading at the run's end comes before HA has followed
		sh("ha-manager crm-command node-maintenance disable pve2")
		pass(40 * time.Second)
		assert.NotContains(t, w.get(path), "in maintenance")
	})
}

func TestClusterPagePlansItsUpgrade(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path, button = "/clusters/north/prod", `name="runbook" value="rolling_upgrade"`
		w.role = access.Look
		assert.NotContains(t, w.get(path), button)
		w.role = access.Operate
		assert.Contains(t, w.get(path), button)
		plan := w.plan(w.formOn(w.get(path), "/plans", "runbook=rolling_upgrade"))
		assert.Equal(t, []string{"north", "prod", "rolling_upgrade"}, []string{plan.Site, plan.Cluster, plan.Runbook})
	})
}

func TestTheUpgradeIsTheFirstRunbookOnlyOnThePage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		before := slices.Clone(w.Fleet.Sites()[0].Runbooks)
		links := strings.Split(w.get("/plans"), `href="/runbooks/north/`)[1:]
		require.Len(t, links, len(before))
		assert.Regexp(t, "^rolling_upgrade", links[0])
		assert.Regexp(t, "^hello", links[1])
		assert.Equal(t, before, w.Fleet.Sites()[0].Runbooks)
	})
}

func TestManyGuestsAreListedInParts(t *testing.T) {
	var guests []health.Guest
	for id := 100; id < 600; id++ {
		guests = append(guests, health.Guest{ID: id, Type: "vm", Name: fmt.Sprint("Web", id), Node: fmt.Sprint("pve", id%2), Status: "running"})
	}
	guests[7].Tags = []string{"db", "patch"}
	counts := func(l guestList) [2]int { return [2]int{len(l.Shown), l.Matches} }
	assert.Equal(t, [2]int{guestsShown, 500}, counts(listGuests(guests, "", "", false)))
	assert.Equal(t, [2]int{250, 250}, counts(listGuests(guests, "running", "pve1", true)))
	assert.Equal(t, [2]int{10, 10}, counts(listGuests(guests, " web59", "", false)))
	assert.Equal(t, [2]int{1, 1}, counts(listGuests(guests, "patch", "", false)))
}

func TestTimesOfSchedulesAreShownInTheServersZone(t *testing.T) {
	due := time.Date(2030, 1, 6, 7, 0, 0, 0, time.UTC)
	assert.Equal(t, date(due.Local(), time.Now())+" has not started", localTimes("America/New_York", "Sun 2030-01-06 02:00 EST has not started"))
	assert.Equal(t, "Sun 2030-01-06 02:00 JST", localTimes("America/New_York", "Sun 2030-01-06 02:00 JST"), "an unknown zone is not guessed")
	assert.Equal(t, "CET (UTC+01:00)", zone(due.In(time.FixedZone("CET", 3600))))
}
