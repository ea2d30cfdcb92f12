package output

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

func TestLostOutputContinuesInAFile(t *testing.T) {
	for _, c := range []struct {
		strict      bool
		cause, want error
	}{{false, syscall.ENOSPC, nil}, {true, syscall.EPIPE, nil}, {true, syscall.ENOSPC, syscall.ENOSPC}} {
		var announced []error
		f := &Fallback{
			Out: failingWriter{c.cause}, Path: filepath.Join(t.TempDir(), "log"), Strict: c.strict,
			Announce: func(cause error) { announced = append(announced, cause) },
		}
		_, err := f.Write([]byte("\x1b[1mone\x1b[0m\n"))
		require.ErrorIs(t, err, c.want)
		_, err = f.Write([]byte("two\n"))
		require.NoError(t, err)
		kept, err := os.ReadFile(f.Path)
		require.NoError(t, err)
		require.Equal(t, "one\ntwo\n", string(kept))
		require.Equal(t, []error{c.cause}, announced)
	}
}
