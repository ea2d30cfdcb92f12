package repo

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab/guest"
	labstorage "github.com/pxrun/pxrun/lab/storage"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/modules/network"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/modules/storage"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// Code that was written for c28e260 must compile.
var _ = func(site *inventory.Site, sink event.Sink, s runbooks.Schedule) []any {

	s.Name, s.Runbook, s.Cluster, s.Cron, s.Window = "night", "upgrade", "lab", "0 2 * * *", time.Hour
	return []any{
		cli.SystemStreams(), scripts.Reach(site, nil, nil), []event.Sink{event.Buffered(sink, 1)}, s,
		map[engine.PausePoint]bool{}, map[event.Paused]bool{}, map[lua.Script]bool{},
		[]func(any) (storage.Backend, bool){storage.BackendOf},
	}
}

// So must code for fe67627.
var _ = func(site *inventory.Site, sink event.Sink, s runbooks.Schedule) []any {
	return []any{
		cli.SystemStreams(module.NewRegistry()), scripts.Reach(site, nil, nil, engine.SystemClock().Sleep),
		event.Buffered(sink, 1).Flush, s.Blackout.Next(time.Now()),
	}
}

// 6d48e148 lists all images of a storage, and 71955214 those of an owner. Calls of both compile.
var _ = func(ctx context.Context, w *labstorage.World, b network.Block) {
	var images guest.Images = w
	_, _ = w.Images(ctx, nil, "local")
	_, _ = w.Images(ctx, nil, "local", 100)
	_, _ = images.Images(ctx, nil, "local")
	_, _ = images.Images(ctx, nil, "local", 100)
	b.Options["bridge-fd"] = "0"
}

func TestAProgramHasTheModulesThatItNamesOrElseAll(t *testing.T) {
	all := module.NewRegistry(modules.All()...)
	only := func(name string) module.Registry {
		m, ok := all.Get(name)
		require.True(t, ok, name)
		return module.NewRegistry(m)
	}
	t.Chdir(t.TempDir())
	has := func(s cli.Streams, name string) bool {
		s.Out, s.Err = &strings.Builder{}, &strings.Builder{}
		return cli.Main([]string{"modules", "show", name}, s) == 0
	}
	require.True(t, has(cli.SystemStreams(), "storage"))
	require.True(t, has(cli.SystemStreams(only("storage")), "storage"))
	require.False(t, has(cli.SystemStreams(only("storage")), "replication"))
	require.True(t, has(cli.SystemStreams(only("storage"), only("replication")), "replication"))
}
