package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

const (
	mediaEvents = "text/event-stream"
	lastEventID = "Last-Event-ID"
	// keepAliveEvery is below the idle timeout of common proxies.
	keepAliveEvery = 15 * time.Second
)

type eventsQuery struct {
	After string `json:"after,omitempty" doc:"Where to start: after this event ID, or at this offset in the run. If the value is omitted or unknown, all events are sent."`
}

func (h handlers) eventsOperation() operation {
	op := get("/runs/{run}/events", "followRun", "Stream the past and new events of a run. The type of the last event is \"end\".")
	op.Stream, op.media = true, mediaEvents
	op.headers = map[string]string{lastEventID: "If this header is set, the parameter \"after\" is ignored."}
	state := reflect.TypeFor[fleet.RunDetail]()
	op.events = map[string]reflect.Type{"event": reflect.TypeFor[event.Event](), "state": state, "end": state}
	return raw(op, func(w http.ResponseWriter, r *http.Request, q eventsQuery) error {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		updates, err := h.Fleet.Follow(ctx, r.PathValue("run"), cmp.Or(r.Header.Get(lastEventID), q.After))
		if err != nil {
			return err
		}
		for stream := openStream(w, r); stream.flush(); {
			select {
			case u, open := <-updates:
				if !open {
					return nil
				}
				stream.sendUpdate(u)
			case <-time.After(keepAliveEvery):
				stream.keepAlive()
			}
		}
		return nil
	})
}

func (h handlers) changesOperation() operation {
	op := get("/changes", "followChanges", "Sends an event when a client connects, and whenever the lists of sites, clusters, runs, plans or schedules may have changed.")
	op.Stream, op.media, op.events = true, mediaEvents, map[string]reflect.Type{"changed": reflect.TypeFor[none]()}
	return raw(op, func(w http.ResponseWriter, r *http.Request, _ none) error {
		var changed <-chan struct{}
		due := time.After(0)
		for stream := openStream(w, r); stream.flush(); {
			select {
			case <-changed:
				changed, due = nil, time.After(time.Second) // one event for a burst
			case <-due:
				changed = h.Fleet.Changed()
				stream.send("changed", "", none{})
			case <-time.After(keepAliveEvery):
				stream.keepAlive()
			case <-r.Context().Done():
				return nil
			}
		}
		return nil
	})
}

// eventStream writes server-sent events, and nothing after its first error.
type eventStream struct {
	w   http.ResponseWriter
	err error
}

func openStream(w http.ResponseWriter, r *http.Request) *eventStream {
	w.Header().Set("Content-Type", mediaEvents)
	if r.Method == http.MethodHead {
		return &eventStream{err: http.ErrBodyNotAllowed}
	}
	return &eventStream{w: w}
}

func (s *eventStream) sendUpdate(u fleet.Update) {
	for _, e := range u.Events {
		s.send("event", fleet.OffsetOf(e), e)
	}
	if u.Run.State == journal.Running {
		s.send("state", "", u.Run)
	} else {
		s.send("end", "", u.Run)
	}
}

func (s *eventStream) send(name, id string, value any) {
	if s.err != nil {
		return
	}
	if id != "" {
		id = "id: " + id + "\n"
	}
	var data []byte
	if data, s.err = json.Marshal(value); s.err == nil {
		_, s.err = fmt.Fprintf(s.w, "event: %s\n%sdata: %s\n\n", name, id, data)
	}
}

func (s *eventStream) keepAlive() { _, s.err = fmt.Fprint(s.w, ":\n\n") }

// flush reports whether the stream still works.
func (s *eventStream) flush() bool {
	return s.err == nil && http.NewResponseController(s.w).Flush() == nil
}
