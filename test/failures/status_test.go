package failures_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

var builtIn = module.NewRegistry(modules.All()...)

// row is a row of the table of failures, as the JSON output has it.
type row struct {
	Kind                          string
	Parts                         []string
	Quorum, Survives              bool
	Restarted, Down, Hung, Paused []affectedGuest
}

type affectedGuest struct {
	ID                 int
	Target, Cause, Why string
	PossibleTargets    []string `json:"possible_targets"`
}

func (g affectedGuest) mayRunOn(node string) bool {
	return g.Target == node || slices.Contains(g.PossibleTargets, node)
}

func (c *cluster) readPrediction(t *testing.T, l *lab.Lab) []row {
	t.Helper()
	home := t.TempDir()
	controller := labkit.Controller{LabOf: func(string) *lab.Lab { return l }}
	var out, errs testkit.Transcript
	cli.Main([]string{"status", "--failures", "--json", "-i", c.writeSite(t, l, home), "--state-dir", home}, cli.Streams{
		In: strings.NewReader(""), Out: &out, Err: &errs, Home: home, Now: time.Now,
		Dial: controller.Dial, Signals: controller.Listen, Modules: builtIn,
	})
	controller.Processes.Wait()
	var status struct{ Failures []row }
	require.NoError(t, json.NewDecoder(strings.NewReader(out.String())).Decode(&status), "%s%s", &out, &errs) // an error may follow
	require.NotEmpty(t, status.Failures, "%s%s", &out, &errs)
	return status.Failures
}

func (c *cluster) writeSite(t *testing.T, l *lab.Lab, dir string) (file string) {
	t.Helper()
	key := filepath.Join(dir, "key")
	require.NoError(t, os.WriteFile(key, l.ClientKey(), 0o600))
	text := fmt.Sprintf("cluster \"lab\" {\nssh {\nuser = \"root\"\nidentity_file = %q\n}\n", key)
	for i, n := range c.nodes {
		text += fmt.Sprintf("node %q {\naddress = %q\nhost_key = %q\n", n.name, nodeAddress(i), labkit.HostKey(t, l, n.name))
		text += fmt.Sprintf("vars = { site = %q }\n}\n", c.sites[n.name])
	}
	text += "}\n"
	for name, address := range map[string]string{"nas": nasAddress, "arbiter": arbiterAddress} {
		if c.sites[name] != "" && !slices.Contains(c.undeclared, name) {
			text += fmt.Sprintf("host %q {\naddress = %q\nvars = { site = %q }\n}\n", name, address, c.sites[name])
		}
	}
	file = filepath.Join(dir, "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}
