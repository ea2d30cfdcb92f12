package web

import (
	"bufio"
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

const (
	livePrefix = "/live"
	// A view is rendered at most every minRenderPause, and at least every maxRenderPause for the ages that it shows.
	minRenderPause, maxRenderPause = 500 * time.Millisecond, 20 * time.Second
	// heartbeat lets the script tell a quiet stream from a dead one.
	heartbeat = 15 * time.Second
)

// stream sends a screen whenever it changes. Every connection begins with the whole view, so a browser has nothing to replay.
func (p *Pages) stream(s screen) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		if r.Method == http.MethodHead {
			return
		}
		role := access.PersonOf(r.Context()).Role
		shared := r.Clone(access.WithPerson(context.Background(), access.Person{Role: role}))
		t, leave := p.hub.join(r.Context(), role.String()+address(r.URL), func(ctx context.Context, t *topic) { p.produce(ctx, t, s, shared) })
		defer leave()
		send(r.Context(), w, t)
	}
}

func send(ctx context.Context, w http.ResponseWriter, t *topic) {
	out := bufio.NewWriter(w)
	var sent frame
	for {
		f, changed := t.latest()
		if !slices.Equal(f, sent) {
			f.write(out, sent)
			sent = f
		}
		if out.Flush() != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		select {
		case <-changed:
		case <-time.After(heartbeat):
			_, _ = out.WriteString("event: ping\ndata:\n\n")
		case <-t.stopped:
			return
		case <-ctx.Done():
			return
		}
	}
}

// produce renders a screen after each change, until ctx ends.
func (p *Pages) produce(ctx context.Context, t *topic, s screen, r *http.Request) {
	defer func() { // as net/http does for a page: one view must not take the server down
		if cause := recover(); cause != nil {
			slog.Error("a live view failed", "panic", cause)
		}
	}()
	var updates <-chan fleet.Update
	for ctx.Err() == nil {
		changed := p.fleet.Changed()
		v, _ := load(s, r)
		html, err := p.render(v, v.template)
		if err != nil {
			slog.Error("a live view failed", "error", err)
			return
		}
		t.publish(newFrame(v.Title, html))
		if updates == nil && v.follow != "" {
			updates, _ = p.fleet.Follow(ctx, v.follow, "") // the next rendering shows the error, or tries again
		}
		rested := time.After(minRenderPause)
		select {
		case _, open := <-updates:
			if !open {
				updates = nil
			}
		case <-changed:
		case <-time.After(cmp.Or(v.poll, maxRenderPause)):
		case <-ctx.Done():
		}
		select {
		case <-rested:
		case <-ctx.Done():
		}
	}
}
