package web

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const refusedRunbook = `
runbook "outer" {
  cluster = cluster.prod
  argument "make" { default = false }
  argument "text" { default = "a" }
  argument "password" {
    default   = "swordfish"
    sensitive = true
  }
  task "inner" "inside" {
    anew = arg.make
    text = "${arg.text} ${arg.password}"
  }
}

runbook "inner" {
  argument "anew" {}
  argument "text" {}
  task "line" "note" {
    hosts  = ["pve1"]
    path   = "/etc/missing"
    line   = arg.text
    create = arg.anew
  }
}`

func TestAnOverrideLeadsToANewPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, fleettest.Hosts(labkit.New(t, 3, nil).Conn))
		require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "own.hcl"), []byte(refusedRunbook), 0o600))
		w.Fleet.Reload(t.Context())
		form := url.Values{"site": {"north"}, "runbook": {"outer"}, "arg.text": {"b"}}
		path := "/plans/" + w.plan(form).ID
		assert.Regexp(t, `(?s)Refused: .*Saw.*correct the path.*Override.*value="make=true">New plan: set make<.*Risk: The problem remains`, w.get(path))
		choose := func(choice, words string) fleet.Plan {
			response := w.do(http.MethodPost, path, url.Values{"choice": {choice}, "words": {words}})
			require.Equal(t, http.StatusSeeOther, response.Code, response.Body.String())
			pass(time.Second)
			return w.Fleet.Plans()[0]
		}
		plan := choose("make=true", "")
		assert.Equal(t, fleet.PlanReady, plan.State, plan.Error)
		assert.Equal(t, map[string]string{"make": "true", "text": "b"}, plan.Values)
		assert.Empty(t, w.Orders())
		assert.Equal(t, map[string]string{"text": "c"}, choose("text=", "c").Values)
		assert.Equal(t, `"a \"b\""`, choose(`text="your reason"`, `a "b"`).Values["text"])

		form.Set("arg.password", "hunter22")
		response := w.do(http.MethodPost, "/plans/"+w.plan(form).ID, url.Values{"choice": {"make=true"}})
		assert.Contains(t, response.Body.String(), "Enter the value again")
		sent := asSent(response.Body.String())
		assert.Equal(t, []string{"true", "b", ""}, []string{sent.Get("arg.make"), sent.Get("arg.text"), sent.Get("arg.password")})

		w.role = access.Operate
		assert.Contains(t, w.get(path), `<fieldset id="problems" disabled>`)
		assert.Equal(t, http.StatusForbidden, w.do(http.MethodPost, path, url.Values{"choice": {"make=true"}}).Code)
	})
}

func TestOneChoiceCoversAllGuestsThatAreRefusedAlike(t *testing.T) {
	var refused module.Refusals
	for _, id := range []string{"200", "201"} {
		refused.Add(&module.Refusal{Guest: "ct " + id, Saw: "ct " + id + ": it runs", Choices: []module.Choice{
			{Arguments: `guests={ "` + id + `" = "shutdown", "104" = "leave" }`},
		}})
	}
	problems := report.NewPlanPage(&engine.Plan{Blocks: []engine.BlockPlan{{Error: "no", Refused: refused}}}).Problems
	require.Len(t, problems, 1)
	assert.Equal(t, []module.Choice{
		{Arguments: `guests={ "200" = "shutdown", "201" = "shutdown", "104" = "leave" }`},
	}, problems[0].Refusal.Choices)
}

func TestARefusedRunLeadsToTheFormWithItsArguments(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.addOwnRunbook()
		run := w.Begin(func(m *journal.Meta) { m.Runbook, m.Arguments = "own", []string{"limit=a=b&c"} })
		run.End(event.Refused)
		pass(2 * time.Second)
		form := asSent(w.get(linkOn(w.get("/runs/"+run.ID()), "next")))
		assert.Equal(t, "a=b&c", form.Get("arg.limit"))
	})
}

func TestARefusalInARunLeadsToANewPlan(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "own.hcl"), []byte(refusedRunbook), 0o600))
		w.Fleet.Reload(t.Context())
		refusedRun := func(withheld ...string) string {
			run := w.Begin(func(m *journal.Meta) { m.Runbook, m.Arguments, m.Withheld = "outer", []string{"text=b"}, withheld })
			r := &module.Refusal{Host: "pve1", Gate: "write", Saw: "no file", Override: "--arg make=true", Choices: []module.Choice{
				{Text: "make = true", Override: true}, {Text: "make", Override: true, Arguments: "make=true", Kind: "shutdown"},
			}}
			run.Emit("note", "pve1", event.HostDone{Status: event.Refused, Error: r.Error()})
			run.Emit("", "", event.RunDone{Status: event.Failed, Summary: event.Summary{Refused: module.Refusals{r}}})
			run.Kill()
			pass(2 * time.Second)
			return "/runs/" + run.ID()
		}
		path, choice := refusedRun(), url.Values{"choice": {"make=true"}}
		page, _, _ := strings.Cut(w.get(path), `id="events"`)
		assert.Regexp(t, `(?s)The run was refused in the task note on pve1.*Refused: write.*no file.*value="make=true"`, page)
		assert.Regexp(t, `(?s)>New plan: shut the guests down<.*Risk: The guests stay down`, page)
		assert.NotContains(t, page, "--arg")
		require.Equal(t, http.StatusSeeOther, w.do(http.MethodPost, path, choice).Code)
		assert.Equal(t, map[string]string{"make": "true", "text": "b"}, w.Fleet.Plans()[0].Values)
		assert.Contains(t, w.do(http.MethodPost, refusedRun("--arg password"), choice).Body.String(), "Enter the value again")

		w.role = access.Operate
		assert.Contains(t, w.get(path), `<fieldset id="problems" disabled>`)
		assert.Equal(t, http.StatusForbidden, w.do(http.MethodPost, path, choice).Code)
	})
}

func TestOneButtonAppliesTheRemedy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "own.hcl"), []byte(refusedRunbook), 0o600))
		w.Fleet.Reload(t.Context())
		run := w.Begin(func(m *journal.Meta) {
			m.Runbook, m.Arguments, m.Accept = "outer", []string{"text=b"}, []string{"time:pve1"}
		})
		r := &remedy.Remedy{Accept: []string{"links:pve2:1"}, Arguments: []string{"make=true"}}
		r.Options = []remedy.Option{{Kind: remedy.KindAccept, Accept: r.Accept, Arguments: r.Arguments}}
		run.Emit("", "", event.RunDone{Status: event.Refused, Summary: event.Summary{Remedy: r}})
		run.Kill()
		pass(2 * time.Second)
		path, form := "/runs/"+run.ID(), url.Values{"accept": r.Accept, "argument": r.Arguments}
		assert.Regexp(t, `(?s)name="accept" value="links:pve2:1".*name="argument" value="make=true".*with this remedy<`, w.get(path))
		require.Equal(t, http.StatusSeeOther, w.do(http.MethodPost, path, form).Code)
		assert.Equal(t, map[string]string{"make": "true", "text": "b"}, w.Fleet.Plans()[0].Values)
		assert.Equal(t, []string{"time:pve1", "links:pve2:1"}, w.Fleet.Plans()[0].Accept)
		assert.Equal(t, http.StatusBadRequest, w.do(http.MethodPost, path, url.Values{"accept": {"zfs:*"}}).Code)

		w.role = access.Operate
		assert.NotContains(t, w.get(path), "with this remedy")
		for _, target := range []string{path, path + "/resume", "/plans"} {
			assert.Equal(t, http.StatusForbidden, w.do(http.MethodPost, target, url.Values{"accept": r.Accept}).Code, target)
		}
	})
}
