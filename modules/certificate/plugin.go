package certificate

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

type pluginArgs struct {
	ID    string        `hcl:"id" pve:"id,key" doc:"The name of the plugin."`
	API   string        `hcl:"api,optional" pve:"api" doc:"The DNS provider, by its name in acme.sh." example:"\"cf\""`
	Data  secret.String `hcl:"data,optional" pve:"data" doc:"The provider's credentials, as lines of NAME=VALUE."`
	Delay *int          `hcl:"validation_delay,optional" pve:"validation-delay,unset=30" min:"0" max:"172800" doc:"Seconds to wait for DNS propagation."`
}

// plugin is a plugin with what its task says about it.
type plugin struct {
	pluginArgs
	object.Presence
	Allow []string
}

const pluginPath = "/cluster/acme/plugins"

var plugins = reconcile.NewPlanner(reconcile.Kind[plugin]{
	Collection: &reconcile.Collection{
		Name: "acme_plugin", Noun: "ACME plugin", Path: pluginPath, Key: "id", List: listPlugins,
	},
	Known:    []string{"type,fixed"},
	ReadOnly: []string{"plugin"},
	Wants: func(_ plugin, o object.Object) []object.Object {
		o.Values["type"] = "dns"
		return []object.Object{o}
	},
	Holds: func(_ context.Context, _ *reconcile.Session, step reconcile.Step, _ string, value []secret.String) (bool, error) {
		return sameData(step.Have["data"], value[0].Reveal()), nil
	},
	Check: checkPlugin,
	Calls: func(_ reconcile.Step, usual api.Call) []api.Call {
		if data := usual.Secrets["data"]; data != nil {
			text := strings.Join(dataLines(data[0].Reveal()), "\n") + "\n"
			usual.Secrets["data"] = []secret.String{secret.New(base64.StdEncoding.EncodeToString([]byte(text)))}
		}
		return []api.Call{usual}
	},
})

func listPlugins(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	var listed []object.Values
	err := s.Get(ctx, pluginPath, nil, &listed)
	all := object.Objects{}
	for _, values := range listed {
		all[values["plugin"]] = values
	}
	return all, err
}

// dataLines are the settings in a plugin's data, without comments.
func dataLines(data string) (lines []string) {
	for line := range strings.Lines(data) {
		if line = strings.Trim(line, " \t\r\n"); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// sameData compares the settings in any order. The API returns each byte as a character of its own.
func sameData(have, want string) bool {
	var bytewise strings.Builder
	for i := range len(want) {
		bytewise.WriteRune(rune(want[i]))
	}
	sorted := func(data string) []string { return slices.Sorted(slices.Values(dataLines(data))) }
	return slices.Equal(sorted(have), sorted(want)) || slices.Equal(sorted(have), sorted(bytewise.String()))
}

var dataLine = lazy.Compile(`^[A-Za-z_]\w*=.`)

func checkPlugin(ctx context.Context, s *reconcile.Session, p plugin, step reconcile.Step) error {
	if step.Action != module.Create && step.Action != module.Update {
		return nil
	}
	lines := dataLines(p.Data.Reveal())
	if i := slices.IndexFunc(lines, func(line string) bool { return !dataLine.MatchString(line) }); i >= 0 {
		return s.Refuse(fmt.Sprintf("setting %d of the argument \"data\" is not NAME=VALUE", i+1), "lines of NAME=VALUE, not base64",
			`write it as in data = "CF_Token=${secret.token}"`)
	}
	emptied := slices.Contains(step.Secrets, "data") || step.Action == module.Create
	if len(lines) == 0 && emptied && !slices.Contains(p.Allow, "no_plugin_data") {
		r := s.Refuse("the task has no data for the plugin", "the DNS provider's credentials", "set the plugin's \"data\" argument to a secret")
		module.Offer(r, permit.List("allow", "no_plugin_data"))
		return r
	}
	if p.API == "" && step.Action == module.Update {
		return nil
	}
	var providers []struct{ ID string }
	if err := s.Get(ctx, "/cluster/acme/challenge-schema", nil, &providers); err != nil {
		return err
	}
	known := lists.Map(providers, func(provider struct{ ID string }) string { return provider.ID })
	if slices.Contains(known, p.API) {
		return nil
	}
	r := s.Refuse(fmt.Sprintf("%s does not support the DNS provider %q.%s", s.Node, p.API, diag.DidYouMean(p.API, known)),
		"a provider's name in acme.sh, without dns_", "correct the plugin's api argument")
	r.Look = "pvesh get /cluster/acme/challenge-schema"
	return r
}
