package behind

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// sessionsPerConn is the default of inventory.SSH.Sessions.
const sessionsPerConn = 4

// sessions hands out the SSH sessions of one node. A connection runs only a few commands at once, and the time limit of a
// further command would pass in its queue. So a node with many guests gets further connections.
type sessions struct {
	net  Network
	host inventory.Host
	free chan transport.Conn // has a connection once for each of its free sessions
	lost atomic.Pointer[transport.UnreachableError]

	taking  chan struct{} // is a lock that is held during waits; it guards the next fields
	opened  []transport.Conn
	refused bool
}

func newSessions(net Network, host inventory.Host, shared transport.Conn) *sessions {
	s := &sessions{net: net, host: host, free: make(chan transport.Conn, 2*guestsAtOnce), taking: make(chan struct{}, 1)}
	s.add(shared)
	return s
}

func (s *sessions) add(conn transport.Conn) {
	for range min(cmp.Or(s.host.SSH.Sessions, sessionsPerConn), guestsAtOnce) {
		s.free <- conn
	}
}

// take returns a connection with a free session. At most guestsAtOnce callers may hold one. limit is for a login.
func (s *sessions) take(ctx context.Context, limit time.Duration) (_ transport.Conn, release func(), _ error) {
	s.taking <- struct{}{}
	if len(s.free) == 0 && !s.refused && s.lost.Load() == nil {
		s.open(ctx, limit)
	}
	conn := <-s.free // Each holder's command has a time limit.
	<-s.taking
	release = func() { s.free <- conn }
	if lost := s.lost.Load(); lost != nil {
		release()
		return nil, nil, lost
	}
	return conn, release, nil
}

// open adds a connection. If the node refuses, the guests share the existing ones.
func (s *sessions) open(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := s.net.Open(ctx, s.host)
	if s.refused = err != nil; !s.refused {
		s.opened = append(s.opened, conn)
		s.add(conn)
	}
}

// giveUp makes each later take fail at once.
func (s *sessions) giveUp(cause *transport.UnreachableError) { s.lost.Store(cause) }

func (s *sessions) close() {
	if s == nil {
		return
	}
	for _, conn := range s.opened {
		_ = conn.Close() // It has only read.
	}
}
