package sshx

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// losingConn ends when a session is requested, and does not answer the request before the test is over.
type losingConn struct {
	ssh.Conn
	requests chan *ssh.Request
	over     <-chan struct{}
}

func (c losingConn) OpenChannel(string, []byte) (ssh.Channel, <-chan *ssh.Request, error) {
	close(c.requests)
	<-c.over
	return nil, nil, io.EOF
}

func (losingConn) Wait() error  { return io.ErrUnexpectedEOF }
func (losingConn) Close() error { return nil }

func TestLostSessionRequestBlocksNeitherCommandNorClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := losingConn{requests: make(chan *ssh.Request), over: t.Context().Done()}
		wire, _ := net.Pipe()
		l := newLink(endpoint{sessions: 1, timeout: time.Minute}, &peer{conn: conn, requests: conn.requests}, newWireConn(wire), time.Hour, 1)
		_, err := l.runInShell(t.Context(), t.Context(), []transport.Command{{Script: "true"}})
		require.ErrorContains(t, err, io.ErrUnexpectedEOF.Error())
		l.close()
	})
}
