package api

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/assert"
)

// listen reads a stream for 20 seconds, in which meanwhile runs. It returns the names or types of the events, and the last ID.
func (c *client) listen(path string, meanwhile func()) (names []string, lastID string) {
	return c.listenFor(20*time.Second, path, meanwhile)
}

func (c *client) listenFor(d time.Duration, path string, meanwhile func()) (names []string, lastID string) {
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	defer cancel()
	r, w := c.request("GET "+path, "").WithContext(ctx), httptest.NewRecorder()
	var serving sync.WaitGroup
	serving.Go(func() { c.mux.ServeHTTP(w, r) })
	synctest.Wait()
	meanwhile()
	serving.Wait()
	assert.Equal(c.t, mediaEvents, w.Header().Get("Content-Type"))
	var name string
	for line := range strings.SplitSeq(w.Body.String(), "\n") {
		switch key, value, _ := strings.Cut(line, ": "); key {
		case ":":
			names = append(names, "keep-alive")
		case "id":
			lastID = value
		case "event":
			name = value
		case "data":
			if data := c.validate(value, pointerTo(r), "responses", "200", "x-events", name); name == "event" {
				name = data["type"].(string)
			}
			names = append(names, name)
		}
	}
	return names, lastID
}

func TestEventsContinueAfterTheLastID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		run := c.Begin()
		path := "/runs/" + run.ID() + "/events"
		names, id := c.listen(path, func() { run.Emit("greeting", "pve1", event.Note{Text: "odd\n\nevent: end\ndata: {}\n\n"}) })
		assert.Equal(t, []string{"run_started", "step_started", "state", "note", "state", "keep-alive"}, names)

		run.Emit("greeting", "pve1", event.Warning{Text: "missed"})
		c.header.Set(lastEventID, id)
		names, id = c.listen(path+"?after=older", func() { run.End(event.OK) })
		assert.Equal(t, []string{"warning", "state", "run_done", "end"}, names)

		c.header.Del(lastEventID)
		names, _ = c.listen(path+"?after="+id, func() {})
		assert.Equal(t, []string{"end"}, names)
	})
}

func TestABurstOfChangesIsOneEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		<-time.After(10 * time.Second)
		// Any longer, and the readings of the cluster would be changes too.
		names, _ := c.listenFor(1500*time.Millisecond, "/changes", func() {
			for range 3 {
				c.call("POST /plans", `{"site":"north"}`, 202)
			}
		})
		assert.Equal(t, []string{"changed", "changed"}, names)
	})
}
