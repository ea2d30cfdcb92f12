package controller

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// jobLister shows a running job once, and answers with later from then on.
type jobLister struct {
	transport.Conn
	listed bool
	later  func(context.Context) error
}

func (l *jobLister) Run(ctx context.Context, _ transport.Command) (transport.Result, error) {
	if l.listed {
		return transport.Result{}, l.later(ctx)
	}
	l.listed = true
	return transport.Result{Stdout: []byte("pxrun-1 RUN running 0 0 move\n")}, nil
}

func TestAJobRunsUntilAListingShowsItsEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		later func(context.Context) error
		want  int
	}{
		"it ends":                     {func(context.Context) error { return nil }, engine.ExitDone},
		"the deadline cuts a listing": {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, engine.ExitRefused},
		"the connection is lost":      {func(context.Context) error { return io.EOF }, engine.ExitRefused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &session{c: &Controller{View: silent{}}}
				require.Equal(t, tt.want, ExitCode(s.awaitJobsOn(t.Context(), "pve1", &jobLister{later: tt.later}, []string{"RUN"}, time.Minute)))
			})
		})
	}
}
