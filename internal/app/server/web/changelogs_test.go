package web

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
)

// slowChangelog answers only the commands for a changelog, once it is released.
type slowChangelog struct {
	transport.Conn
	released chan struct{}
}

func (s slowChangelog) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	<-s.released
	text := "x (2) sid; urgency=high\n  * CVE-2026-1000 </pre><marquee>\u202e[a](b)\nx (1) sid; urgency=low\n"
	if strings.Contains(c.Script, "apt-cache") {
		text = "Package: x\nVersion: 2\n"
	}
	return transport.Result{Stdout: []byte(text)}, nil
}

func TestChangelogsOfAWaitingRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := slowChangelog{released: make(chan struct{})}
		var asked atomic.Bool
		w := newWorld(t, fleettest.Hosts(func(_ context.Context, name string) (transport.Conn, error) {
			if name != "pve9" {
				return nil, assert.AnError
			}
			asked.Store(true)
			return host, nil
		}))
		run := w.Begin()
		run.Emit("", "", module.PackageSet{Task: "upgrade", Groups: []module.PackageGroup{{
			Hosts: []string{"pve9"}, Packages: []module.Version{{Package: "x", Before: "1", After: "2"}},
		}}})
		path, answer := pathOf("runs", run.ID()), run.Ask("pve2")
		assert.Contains(t, w.get(path+"/changelogs"), "have not been read")
		assert.False(t, asked.Load())

		assert.Contains(t, w.get(w.submit(path, path+"/changelogs", "")), "Reading the changelogs")
		w.submit(path, path+"/answer", "answer=approve")
		assert.True(t, (<-answer).Yes)

		close(host.released)
		pass(time.Second)
		assert.Regexp(t, `(?s)id="notable".*high.*CVE-2026-1000.*&lt;/pre&gt;&lt;marquee&gt;�\[a\]\(b\)`,
			w.get(path+"/changelogs"))
	})
}
