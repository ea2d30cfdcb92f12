package sshx

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestLimitCoversTheWaitForAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		d := New(Config{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			attempts.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		defer d.Close()
		c := newConn(d, inventory.Host{Name: "pve1", Address: "pve1.invalid", SSH: inventory.SSH{ConnectTimeout: 20 * time.Second}})
		defer c.Close()
		commands := []transport.Command{
			{Timeout: 10 * time.Second}, {Timeout: 10 * time.Second, Own: true}, {Timeout: 5 * time.Second, Mutates: true},
			{Timeout: time.Hour}, {Timeout: time.Hour}, {},
		}
		took, errs, began := make([]time.Duration, len(commands)), make([]error, len(commands)), time.Now()
		var all sync.WaitGroup
		for i, command := range commands {
			command.Script = "true"
			all.Go(func() {
				_, errs[i] = c.Run(t.Context(), command)
				took[i] = time.Since(began) / time.Second
			})
		}
		all.Wait()
		require.Equal(t, []time.Duration{10, 10, 5, 20, 20, 20}, took)
		for _, err := range errs {
			require.ErrorAs(t, err, new(*transport.UnreachableError))
			require.ErrorContains(t, err, "no response in time")
		}
		require.EqualValues(t, 1, attempts.Load(), "they share one attempt")
	})
}

func TestLimitCoversTheWaitForASession(t *testing.T) {
	s := newServer(t).serve()
	h := s.host()
	h.SSH.Sessions = 1
	c := connectTo(t, dialer(t, Config{}, s), h)
	ctx, stop := context.WithCancel(t.Context())
	started, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = c.Run(ctx, transport.Command{
			Script: "echo started; sleep 600", Timeout: time.Hour, Output: func(transport.Stream, string) { close(started) },
		})
	}()
	<-started
	for _, command := range []transport.Command{{}, {Own: true}, {Mutates: true}} {
		command.Script, command.Timeout = "true", 20*time.Millisecond
		_, err := c.Run(t.Context(), command)
		require.ErrorAs(t, err, new(*transport.UnreachableError), "nothing was sent")
		require.ErrorContains(t, err, "pve1: session: no response in time (20ms)")
	}
	stop()
	<-ended
	require.Equal(t, "ok", run(t, c, transport.Command{Script: "echo ok"}).Out())
}

func TestOnlyAChangeGetsItsFullTimeAfterAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call, cancel := context.WithTimeout(t.Context(), time.Second) // what the wait has left
		defer cancel()
		for mutates, want := range map[bool]time.Duration{false: time.Second, true: time.Minute} {
			limited, done := runLimit(t.Context(), call, transport.Command{Mutates: mutates, Timeout: time.Minute})
			deadline, _ := limited.Deadline()
			done()
			require.Equal(t, want, time.Until(deadline))
		}
	})
}

// runUntilTimeout runs a change whose short time limit starts only when it is sent. Run would also apply that limit to
// the wait for a session, which takes long on a busy machine.
func runUntilTimeout(t *testing.T, c *conn, command transport.Command) error {
	t.Helper()
	command.Mutates = true
	_, err := c.link.run(t.Context(), t.Context(), []transport.Command{command})
	return err
}
