package siteimport

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestAnImportHoldsNoSyntaxTreeDuringItsPlan(t *testing.T) {
	before := liveBytes()
	guests := existing.Listing{Module: "vm"}
	for id := range 1000 {
		args := []object.Arg{{Name: "id", Value: cty.NumberIntVal(int64(100 + id))}, {Name: "name", Value: cty.StringVal(fmt.Sprint("guest", id))}}
		guests.Tasks = append(guests.Tasks, object.Declared{Name: fmt.Sprint("guest", id), Args: args})
	}
	found := &Found{First: "pve1", Nodes: []pve.NodeState{{}}, HA: &ha.State{}, Storage: &storage.Site{}, Objects: []existing.Listing{guests}}
	held := 0
	text, _, err := Write(t.Context(), found, Login{}, func(context.Context, []byte, []string) (*engine.Plan, diag.List, error) {
		held = liveBytes() - before
		return &engine.Plan{}, nil, nil
	})
	require.NoError(t, err)
	require.Contains(t, string(text), "guest999")
	require.Less(t, held, 20*len(text))
}
