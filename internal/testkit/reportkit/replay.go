// Package reportkit runs the parsers and checks of status and of an upgrade's plan on a file of "pxrun doctor --report".
package reportkit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// Load reads a report.
func Load(t *testing.T, path string) (report doctor.Report) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &report), path)
	require.Equal(t, doctor.ReportFormat, report.Format, "the format of %s", path)
	return report
}

// Result is what today's code makes of a report.
type Result struct {
	controller.Diagnosis
	Problems doctor.Problems
	// Missing are the reads that the report lacks. Each has succeeded without output.
	Missing []string
}

// Replay runs in simulated time, at the time of the report. settings is further HCL for the site, such as a defaults block.
func Replay(t *testing.T, report doctor.Report, settings string) (result Result) {
	t.Helper()
	site := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(site, []byte(siteOf(report)+settings), 0o600))
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(report.Time))
		c := controller.Controller{
			Modules: module.NewRegistry(modules.All()...), Secrets: &secret.Redactor{}, Now: time.Now, View: view{t: t}, InTest: true,
			Connect: func(context.Context, *runbooks.Document, controller.Request, func(string)) (controller.Network, error) {
				return noNetwork{}, nil
			},
		}
		recorded := &recording{report: report}
		tap := func(_ context.Context, phase string, h inventory.Host, _ engine.Connect) (transport.Conn, error) {
			node := lists.First(report.Nodes, func(n doctor.Node) bool { return n.Name == h.Name })
			if node.Unreachable != "" {
				return nil, &transport.UnreachableError{Host: h.Name, Phase: "connect", Cause: errors.New(node.Unreachable)}
			}
			return transport.ReadOnly(conn{recorded, h.Name, phase}), nil
		}
		d, err := c.Diagnose(t.Context(), controller.Request{Files: []string{site}}, tap)
		require.NoError(t, err)
		slices.Sort(recorded.missing)
		result = Result{d, doctor.ProblemsOf(d), recorded.missing}
	})
	return result
}

// quote makes an HCL string without templates, since a report comes from a stranger.
func quote(text string) string {
	return strconv.Quote(strings.ReplaceAll(text, "{", ""))
}

func siteOf(report doctor.Report) string {
	text := fmt.Sprintf("cluster %s {\n", quote(report.Cluster))
	for _, n := range report.Nodes {
		text += fmt.Sprintf("node %s {\naddress = %s\n", quote(n.Name), quote(n.Address))
		if len(n.Links) > 0 {
			text += "links = [" + strings.Join(lists.Map(n.Links, quote), ", ") + "]\n"
		}
		text += "}\n"
	}
	return text + "}\n"
}

// view has the methods that a diagnosis uses.
type view struct {
	controller.View
	t *testing.T
}

func (v view) Info(text string) { v.t.Log(text) }
func (v view) Warn(text string) { v.t.Log(text) }

func (v view) Problems(problems diag.List) error {
	v.t.Log(problems)
	return nil
}

var errNotRecorded = errors.New("not in the report")

type noNetwork struct{}

func (noNetwork) Dial(context.Context, inventory.Host) (transport.Conn, error) {
	return nil, errNotRecorded
}
func (noNetwork) Open(context.Context, inventory.Host) (transport.Conn, error) {
	return nil, errNotRecorded
}
func (noNetwork) Conn(context.Context, string) (transport.Conn, error) { return nil, errNotRecorded }
func (noNetwork) Close() error                                         { return nil }
