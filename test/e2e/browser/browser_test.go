//go:build e2e

// Package browser tests the server's pages in Chromium, which must be on PATH. It needs neither root nor hosts.
package browser

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/server"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/app/server/web"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestApproveByKeyboardOnAPhone(t *testing.T) {
	w := fleettest.New(t)
	guest := "<marquee>\u202e" + strings.Repeat("W", 500)
	run := w.Begin()
	run.Emit("", "pve1", event.NodeStarted{Block: "nodes", Index: 1, Of: 3})
	run.Emit("greeting", "pve1", module.Moved{Guest: guest, From: "pve1", To: "pve2", Way: "live", Why: "drain"})
	run.Emit("greeting", "pve1", event.Output{Stream: "stdout", Line: guest})
	run.Emit("greeting", "pve1", event.Waiting{For: "it has moved", Saw: guest, Duration: time.Minute, Limit: time.Hour})
	run.Emit("greeting", "pve1", event.Warning{Text: guest})
	failed := w.Begin()
	failed.Emit("greeting", "pve1", event.HostDone{Status: event.Failed, Error: guest})
	failed.End(event.Failed)
	plan, err := w.Fleet.StartPlan("ada", fleet.PlanRequest{Site: "north", Runbook: "hello"})
	require.NoError(t, err)
	_, err = w.Fleet.AwaitPlan(t.Context(), plan.ID)
	require.NoError(t, err)
	base, link := serve(t, w.Fleet)
	b := openBrowser(t)
	b.do(chromedp.EmulateViewport(390, 600), chromedp.Navigate(link), chromedp.WaitReady("#clusters"))

	path := "/runs/" + run.ID()
	for _, path := range []string{
		"/", "/clusters/north/prod", "/runs", "/plans", "/plans/" + plan.ID, "/runbooks/north/rolling_upgrade", "/schedules",
		"/schedules/north/weekly", "/audit", "/missing", "/runs/" + failed.ID(), path + "/logs/pve1", path,
	} {
		b.do(chromedp.Navigate(base + path))
		for _, width := range []int64{1280, 390} {
			b.do(chromedp.EmulateViewport(width, 600))
			assert.Empty(t, b.clipped(), "%s at %d points", path, width)
		}
	}

	b.tabTo("Cancel…")
	b.do(chromedp.KeyEvent(kb.Enter), chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(" "))
	const log = `document.getElementById("transcript").scrollTop`
	require.True(t, b.holds("("+log+" = -20, "+log+" < 0)"))
	answer := run.Ask("pve2")
	b.do(chromedp.WaitReady("section.ask"))
	assert.True(t, b.holds(`document.activeElement.matches("#cancel[open] :checked")`), "an update keeps focus, input and open details")
	assert.True(t, b.holds(log+" <= -20"), "an update keeps the scroll position")

	b.do(chromedp.KeyEvent(kb.Escape))
	b.tabTo("Approve pve2")
	b.do(chromedp.KeyEvent(kb.Enter), chromedp.WaitReady("p.notice"))
	given := <-answer
	assert.True(t, given.Yes)
	assert.Contains(t, given.By, "ada")

	assert.False(t, b.holds(`"violation" in sessionStorage`), "the content policy has blocked something")
	_, err = chromedp.Run(b.ctx, chromedp.Poll[bool](`(document.body.setAttribute("style", "top:" + Date.now()), "violation" in sessionStorage)`))
	require.NoError(t, err, "an inline style would have been noticed")
}

// serve returns the server's address and its sign-in link.
func serve(t *testing.T, f *fleet.Fleet) (base, link string) {
	links := make(chan string, 2)
	s, err := server.New(server.Config{
		Dir: filepath.Join(t.TempDir(), "server"), Listen: "127.0.0.1:0", SessionLifetime: time.Hour,
		LinkPerson: "ada", ShowLink: func(link string) { links <- link }, Warn: func(text string) { t.Log(text) },
	})
	require.NoError(t, err)
	pages := web.New(f, s.Audit())
	require.NoError(t, s.Mount(server.App{Routes: pages.Routes(), Pages: pages, APIError: pages.Error, Ready: f.Ready}))
	listener, err := s.Listen(t.Context())
	require.NoError(t, err)
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { assert.NoError(t, s.Serve(t.Context(), listener)) })
	return s.URL(listener), <-links
}

type browser struct {
	t   *testing.T
	ctx context.Context
}

func openBrowser(t *testing.T) browser {
	program, err := exec.LookPath("chromium")
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	ctx, quit := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.StartTimeout(time.Minute), chromedp.DisableGPU, chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))...)
	t.Cleanup(quit)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	_, err = chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
		Source: `addEventListener("securitypolicyviolation", (e) => sessionStorage.violation = e.violatedDirective)`,
	})
	require.NoError(t, err)
	return browser{t, ctx}
}

func (b browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	require.NoError(b.t, chromedp.Do(b.ctx, steps...))
}

func (b browser) holds(condition string) bool {
	b.t.Helper()
	result, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](condition))
	require.NoError(b.t, err)
	return result
}

// clipped names the elements whose content is wider than they are. The value of a field may be.
func (b browser) clipped() []string {
	b.t.Helper()
	names, err := chromedp.Run(b.ctx, chromedp.Evaluate[[]string](`[...document.querySelectorAll(":not(input, select, svg *)")]
		.filter((e) => e.checkVisibility() && e.clientWidth && e.scrollWidth > e.clientWidth + 1)
		.map((e) => e.tagName + " in #" + e.closest("[id]")?.id)`))
	require.NoError(b.t, err)
	return names
}

func (b browser) tabTo(label string) {
	b.t.Helper()
	for presses := 0; !b.holds(`document.activeElement.textContent === "` + label + `"`); presses++ {
		require.Less(b.t, presses, 20, "the keyboard does not reach %q", label)
		b.do(chromedp.KeyEvent(kb.Tab))
	}
}
