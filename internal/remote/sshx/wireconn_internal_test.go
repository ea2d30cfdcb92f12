package sshx

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// halfClosed is a connection whose far end has hung up. TCP still takes a write then.
type halfClosed struct{ net.Conn }

func (halfClosed) Read([]byte) (int, error)    { return 0, io.EOF }
func (halfClosed) Write(p []byte) (int, error) { return len(p), nil }

func TestNothingIsSentOnAConnectionThatCannotAnswer(t *testing.T) {
	w := newWireConn(halfClosed{})
	_, err := w.Write([]byte("before"))
	require.NoError(t, err)
	_, err = w.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	_, err = w.Write([]byte("after"))
	require.ErrorIs(t, err, io.EOF)
}
