package event

import (
	"context"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestSinksDoNotGetTheFunctionsOfAChange(t *testing.T) {
	c := module.Change{ID: "a", Apply: func(context.Context, module.Target) error { return nil }, Invalidates: func() bool { return true }}
	require.Equal(t, ChangeStarted{Change: module.Change{ID: "a"}}, redactBody(ChangeStarted{Change: c}, strings.TrimSpace))
}
