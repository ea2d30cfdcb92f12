package sshx

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
)

// tunnelPatience bounds the server's answer to a request for a tunnel: a firewall may drop its connection attempt.
const tunnelPatience = 10 * time.Second

// Tunnel connects to a port of the host's loopback address, through a direct-tcpip channel. It takes no session.
func (c *conn) Tunnel(ctx context.Context, port int) (net.Conn, error) {
	for unsent := 0; ; unsent++ {
		l, err := c.live(ctx)
		if err != nil {
			return nil, err
		}
		tunnel, err := l.tunnel(ctx, port)
		if _, lost := errors.AsType[*lostShellError](err); !lost || unsent == maxUnsent {
			return tunnel, err
		}
	}
}

// tunnel returns one end of a pipe to the channel: closing a channel does not end a read while the server is silent.
func (l *link) tunnel(ctx context.Context, port int) (net.Conn, error) {
	near, far := net.Pipe()
	opened := make(chan error, 1)
	started := l.spawn(func() {
		channel, err := l.openTunnel(port)
		if opened <- err; err == nil {
			l.relay(channel, far)
		}
	})
	if !started {
		return nil, &lostShellError{cause: errClosed}
	}
	patience := time.NewTimer(tunnelPatience)
	defer patience.Stop()
	var err error
	select {
	case err = <-opened:
	case <-ctx.Done():
		err = ctx.Err()
	case <-patience.C:
		err = fmt.Errorf("no connection to 127.0.0.1:%d within %s", port, tunnelPatience)
	}
	if err != nil {
		_ = near.Close() // ends a relay that starts late
		return nil, err
	}
	return near, nil
}

func (l *link) openTunnel(port int) (ssh.Channel, error) {
	channel, requests, err := l.requestChannel("direct-tcpip", ssh.Marshal(struct { // RFC 4254, 7.2
		Host       string
		Port       uint32
		Origin     string
		OriginPort uint32
	}{"127.0.0.1", uint32(port), "127.0.0.1", 0}))
	refusal, refused := errors.AsType[*ssh.OpenChannelError](err)
	switch {
	case err == nil:
		l.spawn(func() { ssh.DiscardRequests(requests) })
		return channel, nil
	case !refused:
		l.giveUp()
		return nil, &lostShellError{cause: l.whyDead(err.Error())}
	case refusal.Reason == ssh.ConnectionFailed:
		return nil, fmt.Errorf("connect to 127.0.0.1:%d: %s", port, refusal.Message)
	}
	return nil, fmt.Errorf("sshd does not forward to 127.0.0.1:%d (%s): see AllowTcpForwarding and PermitOpen", port, refusal.Reason)
}

// relay copies both ways until one side or the connection ends.
func (l *link) relay(channel ssh.Channel, pipe net.Conn) {
	var copies sync.WaitGroup
	ended := make(chan struct{}, 2)
	forward := func(to io.Writer, from io.Reader) {
		_, _ = io.CopyBuffer(to, from, make([]byte, 8<<10)) // a failure shows as the end of the tunnel
		ended <- struct{}{}
	}
	copies.Go(func() { forward(channel, pipe) })
	copies.Go(func() { forward(pipe, channel) })
	select {
	case <-ended:
	case <-l.dead:
	}
	_ = pipe.Close()
	_ = channel.Close()
	copies.Wait()
}
