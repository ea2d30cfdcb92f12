package web

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// tab receives a stream. Writes to it block while it sleeps.
type tab struct {
	t        *testing.T
	asleep   chan struct{}
	received bytes.Buffer
	close    func()
}

func (*tab) Header() http.Header { return http.Header{} }
func (*tab) WriteHeader(int)     {}
func (*tab) Flush()              {}
func (b *tab) sleep()            { b.asleep <- struct{}{} }
func (b *tab) wake()             { <-b.asleep }

func (b *tab) Write(data []byte) (int, error) {
	b.sleep()
	defer b.wake()
	return b.received.Write(data)
}

func (w *world) watch(path string) *tab {
	ctx, cancel := context.WithCancel(w.t.Context())
	var serving sync.WaitGroup
	b := &tab{t: w.t, asleep: make(chan struct{}, 1), close: func() { cancel(); serving.Wait() }}
	r := w.request(ctx, http.MethodGet, livePrefix+path, nil)
	serving.Go(func() { w.mux.ServeHTTP(b, r) })
	w.t.Cleanup(b.close)
	synctest.Wait()
	return b
}

func (b *tab) raw() string {
	b.sleep()
	defer b.wake()
	return b.received.String()
}

func (b *tab) frames() int { return strings.Count("\n"+b.raw(), "\ndata: [") }

// shows puts the frames together as the script does.
func (b *tab) shows() string {
	var parts []any
	for line := range strings.Lines(b.raw()) {
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			var next []any
			require.NoError(b.t, json.Unmarshal([]byte(data), &next))
			for i, part := range next {
				if index, same := part.(float64); same {
					next[i] = parts[int(index)]
				}
			}
			parts = next
		}
	}
	require.NotEmpty(b.t, parts)
	return fmt.Sprint(parts[1:]...)
}

func closedGate(saw string) event.Waiting {
	return event.Waiting{For: "the gates open", Saw: saw, Gates: []string{"ceph"}, Duration: time.Minute, Limit: time.Hour}
}

func TestSleepingBrowserCatchesUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := w.Begin()
		path := pathOf("runs", run.ID())
		sleeper, awake := w.watch(path), w.watch(path)
		sleeper.sleep()
		for i := range 10 {
			saw := fmt.Sprint(i, " objects are degraded")
			run.Emit("greeting", "pve1", event.Warning{Text: saw})
			pass(4 * time.Second)
			assert.Contains(t, awake.shows(), saw)
		}
		run.End(event.Failed)
		pass(time.Minute)
		sleeper.wake()
		synctest.Wait()

		assert.Equal(t, 3, sleeper.frames(), "the first, the one under way, and the newest")
		assert.Contains(t, w.get(path), sleeper.shows())
		assert.Equal(t, sleeper.shows(), w.watch(path).shows(), "after reconnecting")
		assert.Contains(t, awake.raw(), "event: ping\n")
	})
}

func TestTwoHundredStreamsShareOneRendering(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var renderings atomic.Int32
		w.mux.Handle("GET /live/counted/{run}", w.pages.stream(func(r *http.Request) (view, error) {
			renderings.Add(1)
			return w.pages.run(r)
		}))
		run, tabs := w.Begin(), make([]*tab, 200)
		for i := range tabs {
			tabs[i] = w.watch("/counted/" + run.ID())
		}
		tabs[0].close() // it has started the rendering
		run.Emit("greeting", "pve1", closedGate("osd.3 is down"))
		pass(2 * time.Second)
		for _, b := range tabs[1:] {
			require.Contains(t, b.shows(), "osd.3 is down")
			b.close()
		}
		assert.Regexp(t, `data: \[0,`, tabs[1].raw(), "what is unchanged is not sent again")
		pass(time.Minute)
		assert.LessOrEqual(t, renderings.Load(), int32(5))
		assert.Empty(t, w.pages.hub.topics)
	})
}

func TestStreamsOfferOnlyWhatTheRoleMayDo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := w.Begin()
		run.Ask("pve2")
		assert.Contains(t, w.watch("/runs/"+run.ID()).shows(), "Approve pve2")
		w.role = access.Look
		assert.NotContains(t, w.watch("/runs/"+run.ID()).shows(), "<form")
	})
}

func TestLogTailFollows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := w.Begin()
		say := func(line string) {
			run.Emit("greeting", "pve1", event.Output{Stream: "stdout", Line: line})
			run.Emit("greeting", "pve1", closedGate(""))
			pass(2 * time.Second)
		}
		say("Unpacking")
		b := w.watch(pathOf("runs", run.ID(), "logs", "pve1"))
		say("\x1b[32mSetting\x1b[0m up")
		assert.Regexp(t, "(?s)Unpacking.*Setting up", b.shows())
	})
}
