// Package fleettest gives tests a Fleet on real files and journals, without a network or processes. It works in a synctest bubble too.
package fleettest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// Site is the file of the site "north".
const Site = `
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}

runbook "hello" {
  description = "Writes a greeting."
  cluster     = cluster.prod
  task "file" "greeting" {
    path    = "/etc/motd"
    content = "hello\n"
  }
}

schedule "weekly" {
  runbook  = runbook.hello
  cron     = "0 2 * * SUN"
  timezone = "UTC"
  window   = "4h"
}
`

// World is a fleet with one site, whose nodes do not answer unless Hosts is given.
type World struct {
	Fleet *fleet.Fleet
	Store *journal.Store
	// Dir is the folder of the site, inside the folder of sites. Its file is site.hcl.
	Dir string

	t      testing.TB
	mu     sync.Mutex
	orders []background.Order
}

var registry = sync.OnceValue(func() module.Registry { return module.NewRegistry(modules.All()...) })

// New opens a fleet for the time of a test. An order to start a run is kept, and answered with a run as from Begin.
func New(t testing.TB, options ...func(*fleet.Config)) *World {
	t.Helper()
	root := t.TempDir()
	w := &World{t: t, Dir: filepath.Join(root, "sites", "north")}
	w.Store = &journal.Store{Dir: filepath.Join(root, "state"), Random: ulid.DefaultEntropy()} // ids in order, even if time stands still
	require.NoError(t, os.MkdirAll(w.Dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "site.hcl"), []byte(Site), 0o600))
	cfg := fleet.Config{
		Sites: controller.Request{Files: []string{filepath.Dir(w.Dir)}}, Start: w.start,
		Controller: &controller.Controller{
			StateDir: func() (string, error) { return w.Store.Dir, nil }, Modules: registry(), Secrets: &secret.Redactor{},
			Owner: "pxrun@server", Now: time.Now, InTest: true,
			Labs: func() []string { return []string{"new"} },
			Send: func(context.Context, secret.String, string, string) error { return nil },
		},
	}
	Hosts(func(_ context.Context, host string) (transport.Conn, error) {
		return nil, &transport.UnreachableError{Host: host, Cause: errors.New("no route to host")}
	})(&cfg)
	for _, option := range options {
		option(&cfg)
	}
	var err error
	w.Fleet, err = fleet.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(w.Fleet.Close)
	return w
}

func (w *World) start(_ context.Context, order background.Order) (background.Outcome, error) {
	w.mu.Lock()
	w.orders = append(w.orders, order)
	w.mu.Unlock()
	if order.Resume {
		return background.Outcome{Detached: true, Run: order.Run}, nil
	}
	return background.Outcome{Detached: true, Run: w.Begin(func(m *journal.Meta) { m.Controller = order.Owner }).ID()}, nil
}

// Orders are the runs that the fleet has asked for.
func (w *World) Orders() []background.Order {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.orders)
}

// Hosts is an option that reaches hosts through connect, such as the Conn of a labkit.Target. Its connections are never closed.
func Hosts(connect func(ctx context.Context, host string) (transport.Conn, error)) func(*fleet.Config) {
	return func(cfg *fleet.Config) {
		cfg.Controller.Connect = func(context.Context, *runbooks.Document, controller.Request, func(string)) (controller.Network, error) {
			return network(connect), nil
		}
	}
}

type network func(ctx context.Context, host string) (transport.Conn, error)

func (n network) Conn(ctx context.Context, host string) (transport.Conn, error) {
	conn, err := n(ctx, host)
	if err != nil {
		return nil, err
	}
	return borrowed{conn}, nil
}

func (n network) Dial(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	return n.Conn(ctx, h.Name)
}

func (n network) Open(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	return n.Conn(ctx, h.Name)
}

func (network) Close() error { return nil }

type borrowed struct{ transport.Conn }

func (borrowed) Close() error { return nil }
