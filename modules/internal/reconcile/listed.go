package reconcile

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Listed lets drift find the undeclared objects of a module that is no Kind. declares and list return the same IDs.
func Listed[A any](
	m module.Module, declares func(a A, task string) []string, list func(context.Context, string, transport.Conn) (object.Declared, error),
) module.Module {
	return &listed[A]{m, declares, list}
}

type listed[A any] struct {
	module.Module
	declares func(A, string) []string
	list     func(context.Context, string, transport.Conn) (object.Declared, error)
}

// Declares implements module.Declarer.
func (m *listed[A]) Declares(t module.Target, args any) []string {
	return m.declares(*args.(*A), t.Task())
}

// List implements object.Lister.
func (m *listed[A]) List(ctx context.Context, node string, conn transport.Conn) (object.Declared, error) {
	return m.list(ctx, node, conn)
}
