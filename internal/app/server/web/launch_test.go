package web

import (
	"html"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const ownRunbook = `
runbook "own" {
  argument "nodes" {
    type    = list(string)
    default = ["pve1"]
    choices = cluster.nodes
  }
  argument "loud" { default = true }
  argument "mode" {
    default = "fast"
    choices = ["fast", "slow"]
  }
  argument "password" {
    default   = "swordfish"
    sensitive = true
    choices   = ["swordfish", "hunter22"]
  }
  argument "limit" {
    default = "5m"
    group   = "Time limits"
  }
  task "command" "say" {
    hosts   = arg.nodes
    run     = "echo ${arg.loud} ${arg.mode}"
    stdin   = arg.password
    timeout = arg.limit
  }
}`

func (w *world) addOwnRunbook() {
	require.NoError(w.t, os.WriteFile(filepath.Join(w.Dir, "own.hcl"), []byte(ownRunbook), 0o600))
	w.Fleet.Reload(w.t.Context())
}

// asSent is what a browser sends of a page's form if nobody touches it.
func asSent(page string) url.Values {
	values := url.Values{}
	for _, control := range regexp.MustCompile(`(?s)<input .*?>|<select .*?</select>`).FindAllString(page, -1) {
		find := func(pattern string) string {
			return html.UnescapeString(append(regexp.MustCompile(pattern).FindStringSubmatch(control), "", "")[1])
		}
		switch name := find(` name="(.*?)"`); {
		case strings.HasPrefix(control, "<select"):
			values.Add(name, find(`<option (?:value="(?:[^"]*)" )?selected>(.*?)<`))
		case !strings.Contains(control, `"checkbox"`) || strings.Contains(control, " checked"):
			values.Add(name, find(` value="(.*?)"`))
		}
	}
	return values
}

func (w *world) plan(form url.Values) fleet.Plan {
	w.t.Helper()
	response := w.do(http.MethodPost, "/plans", form)
	require.Equal(w.t, http.StatusSeeOther, response.Code, response.Body.String())
	pass(time.Second)
	return w.Fleet.Plans()[0]
}

func TestAnUntouchedFormSendsNoArgument(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.addOwnRunbook()
		for _, name := range []string{"own", "rolling_upgrade"} {
			assert.Empty(t, w.plan(asSent(w.get("/runbooks/north/"+name))).Arguments, name)
		}
		page := w.get("/runbooks/north/own")
		assert.Regexp(t, `(?s)value="pve3".*fast \(default\).*<option value="slow" >slow.*<details >\s*<summary>Time limits.*5m \(default\)`, page)
		assert.NotRegexp(t, "swordfish|hunter22", page)
	})
}

func TestAWrongValueIsShownAtItsFieldAndNothingIsLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.addOwnRunbook()
		form := asSent(w.get("/runbooks/north/own"))
		form.Del("arg.loud")
		form["arg.nodes"] = []string{"pve2", "pve3"}
		form.Set("arg.mode", "slow")
		form.Set("arg.password", "hunter22")
		form.Set("arg.limit", "<soon>")
		response := w.do(http.MethodPost, "/plans", form)
		page := response.Body.String()
		assert.Equal(t, http.StatusBadRequest, response.Code)
		assert.Empty(t, w.Fleet.Plans())
		assert.Regexp(t, `(?s)Correct limit\..*<details open>.*id="help-limit">\s*<p class="bad">`, page)
		assert.Equal(t, form, asSent(page))

		form.Set("arg.limit", "1m")
		plan := w.plan(form)
		assert.Equal(t, map[string]string{"limit": "1m", "loud": "false", "mode": "slow", "nodes": `["pve2","pve3"]`}, plan.Values)
		form.Set("arg.password", "")
		form.Set("replaces", plan.ID)
		page = w.get("/runbooks/north/own?from=" + plan.ID)
		assert.Equal(t, form, asSent(page), "a plan leads back to its form")
		assert.Regexp(t, `id="help-password">\s*<p class="bad"><b>Enter the value again`, page)
		assert.Equal(t, 1, strings.Count(page, "Enter the value again"))
	})
}

func TestAMissingOrForeignNodeIsShownAtItsField(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		form := asSent(w.get("/runbooks/north/maintenance"))
		for node, want := range map[string]string{"": "needs the argument", "pve9": "is not one of the cluster"} {
			form.Set("arg.node", node)
			page := w.do(http.MethodPost, "/plans", form).Body.String()
			assert.Regexp(t, `id="help-node">\s*<p class="bad">.*`+want, page)
			assert.NotContains(t, page, "--arg")
		}
	})
}

// The choices of a built-in runbook must be values that its modules take.
func TestEveryBuiltInChoiceIsAccepted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		site, err := w.Fleet.Site("north")
		require.NoError(t, err)
		for _, book := range site.Runbooks {
			for i := 0; ; i++ {
				wanted := fleet.PlanRequest{Site: "north", Runbook: book.Name}
				for _, a := range book.Arguments {
					if i < len(a.Choices) {
						wanted.Arguments = append(wanted.Arguments, a.Name+"="+a.Choices[i])
					}
				}
				if len(wanted.Arguments) == 0 {
					break
				}
				wrong, err := w.Fleet.CheckArguments(t.Context(), wanted)
				require.NoError(t, err)
				for _, a := range book.Arguments {
					assert.False(t, i < len(a.Choices) && wrong[a.Name] != "", "%s: %s", book.Name, wrong[a.Name])
				}
			}
		}
	})
}

// Built-in runbooks took these values before their arguments had choices.
func TestChoicesRefuseNothingThatWorks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		group := []byte(`group "rack" { hosts = ["pve1", "pve2"] }`)
		require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "rack.hcl"), group, 0o600))
		w.Fleet.Reload(t.Context())
		for command, works := range map[string]bool{
			"rolling_upgrade reboot=major_upgrade": true, "rolling_reboot reboot=major_upgrade": true,
			"maintenance node=rack": true, "maintenance node=pve1,pve3": true,
			"replace_node node=rack": false, "replace_node node=pve1 policy=leave": false, "rolling_upgrade canary_nodes=rack": false,
		} {
			words := strings.Fields(command)
			wrong, err := w.Fleet.CheckArguments(t.Context(), fleet.PlanRequest{Site: "north", Runbook: words[0], Arguments: words[1:]})
			require.NoError(t, err)
			assert.Equal(t, works, len(wrong) == 0, "%s: %v", command, wrong)
		}
	})
}

// A saved plan has lost its impact, and would say that nothing stops and that all can be undone.
func TestASavedPlanClaimsNoImpact(t *testing.T) {
	plan := upgradePlan("web")
	plan.Tasks[0].Hosts = plan.Tasks[0].Hosts[:1]
	plan.Tasks[0].Hosts[0].Changes[0].Action = module.Reboot
	assert.Equal(t, "Plan: 1 to reboot.", report.NewPlanPage(plan).Total)
}
