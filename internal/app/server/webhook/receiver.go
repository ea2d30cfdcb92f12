// Package webhook plans or applies a site when its git repository reports a push. A payload only names a branch and a commit: the
// files come from the checkout's own upstream, and what is done with them from the server's configuration.
package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

// Config is what a Receiver works with.
type Config struct {
	Hooks []Hook
	Fleet *fleet.Fleet
	Audit *access.Audit
	// Dir keeps the deliveries.
	Dir string
	// Environ is the environment of git.
	Environ []string
	// Log may be nil.
	Log *slog.Logger
}

// Receiver accepts pushes and works them off. It is safe for concurrent use.
type Receiver struct {
	workers map[string]*worker // by site
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Open checks the hooks, and continues with the deliveries that were pending. The caller must call Close before it closes the fleet.
func Open(ctx context.Context, cfg Config) (*Receiver, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	r := &Receiver{workers: map[string]*worker{}}
	for _, hook := range cfg.Hooks {
		if err := r.add(ctx, cfg, hook); err != nil {
			return nil, fmt.Errorf("webhook of site %q: %w", hook.Site, err)
		}
	}
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	for _, w := range r.workers {
		r.running.Go(func() { w.run(ctx) })
	}
	return r, nil
}

func (r *Receiver) add(ctx context.Context, cfg Config, hook Hook) error {
	if r.workers[hook.Site] != nil {
		return errors.New("a site can have only one webhook")
	}
	site, err := cfg.Fleet.Site(hook.Site)
	if err != nil {
		return err
	}
	if err := hook.check(site); err != nil {
		return err
	}
	w := &worker{cfg: cfg, hook: hook, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	if w.checkout, err = openCheckout(ctx, site.Paths[0], cfg.Environ); err != nil {
		return err
	}
	if err := w.checkout.writable(ctx); err != nil {
		return err
	}
	for _, other := range r.workers {
		if other.checkout.root == w.checkout.root {
			w.turn = other.turn
		}
	}
	if site.Lab { // a rehearsal must leave nothing pending for the real cluster
		cfg.Dir = filepath.Join(cfg.Dir, "lab")
	}
	w.history, err = openHistory(filepath.Join(cfg.Dir, hook.Site+".json"))
	r.workers[hook.Site] = w
	return err
}

// Close stops the work. Pending deliveries stay on record, and runs continue.
func (r *Receiver) Close() {
	r.stop()
	r.running.Wait()
}

// Verify checks the signature of a request. It reads the secret anew, and its error does not reveal which sites exist.
func (r *Receiver) Verify(site string, header http.Header, body []byte) (access.Person, error) {
	if w := r.workers[site]; w != nil {
		if secret, err := readSecret(w.hook.SecretFile); err != nil {
			w.cfg.Log.Error("a push cannot be verified", "site", site, "error", err)
		} else if signed(secret, header, body) {
			return w.person(), nil
		}
	}
	return access.Person{}, errors.New("the signature is missing or wrong, or this site has no webhook")
}

// Receipt is the answer to a push.
type Receipt struct {
	Result string `json:"result" doc:"How the push was handled: queued, duplicate or ignored."`
	Reason string `json:"reason,omitempty"`
}

// Receive queues a verified push. It waits for neither git nor a cluster.
func (r *Receiver) Receive(site string, push Push) (Receipt, error) {
	w := r.workers[site]
	if w == nil {
		return Receipt{}, fmt.Errorf("webhook of site %q: %w", site, fleet.ErrNotFound)
	}
	if !push.moves(w.checkout.branch) {
		return Receipt{"ignored", "only a push to " + w.checkout.branch + " has an effect"}, nil
	}
	if added, err := w.history.add(push.Commit, time.Now().UTC()); err != nil {
		return Receipt{}, err
	} else if !added {
		return Receipt{"duplicate", "this commit was delivered before"}, nil
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return Receipt{Result: "queued"}, nil
}

// Status is a hook with its latest deliveries, newest first.
type Status struct {
	Hook
	Branch     string     `json:"branch"`
	Deliveries []Delivery `json:"deliveries"`
}

// List returns the status of all hooks.
func (r *Receiver) List() []Status {
	all := []Status{}
	for _, site := range slices.Sorted(maps.Keys(r.workers)) {
		w := r.workers[site]
		all = append(all, Status{w.hook, w.checkout.branch, w.history.list()})
	}
	return all
}
